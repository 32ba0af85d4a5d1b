"""Settings that several property tests share."""

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st

from tests.conftest import PROFILE

randoms = st.randoms(use_true_random=PROFILE == "quick")
"""Seeded generators. Only the soak records each draw, which is slow but lets a failure shrink."""

FEW_EXAMPLES = settings(max_examples=settings().max_examples // 3)
"""For tests whose examples are slow."""

ONLY_VIOLATIONS = settings(
    max_examples=settings().max_examples // 5,
    suppress_health_check=[HealthCheck.filter_too_much, HealthCheck.too_slow],
)
"""For tests that ``assume`` a violation, which most examples lack.

Only examples with a violation count, and the test fails if there is none.
"""
