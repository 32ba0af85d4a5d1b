"""What a suite tests. Its results count only as long as this stays the same."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import sha256
from typing import NamedTuple


class Code(NamedTuple):
    """The code of a system (:mod:`harness.runs.setup.tested_code`).

    Attributes:
        parts: the digests of files, by their paths, and of other parts, by their names.
        images: those of images, by such names. An image that is not pulled yet is missing.
    """

    parts: Mapping[str, str]
    images: Mapping[str, str]

    @property
    def digest(self) -> str:
        return sha256(json.dumps(self, sort_keys=True).encode()).hexdigest()[:12]


@dataclass(frozen=True, slots=True)
class Subject:
    """The digests of a system and of its options.

    Attributes:
        config: the path of the harness.toml, which may not exist.
        described: a digest of its keys that apply to runs.
        typed: those of the options on the command line, by their flags.
        code, images: see :class:`Code`.
    """

    config: str = ""
    described: str = ""
    typed: Mapping[str, str] = field(default_factory=dict)
    code: Mapping[str, str] = field(default_factory=dict)
    images: Mapping[str, str] = field(default_factory=dict)

    def changed_options(self, now: Subject) -> list[str]:
        """The flags whose values have changed, and the harness.toml if it has changed.

        A missing flag is no change, because a command that continues a suite need not repeat it.
        """
        flags = [flag for flag, digest in now.typed.items() if self.typed.get(flag) != digest]
        return flags if self.described == now.described else [now.config, *flags]

    def changed_code(self, now: Subject) -> list[str]:
        """Names the edited files and changed images, or else the added and removed files.

        The edited parts are preferred, because they often explain the added and removed ones.
        """
        before = self.code
        after = now.code
        edited = [name for name in before if name in after and after[name] != before[name]]
        images = [name for name, digest in self.images.items() if now.images.get(name) != digest]
        return [*edited, *images] or sorted(before.keys() ^ after.keys())
