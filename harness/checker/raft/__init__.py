"""Checks the traces of Raft nodes. ``invariants`` decide verdicts, and ``rules`` name causes."""
