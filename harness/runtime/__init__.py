"""Runtimes, which create the nodes of a cluster.

- ``docker``: containers.
- ``netns``: network namespaces.
- ``sim``: a deterministic simulation.
- ``remote``: machines that SSH reaches, and Kubernetes. Only their entry points lead there.

``docker`` and ``netns`` control their nodes through the same agent (:mod:`harness.agent`) with the
same code (:mod:`harness.runtime.controls`).
"""

CALLS_CLIENTS = True
"""The stack of a stuck client is shown without the frames of this package."""
