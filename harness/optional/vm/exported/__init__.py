"""Runs a Compose file where there is no Docker, such as in a virtual machine.

:mod:`.export` needs Docker, and turns the file into a :class:`~.project.Project` with unpacked
images. :mod:`.runtime` needs root, and runs the project in namespaces.
"""
