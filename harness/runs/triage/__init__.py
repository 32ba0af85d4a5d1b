"""Turns the violations of a run into findings, each with a cause, an id and an acceptance.

Other packages use only :mod:`harness.runs.triage.steps`.
"""
