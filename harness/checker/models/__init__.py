"""Models: the sequential objects that histories are compared with."""

from harness.checker.model import Action, Choice, Kind, Model, Refused, Shape, State

__all__ = ["Action", "Choice", "Kind", "Model", "Refused", "Shape", "State"]
