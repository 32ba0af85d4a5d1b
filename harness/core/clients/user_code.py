"""Tells mistakes in the user's code from bugs of the harness, by where the code lives."""

from __future__ import annotations

import ast
import importlib.util
import inspect
import re
import sys
import traceback
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from types import CodeType, FrameType, ModuleType
from typing import NamedTuple, TypeVar

from harness.core.errors import HarnessError, UsageError

T = TypeVar("T")

TRACEBACK = "crash.txt"
"""The file in a run's folder with the details of the error that ended the run."""

FILE_PREFIX = "harness_file_"
"""Begins the name of the module of each file of the user."""

_modules: set[str] = set()
_imported: set[str] = set()
"""The modules that were first imported by a file of the user."""


class Mistake(UsageError):
    """The user's code is wrong. Details, such as a traceback, follow the message's first line."""


class Origin(NamedTuple):
    """What a traceback shows. An exception from another process has it as ``harness_origin``."""

    place: str
    is_raised_by_user: bool
    is_typo: bool
    details: str

    @classmethod
    def of(cls, error: BaseException) -> Origin:
        place = place_of(error)
        return cls(place, is_raised_by_user(error), is_typo(error), place and _details(error))


def _origin(error: BaseException) -> Origin | None:
    return vars(error).get("harness_origin")


def import_file(file: str, what: str) -> ModuleType:
    """Imports a file of the user.

    Raises:
        UsageError: there is no such file, or it cannot be imported.
    """
    path = Path(file).resolve()
    if not path.is_file():
        raise UsageError(f"{what} {file}: There is no such file.")
    name = f"{FILE_PREFIX}{path.stem}"
    add_user_module(name)
    spec = importlib.util.spec_from_file_location(name, path)
    assert spec is not None
    assert spec.loader is not None
    module = sys.modules[name] = importlib.util.module_from_spec(spec)
    if str(path.parent) not in sys.path:
        sys.path.append(str(path.parent))  # so that it can import files beside it
    before = {*sys.modules}
    try:
        spec.loader.exec_module(module)
    except (Exception, SystemExit) as error:  # the import runs code of the user
        raise mistake(error, f"{what} {file}") from error
    _imported.update(sys.modules.keys() - before)
    return module


def imported_modules() -> list[str]:
    """The modules that the user's files were the first to import, unless they are installed."""
    files = {name: getattr(sys.modules.get(name), "__file__", None) for name in _imported}
    return [name for name, file in files.items() if file and not _is_library(name, file)]


def add_user_module(name: str) -> None:
    """Records that a module or package has a client or a plug-in, unless it is the harness."""
    if name.partition(".")[0] != "harness":
        _modules.add(name)


def add_user_class(kind: type) -> None:
    """Records the module of a class, and those of its bases that are not installed."""
    add_user_module(kind.__module__)
    for base in kind.__mro__:
        file = getattr(sys.modules.get(base.__module__), "__file__", None)
        if file and not _is_library(base.__module__, file):
            add_user_module(base.__module__)


def user_bases(kind: type) -> list[type]:
    """A class and its bases, as far as they are in the recorded modules."""
    return [base for base in kind.__mro__ if _is_added(base.__module__)]


def _is_library(module: str, file: str) -> bool:
    package = module.partition(".")[0]
    is_installed = not {"site-packages", "dist-packages"}.isdisjoint(Path(file).parts)
    return is_installed or package == "harness" or package in sys.stdlib_module_names


def _is_added(module: str) -> bool:
    """Whether :func:`add_user_module` has recorded a module, or a package that contains it."""
    return any(f"{module}.".startswith(f"{name}.") for name in _modules)


def _module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__"))


def _is_users(frame: FrameType) -> bool:
    """Whether code is in a module that the user has passed, or in a file that is not installed."""
    module = _module(frame)
    file = frame.f_code.co_filename
    return not file.startswith("<") and (_is_added(module) or not _is_library(module, file))


def _frames(error: BaseException) -> list[tuple[FrameType, int]]:
    """The frames of a traceback with their lines, from the first one in a module of the user."""
    frames = [*traceback.walk_tb(error.__traceback__)]
    while frames and not _is_added(_module(frames[0][0])):
        del frames[0]
    return frames


def _place(code: CodeType, line: int = 0) -> str:
    return f"{Path(code.co_filename).name}, line {line or code.co_firstlineno}"


def _misfit(error: BaseException) -> str:
    """Where the user has defined the class or function that lacks a member or a parameter.

    No traceback shows this place. The result is empty for other errors.
    """
    if isinstance(error, AttributeError):
        kind = error.obj if isinstance(error.obj, type) else type(error.obj)
        file = getattr(sys.modules.get(kind.__module__), "__file__", None)
        return Path(file).name if file and _is_added(kind.__module__) else ""
    if isinstance(error, TypeError):
        called = str(error).partition("() ")[0]  # Python names the function only in the message.
        return _place_of_definition(called)
    return ""


