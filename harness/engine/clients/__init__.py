"""The clients of a run: which calls they send to which nodes, and whether they are stuck."""
