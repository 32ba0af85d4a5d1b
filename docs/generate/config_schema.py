"""Prints the JSON Schema of ``harness.toml``, which editors use.

python -m docs.generate.config_schema > docs/harness.schema.json
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import Field
from typing import Any

import click

from harness.cli.run import run_command
from harness.cli.suite import OF_EACH_RUN, suite_command
from harness.core.cluster.services import MOST_NODES
from harness.runs.plan.config import FILE, KEYS, SUITE_LISTS
from harness.runs.plan.options import FIELDS, TYPES, option_of

SUITE = {
    "targets": "Systems by name, or tables with keys of this file.",
    "workloads": "Workloads. Each is combined with each system.",
    "nemeses": "Faults of a run, separated by commas. Each entry is combined with each workload.",
    "options": 'Tables with keys of this file, such as {run.intensity = "brutal"}.',
    "exclude": "Tables with keys of this file. A combination that has all keys of one is left out.",
}
TIME = {
    "anyOf": [
        {"type": "number", "exclusiveMinimum": 0},
        {"type": "string", "pattern": r"^(?=.*[1-9])\d+(\.\d+)?(ms|us|s|m|h|)$"},
    ]
}
TEXTS = {"type": ["string", "array"], "items": {"type": "string"}}


def schema() -> Mapping[str, Any]:
    """Returns the JSON Schema of ``harness.toml`` (draft 2020-12)."""
    tables: dict[str, dict[str, Any]] = {}
    of_command = {it.opts[0]: it for it in run_command.params if isinstance(it, click.Option)}
    for key, name in KEYS.items():
        table, _, entry = key.partition(".")
        field = FIELDS.get(f"--{name}")
        described = _of_field(field) if field else _of_option(of_command[f"--{name}"])
        tables.setdefault(table, {})[entry] = described
    entries = {"type": ["string", "object"]}
    tables["suite"] = {
        name: {"type": "array", "minItems": 1, "items": entries, "description": SUITE[name]}
        for name in SUITE_LISTS
    } | {
        flag.removeprefix("--"): _of_option(it)
        for it in suite_command.params
        if isinstance(it, click.Option)
        and it.name not in ("help", "dry_run", "config_option", *OF_EACH_RUN)
        for flag in it.opts
    }
    service = {
        "command": {"type": "string", "description": "Starts one node of the service."},
        "nodes": {"type": "integer", "minimum": 1, "maximum": MOST_NODES},
        "after": {**TEXTS, "description": "The services that start before this one."},
    }
    services = {"type": "object", "additionalProperties": _object(service)}
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": FILE,
        **_object(
            {name: _object(found) for name, found in tables.items()} | {"services": services}
        ),
    }


def _object(properties: Mapping[str, Any]) -> dict[str, Any]:
    return {"type": "object", "additionalProperties": False, "properties": properties}


def _of_field(field: Field[Any]) -> dict[str, Any]:
    option, kind = option_of(field), TYPES[field.name]
    limits = {"minimum": option.least, "maximum": option.most}
    number = {key: it for key, it in limits.items() if it is not None}
    found: dict[str, Any] = {"type": "string"}
    if field.name == "nodes":
        names = {"type": "array", "minItems": 1, "items": {"type": "string"}}
        found = {"anyOf": [{"type": "integer", **number}, names]}
    elif field.name in ("sql", "sql_replica"):
        found["pattern"] = r"^$|^[\w.+-]+://"
    elif option.choices:
        found = {"enum": list(option.choices)}
    elif field.name == "localhost":
        ports = {"pattern": r"^$|^[1-9][\d+, ]*$"}
        found = {**TEXTS, **ports, "items": {"type": ["integer", "string"], "minimum": 1, **ports}}
    elif field.name == "options":
        found = {"type": "object", "additionalProperties": {"type": "string"}}
    elif kind == tuple[str, ...] or field.name == "compose":
        found = TEXTS
    elif kind == tuple[int, ...]:
        found = {"type": "array", "items": {"type": "integer", "minimum": 1}}
    elif kind is bool:
        found = {"type": "boolean"}
    elif kind is int:
        found = {"type": "integer", **number}
    elif kind is float:
        found = {"type": "number", **number} if number else TIME
    return {**found, "description": option.help}


def _of_option(option: click.Option) -> dict[str, Any]:
    found: dict[str, Any] = {"type": "string"}
    if option.is_flag:
        found = {"type": "boolean"}
    elif isinstance(option.type, click.IntRange):
        found = {"type": "integer", "minimum": option.type.min}
    elif option.type.name == "seconds":
        found = TIME
    elif option.name == "fail_on":
        found = TEXTS
    return {**found, "description": option.help or ""}


if __name__ == "__main__":
    print(json.dumps(schema(), indent=2, ensure_ascii=False))