def _place_of_definition(qualified_name: str) -> str:
    """Where the user has defined a function or a class. Empty if no file of the user has it."""
    for name in filter(_is_added, reversed([*sys.modules])):
        definition: object = sys.modules[name]
        for part in qualified_name.split("."):
            definition = getattr(definition, part, None)
        if definition is None or not _is_added(getattr(definition, "__module__", None) or ""):
            continue
        code = getattr(definition, "__code__", None)
        if code and not code.co_filename.startswith("<"):
            return _place(code)
        return Path(sys.modules[name].__file__ or name).name  # The code is generated.
    return ""


def place_of(error: BaseException) -> str:
    """The user's file and line that an exception came from. Empty if there is none."""
    if origin := _origin(error):
        return origin.place
    if isinstance(error, SyntaxError) and error.filename and error.filename.endswith(".py"):
        return f"{Path(error.filename).name}, line {error.lineno}"
    places = [_place(frame.f_code, line) for frame, line in _frames(error) if _is_users(frame)]
    return places[-1] if places else _misfit(error)


def is_raised_by_user(error: BaseException) -> bool:
    """Whether the user's own code raised an exception, and no library that it called."""
    if origin := _origin(error):
        return origin.is_raised_by_user
    frames = _frames(error)
    return _is_users(frames[-1][0]) if frames else bool(_misfit(error))


def is_typo(error: BaseException) -> bool:
    """Whether the user's code has a wrong name or signature, which no fault can explain."""
    if origin := _origin(error):
        return origin.is_typo
    if not is_raised_by_user(error):
        return False
    frames = [frame for frame, _ in _frames(error)]
    if not frames or isinstance(error, ImportError):
        return True
    modules = {_module(frame) for frame in frames}
    if isinstance(error, AttributeError) and inspect.ismodule(error.obj):
        modules.add(error.obj.__name__)
    elif isinstance(error, AttributeError) and _is_self(error.obj, frames[0]):
        modules.update(base.__module__ for base in type(error.obj).__mro__)
    elif not isinstance(error, NameError) or isinstance(error, UnboundLocalError):
        return False
    # A fault may have kept the code from setting the name, for example to a connection.
    return not any(error.name in _assigned(sys.modules[name]) for name in modules & {*sys.modules})


def _is_self(owner: object, frame: FrameType) -> bool:
    """Whether a frame is that of a method of ``owner``."""
    variables = frame.f_locals
    return "self" in variables and variables["self"] is owner


@lru_cache(maxsize=64)
def _assigned(module: ModuleType) -> frozenset[object]:
    """The attributes and shared variables that a module may set, also through ``setattr``."""
    try:
        tree = ast.parse(inspect.getsource(module))
    except (OSError, TypeError, SyntaxError):
        return frozenset()
    found: set[object] = set()
    for node in ast.walk(tree):
        match node:
            case ast.Attribute(attr=name, ctx=ast.Store()) | ast.Constant(value=str(name)):
                found.add(name)
            case ast.Global(names=names) | ast.Nonlocal(names=names):
                found.update(names)
    return frozenset(found)


def with_place(error: BaseException) -> str:
    """An exception in one line, with its place in the user's code."""
    words = f"{type(error).__name__}: {error}".partition("\n")[0].removesuffix(": ")
    place = place_of(error)
    return words if place in words else f"{words} ({place})"


def mistake(error: BaseException, lead: str = "Your code has a mistake") -> Mistake:
    """Describes an exception. The traceback begins where the harness called the user's code."""
    return Mistake(f"{lead}: {with_place(error)}\n{_details(error)}")


def _details(error: BaseException) -> str:
    """The traceback from the user's first frame on, without lines of code."""
    if origin := _origin(error):
        return origin.details
    trace = traceback.TracebackException.from_exception(error)
    frames_before_user = len(trace.stack) - len(_frames(error))
    del trace.stack[:frames_before_user]
    is_of_group = isinstance(error.__cause__, BaseExceptionGroup)  # It would repeat the error.
    return without_source(trace.format(chain=not is_of_group)).rstrip()


def without_source(parts: Iterable[str]) -> str:
    """A traceback without its lines of code. People share it, and any line may have a secret."""
    return re.sub(r'(?m)^(([ |]*)  File ".*\n)(?:\2    .*\n)*', r"\1", "".join(parts))


def blamed(error: Exception) -> Exception:
    """A :class:`Mistake` if an unexpected exception came from the user's code, else the same."""
    return mistake(error) if not isinstance(error, HarnessError) and place_of(error) else error


def save_details(error: Exception, folder: Path) -> None:
    """Writes the traceback of an unexpected exception, or the details of a mistake."""
    if isinstance(error, Mistake):
        details = str(error).partition("\n")[2]
    else:
        is_expected = isinstance(error, HarnessError)
        details = "" if is_expected else without_source(traceback.format_exception(error))
    if details:
        with suppress(OSError):  # The verdict names the error too.
            (folder / TRACEBACK).write_text(details.rstrip() + "\n", "utf-8", "replace")


def returned(result: T, wanted: type, method: Callable[..., object]) -> T:
    """Returns the result of a method. Raises TypeError if a user's method returned another type."""
    if isinstance(result, wanted) or not _is_added(method.__module__):
        return result
    raise TypeError(
        f"{method.__qualname__}() returned {result!r:.60}, but must return a {wanted.__name__}"
    )
