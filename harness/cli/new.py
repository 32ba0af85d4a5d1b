"""``harness new``: writes an example of a client or a plug-in, with a test that passes."""

from __future__ import annotations

import re
from keyword import iskeyword
from pathlib import Path

import click

import harness
from harness.core.errors import UsageError

TEMPLATES = Path(harness.__file__).parent / "templates"
KINDS = ("client", "target", "workload", "nemesis", "checker")


@click.command("new")
@click.argument("kind", type=click.Choice(KINDS))
@click.argument("name")
def new_command(kind: str, name: str) -> None:
    """Write an example of a client, target, workload, nemesis or checker, with its test."""
    if not re.fullmatch(r"[a-z][a-z0-9_]*", name) or iskeyword(name) or name == "harness":
        raise UsageError(
            f"{name!r} is not a module name. Use lower-case letters, digits and _, such as shop."
        )
    title = "".join(part.capitalize() for part in name.split("_"))
    files = {Path(f"{name}.py"): f"{kind}.py", Path(f"test_{name}.py"): f"test_{kind}.py"}
    for path in files:
        if path.exists():
            raise UsageError(f"{path} already exists. Choose another name.")
    for path, template in files.items():
        text = (TEMPLATES / template).read_text()
        path.write_text(text.replace("Example", title).replace("example", name))
    module, test = files
    click.echo(f"Wrote {module}. Change it, and test it with: pytest {test}")
