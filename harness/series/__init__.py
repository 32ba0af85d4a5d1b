"""Makes many runs: suites, swarms, and the runs of seeded and known bugs."""
