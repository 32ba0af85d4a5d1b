"""Tests histories in tables."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.core.errors import FormatError
from harness.core.operations import History
from harness.histories.reading import Recorded
from harness.store import read_history
from tests.support.evidence import warned

EVENTS = """process,type,f,key,value,time
0,invoke,write,x,1,10
0,ok,write,x,1,20
1,invoke,read,x,,30
1,ok,read,x,1,40
"""
OPERATIONS = """Client ID;Operation;Key;Value;Start time;End time
1;write;x;1;0,5;0,75
2;read;x;1;1;1,25
"""
MARKDOWN = """| process | type | f | value |
|---|:--|---|--:|
| 0 | invoke | write | 1 |
| 0 | ok | write | 1 |
| 1 | invoke | read | |
| 1 | ok | read | 1 |
"""


def recorded(text: str, folder: Path) -> Recorded:
    path = folder / "h.csv"
    path.write_text(text)
    found = read_history(path)
    assert found.format == "csv"
    return found


def read(text: str, folder: Path) -> History:
    return recorded(text, folder).history


def words(history: History) -> list[str]:
    return [item.words() for item in history.operations]


@pytest.mark.parametrize(
    "text",
    [
        EVENTS,
        EVENTS.replace(",", ";"),
        EVENTS.replace(",", "\t"),
        EVENTS.replace("\n", "\r\n"),
        "\ufeff" + EVENTS,
        EVENTS.replace("\n", "\r"),
        "Results of Monday,,,,,\n\n" + EVENTS,
        "# exported on Monday\n" + EVENTS,
        EVENTS.replace("write", '"write"'),
        OPERATIONS,
        MARKDOWN,
    ],
)
def test_tables_are_read(text: str, tmp_path: Path) -> None:
    assert words(read(text, tmp_path)) == ["write 1", "read → 1"]


def test_times_may_have_a_decimal_comma(tmp_path: Path) -> None:
    history = read(OPERATIONS, tmp_path)
    assert [item.start for item in history.operations] == [500_000_000, 1_000_000_000]


@pytest.mark.parametrize(
    ("cell", "value"),
    [
        ("5", 5),
        ("-1.5", -1.5),
        ("05", "05"),
        ("a b", "a b"),
        ("", None),
        ("nil", None),
        ("True", True),
        ('"[1, 2]"', (1, 2)),
        ("\"['a', None]\"", ("a", None)),
        ('"say ""hi"""', 'say "hi"'),
        ('"two\nlines"', "two\nlines"),
    ],
)
def test_values(cell: str, value: object, tmp_path: Path) -> None:
    text = f"process,type,f,value\n0,invoke,write,{cell}\n"
    (operation,) = read(text, tmp_path).operations
    assert operation.call.value == value


def test_errors_name_the_line(tmp_path: Path) -> None:
    with pytest.raises(FormatError, match=r"h\.csv:2:1: .*--map sort=type"):
        read(EVENTS.replace("type", "sort"), tmp_path)
    with pytest.raises(FormatError, match=r"h\.csv:3:1: expected 6 columns, found 7"):
        read(EVENTS.replace("0,ok,write,x,1", "0,ok,write,x,1,5"), tmp_path)
    with pytest.raises(FormatError, match=r"h\.csv:3:1: .*--map done=ok"):
        read(EVENTS.replace("0,ok", "0,done"), tmp_path)


def test_a_table_in_markdown(tmp_path: Path) -> None:
    rows = [f"| {line.replace(',', ' | ')} |\n" for line in EVENTS.splitlines()]
    text = "".join([rows[0], "|---|:--|--:|---|---|---|\n", *rows[1:]])
    assert words(read(text, tmp_path)) == ["write 1", "read → 1"]


def test_only_times_have_a_decimal_comma(tmp_path: Path) -> None:
    """The read may have returned the elements 1 and 2."""
    text = "client;op;value;start;end\n1;add;1;0,5;0,7\n2;read;1,2;1,5;1,7\n"
    assert words(read(text, tmp_path)) == ["add 1", 'read → "1,2"']


def test_a_cell_may_have_a_large_set(tmp_path: Path) -> None:
    elements = [*range(30_000)]
    text = f'process,type,f,value\n0,invoke,read,\n0,ok,read,"{elements}"\n'
    (operation,) = read(text, tmp_path).operations
    assert operation.result == tuple(elements)


@pytest.mark.parametrize("number", ["1.77504E+12", "1,77504E+12", "2E+12"])
def test_numbers_that_a_spreadsheet_rounded_are_refused(number: str, tmp_path: Path) -> None:
    text = f"client;op;value;start;end\n1;write;1;{number};{number}\n"
    with pytest.raises(FormatError, match=r"h.csv:2:1: a spreadsheet rounded a number to"):
        read(text, tmp_path)


def test_a_table_that_is_cut_off(tmp_path: Path) -> None:
    found = recorded(EVENTS[:-1], tmp_path)
    assert warned(found)[0] == "open-row"
    with pytest.raises(FormatError, match=r"h.csv:5:1: this row is cut off"):
        read(EVENTS[:-5], tmp_path)


def test_a_table_needs_the_names_of_its_columns(tmp_path: Path) -> None:
    with pytest.raises(FormatError, match="first row names the columns"):
        read("1,write,5,10,20\n1,read,5,30,40\n", tmp_path)
