"""Decides which isolation levels a history of transactions satisfies (docs/transactions.md).

``table`` has the transactions as columns. ``lists`` and ``registers`` derive ``facts`` from their
reads. ``analysis`` decides each of the ``levels`` with a ``prover``, which looks for an order of
the level's ``graph`` and confirms it by a ``replay``. ``minimize`` and ``explain`` turn a violation
into a short proof.
"""
