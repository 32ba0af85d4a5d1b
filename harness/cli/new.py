"""``harness new``: writes an example of a client or a plug-in, with a test that passes."""

from __future__ import annotations

import re
from keyword import iskeyword
from pathlib import Path

import click

import harness
from harness.core.errors import UsageError
from harness.core.outputs import NEW, require_replaceable

TEMPLATES = Path(harness.__file__).parent / "templates"
KINDS = ("client", "target", "workload", "nemesis", "checker")
LANGUAGES = {
    "go": ("(cd {0} && go build)", "{0}/{0}"),
    "java": ("javac {0}/Client.java", "java -XX:TieredStopAtLevel=1 -cp {0} Client"),
    "node": ("", "node {0}/client.js"),
    "rust": ("(cd {0} && cargo build)", "{0}/target/debug/{0}"),
}
"""The commands that build and start a client program in the folder ``{0}``."""


@click.command("new")
@click.argument("kind", type=click.Choice(KINDS))
@click.argument("name")
@click.option("--language", type=click.Choice(["python", *LANGUAGES]), help="A client's language.")
def new_command(kind: str, name: str, language: str | None) -> None:
    """Write an example of a client, target, workload, nemesis or checker.

    The default is a Python file with its test. A client in another language is a program in the
    folder NAME-client.
    """
    if not re.fullmatch(r"[a-z][a-z0-9_]*", name) or iskeyword(name) or name == "harness":
        raise UsageError(
            f"{name!r} is not a module name. Use lower-case letters, digits and _, such as shop."
        )
    title = "".join(part.capitalize() for part in name.split("_"))
    files = {Path(f"{name}.py"): f"{kind}.py", Path(f"test_{name}.py"): f"test_{kind}.py"}
    advice = f"Wrote {name}.py. Change it, and test it with: pytest test_{name}.py"
    if language in LANGUAGES:
        if kind != "client":
            raise UsageError(f"A {kind} must be written in Python. Remove --language.")
        folder = Path(f"{name}-client")
        files = {folder / path.name: str(path) for path in (TEMPLATES / language).iterdir()}
        build, start = (command.format(folder) for command in LANGUAGES[language])
        run = f"harness run --server COMMAND --client '{start} {{address:8000}}'"
        advice = "\n  ".join(filter(None, (f"Wrote {folder}/. Change call(), then:", build, run)))
    for path in files:
        require_replaceable(path, NEW, "choose another name")
    for path, template in files.items():
        text = (TEMPLATES / template).read_text("utf-8")
        path.parent.mkdir(exist_ok=True)
        path.write_text(text.replace("Example", title).replace("example", name), "utf-8")
    click.echo(advice)
