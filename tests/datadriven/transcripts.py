"""The stored transcripts, and the output that their commands give today."""

from __future__ import annotations

from pathlib import Path

from tests.datadriven.interpreter import Interpreter

SCRIPTS = sorted((Path(__file__).parent / "scripts").glob("*.txt"))


def rewritten(text: str) -> str:
    """Runs a transcript, and returns it with the output that its commands print now."""
    interpreter = Interpreter()
    blocks = []
    for block in text.strip().split("\n\n"):
        above = [line for line in block.split("\n----")[0].split("\n") if line]
        comments = [line for line in above if line.startswith("#")]
        commands = [line for line in above if not line.startswith("#")]
        if not commands:
            blocks.append("\n".join(comments))
            continue
        output = [printed for line in commands if (printed := interpreter.run(line))]
        blocks.append("\n".join([*comments, *commands, "----", *output]))
    return "\n\n".join(blocks) + "\n"
