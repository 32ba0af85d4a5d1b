"""Consistency levels weaker than linearizability.

A level holds if the operations have a legal order that keeps the level's precedences
(:mod:`.precedences`), and in which no operation sees the future (:mod:`.future`).
"""
