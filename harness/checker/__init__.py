"""Checks histories: reads what clients observed, and returns verdicts."""

from harness.checker.checks.isolation import check_isolation
from harness.checker.checks.linearizability import Linearizability, check
from harness.checker.model import Action, Choice, Kind, Model, Refused, Shape, State
from harness.checker.models.registry import MODELS, parse_model
from harness.checker.search.witness import verify_witness
from harness.checker.transactions.isolation import Isolation

__all__ = [
    "MODELS",
    "Action",
    "Choice",
    "Isolation",
    "Kind",
    "Linearizability",
    "Model",
    "Refused",
    "Shape",
    "State",
    "check",
    "check_isolation",
    "parse_model",
    "verify_witness",
]
