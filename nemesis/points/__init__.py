"""Faults at *points*: named places at which a server can be stopped.

A fault at a random time nearly always hits a server that is idle or does its most frequent work.
These faults discover the points while the servers run, and visit the rare ones first.

* :mod:`.visitor` has the order of the visits, and their record.
* :mod:`.crashes` causes the activity of a point, crashes the server there, and restarts it.
  :mod:`.files` and :mod:`.functions` are the kinds of points at which it can do that.
* :mod:`.calls` visits the calls between nodes, where a caller is also held or loses its answer.
* :mod:`.holds` lets the agent hold threads at functions, because it makes hundreds of visits a
  second.
"""
