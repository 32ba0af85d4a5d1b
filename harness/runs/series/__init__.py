"""Makes many runs: swarms, suites, bisections, and the runs of seeded and known bugs."""
