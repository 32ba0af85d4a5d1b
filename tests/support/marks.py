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


def every(step, cases):
    """CI runs the first of each ``step`` cases, and ``make soak`` the others.

    A case is one value, or a tuple of values.
    """
    return [
        case if place % step == 0 else in_soak(*(case if type(case) is tuple else [case]))
        for place, case in enumerate(cases)
    ]
