"""Makes a command independent of the encoding of the user's locale.

Python encodes file names, arguments, variables and most text with this encoding, and chooses it
when it starts. Options, logs and stored files are UTF-8, and may not fit into another encoding.

If the locale has another encoding, the harness and the programs that it starts use
``LC_ALL=C.UTF-8``. The console output keeps the locale's encoding.
"""

from __future__ import annotations

import codecs
import io
import locale
import os
import sys

TERMINAL = "_HARNESS_TERMINAL_ENCODING"
"""The variable that tells the restarted command which encoding its output must have."""


def restart_in_utf8() -> None:
    """Replaces this process by one in a UTF-8 locale, unless it already uses UTF-8.

    Child processes inherit the locale, so they agree with the harness about file names. Only the
    output keeps its encoding.
    """
    if encoding := os.environ.pop(TERMINAL, ""):
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper):
                stream.reconfigure(encoding=encoding, errors="backslashreplace")
    elif not _uses_utf8() and _has_utf8_names():
        terminal = sys.stdout.encoding if sys.stdout else locale.getencoding()
        # PYTHONUTF8 is for systems that lack the locale C.UTF-8.
        changed = {"LC_ALL": "C.UTF-8", "PYTHONUTF8": "1", TERMINAL: terminal}
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], os.environ | changed)


def _uses_utf8() -> bool:
    """The agent ignores PYTHONUTF8. It uses the locale's encoding, or UTF-8 instead of ASCII."""
    of_locale = codecs.lookup(locale.getencoding()).name
    return sys.getfilesystemencoding() == "utf-8" and of_locale in ("utf-8", "ascii")


def _has_utf8_names() -> bool:
    """False if an argument or the current folder has a meaning only in the user's encoding."""
    try:
        for name in (*sys.argv, os.path.realpath(os.curdir)):
            os.fsencode(name).decode()
    except (UnicodeError, OSError):
        return False
    return True
