"""The clients of a run: which calls they send to which nodes, and what follows if they are stuck."""
