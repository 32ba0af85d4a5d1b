"""A process of a client program that serves many clients. Answers repeat the id of their request.

→ {"id": 7, "f": "read", "key": "k1", "value": null}    ← {"id": 7, "ok": 3}
"""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Sequence
from subprocess import PIPE
from typing import Any

from harness.core.clients.user_code import Mistake
from harness.target.adapters.custom.program_process import parse_answer, refusal, start_program


class SharedProgram:
    """May be used from any thread.

    A program without ids gets one request at a time, so an answer cannot be taken for another.
    """

    shared = True

    def __init__(
        self, argv: Sequence[str], on_exit: Callable[[int], object] | None = None, **options: Any
    ) -> None:
        """``on_exit`` gets the exit code of an embedded program. Only such a one may lack ids."""
        self.child = start_program(argv, stdin=PIPE, stdout=PIPE, **options)
        self.error: Exception | None = None
        """Why no further answer will come."""
        self._on_exit, self._has_ids = on_exit, on_exit is None
        self._changed = threading.Condition()
        self._last_id = 0
        self._due: set[int] = set()
        self._answers: dict[int, dict[str, Any]] = {}
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def ask(self, request: dict[str, Any], timeout_s: float | None, optional: bool) -> Any:
        """Returns the answer. Raises Mistake if the program has broken the protocol."""
        with self._changed:
            if optional and not self._has_ids:  # Its silence would block all clients.
                return {"fail": "the program has no ids"}
            if not self._wait(lambda: self._has_ids or not self._due, timeout_s):
                return {"fail": "the program is busy"}
            self._last_id = number = self._last_id + 1
            self._due.add(number)
        assert self.child.stdin is not None
        self.child.stdin.write(json.dumps({"id": number, **request}).encode() + b"\n")
        self.child.stdin.flush()
        with self._changed:
            self._wait(lambda: number in self._answers, timeout_s)
            return self._answers.pop(number, {"unknown": "timed out"})

    def _wait(self, holds: Callable[[], bool], timeout_s: float | None) -> bool:
        self._changed.wait_for(lambda: self.error or holds(), timeout_s)
        if self.error:
            raise self.error.with_traceback(None)
        return holds()

    def _read(self) -> None:
        with self.child:
            for line in self.child.stdout or ():
                if line.strip() and line.endswith(b"\n"):  # A crash may cut the last line.
                    self._take(line.strip())
            code = self.child.wait()
        if self._on_exit and not self.error:  # The next client reports a mistake.
            self._on_exit(code)
        with self._changed:
            self.error = self.error or OSError(f"the client ended with exit code {code}")
            self._changed.notify_all()

    def _take(self, line: bytes) -> None:
        with self._changed:
            try:
                answer = parse_answer(line, "a request")
                self._has_ids |= "id" in answer
                number = answer.get("id") if self._has_ids else self._last_id
                if not isinstance(number, int | float) or number not in self._due:
                    raise refusal(line, 'answers no request. Repeat the "id" of each request once')
                self._due.remove(int(number))
                self._answers[int(number)] = answer
            except Mistake as error:
                self.error = self.error or error
            self._changed.notify_all()

    def close(self) -> None:
        """Ends the program's input, and waits for its exit."""
        assert self.child.stdin is not None
        self.child.stdin.close()
        self._reader.join()
