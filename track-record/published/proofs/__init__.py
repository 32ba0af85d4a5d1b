"""Scripts that make published bugs occur in the set-ups of ``blind-3``, one module for each."""
