"""Runs a library inside a node, so that faults hit its process and its disk.

The node's server is a *host*, which has the objects of the user's class. The harness uses a *proxy*
class with the same methods as an ordinary client. So all state of a run survives a crash.
"""
