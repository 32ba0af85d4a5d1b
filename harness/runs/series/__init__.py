"""Makes many runs: suites, bisections, and the runs of seeded and known bugs."""
