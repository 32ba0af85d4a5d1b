"""Runs in an emulated machine: the guest runs the engine, and the host checks the result.

Of a Compose service, the guest ignores ``labels``, ``annotations``, ``logging``, ``attach``,
``develop``, ``expose``, ``stop_grace_period``, ``shm_size``, and the timing of health checks. It
refuses options of ``tmpfs``.
"""
