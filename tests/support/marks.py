"""Marks single cases of a parametrized test."""

import pytest


def in_soak(*values, id=None):
    """A case that only ``make soak`` runs."""
    return pytest.param(*values, marks=pytest.mark.soak, id=id)


def mainly(runtime):
    """A case for each runtime. CI runs only that of ``runtime``, and ``make soak`` the other."""
    cases = []
    for name in ("docker", "netns"):
        marks = [getattr(pytest.mark, name)]
        if name != runtime:
            marks.append(pytest.mark.soak)
        cases.append(pytest.param(name, marks=marks))
    return cases
