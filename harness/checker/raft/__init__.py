"""Checks the traces of Raft nodes. The rules that only name causes are an optional feature."""
