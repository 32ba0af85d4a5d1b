"""Makes the chosen runs: in this process, side by side, or on a Dask cluster."""
