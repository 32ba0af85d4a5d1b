"""Finds, starts, stops and limits the servers of the nodes."""
