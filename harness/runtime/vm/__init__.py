"""An emulated machine in which every run repeats exactly. :mod:`harness.runs.vm` uses it."""
