"""Tests the EDN reader."""

from __future__ import annotations

from io import BytesIO

import pytest
from hypothesis import given
from hypothesis import strategies as st

from harness.core.errors import FormatError
from harness.core.values import Record, Value, freeze
from harness.histories.source import Source
from harness.histories.syntax.edn import read_edn
from harness.histories.syntax.records import Records
from tests.support.edn_writer import write
from tests.support.recorded import read_value

C_IS_NIL = Record(((":c", None),))


def records_of(text: str) -> Records:
    read_edn(Source(BytesIO(text.encode()), "f.edn"), records := Records())
    records.finish()
    return records


def forms(text: str) -> list[dict[str, Value]]:
    records = records_of(text)
    columns = {name: records.tree.values(codes) for name, codes in records.columns.items()}
    return [
        {name: values[row] for name, values in columns.items() if values[row] is not None}
        for row in range(len(records))
    ]


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("nil", None),
        ("[true false]", (True, False)),
        ("[-12 +3 4N 5.5 6.M 1e3 -2.5e-1 0xff 007]", (-12, 3, 4, 5.5, 6.0, 1000.0, -0.25, 255, 7)),
        ("[1/2 ##Inf 12345678901234567890123]", ("1/2", "##Inf", 12345678901234567890123)),
        ("[1.5M 0.10000000000000000001M]", (1.5, "0.10000000000000000001")),
        (r'["a \"b\" \\ \n \u00e9" "\\"]', ('a "b" \\ \n é', "\\")),
        (r"[\a \newline \( \\]", (r"\a", r"\newline", r"\(", "\\\\")),
        ('[:ok "ok" ok :a/b :nil nil]', (":ok", "ok", "ok", ":a/b", ":nil", None)),
        ('[#inst "2026-01-01" #foo.Bar{:a 1}]', ("2026-01-01", Record(((":a", 1),)))),
        (r'[#"a \d+ [(\""]', (r'#"a \d+ [(\""',)),
        ("[#<Oops java.Oops: a {b> #'x/y]", ("#<Oops java.Oops: a {b>", "#'x/y")),
        ("[#{2 1} #{1 2} #{}]", ((1, 2), (1, 2), ())),
        ("(1 (2, 3) [])", (1, (2, 3), ())),
        ("[#_ignored 1 #_ #_ 2 [3] #_ {:a #_ 5 6} ; comment ]\n 4]", (1, 4)),
        ('{:a 1, 2 [3], "b" {:c nil}}', Record((("2", (3,)), (":a", 1), ("b", C_IS_NIL)))),
    ],
)
def test_values(text: str, value: Value) -> None:
    assert read_value(text) == value
    assert read_value(f"({text} #{{}})") == (value, ())


@pytest.mark.parametrize("text", ["", "1 2", "1 2 3", "[1", '"a', "1} {:value 2", "[1}", ":a :b"])
def test_a_text_without_exactly_one_value_is_refused(text: str) -> None:
    with pytest.raises((ValueError, FormatError), match=r"."):
        read_value(text)


@pytest.mark.parametrize(
    "text",
    [
        "{:a 1} [2 3 5] {:b #{4}}",
        "[{:a 1} [2 3 5] {:b #{4}}]",
        ";x\n( {:a 1}, [2 3 5]\n{:b #{4}}) ; y",
    ],
)
def test_a_bracket_around_all_forms_is_ignored(text: str) -> None:
    assert forms(text) == [{"a": 1}, {"process": 2, "type": 3, "f": 5}, {"b": (4,)}]
    records, lines = records_of(text), text.split("\n")
    places = zip(records.line, records.column, strict=True)
    assert [lines[line - 1][column - 1] for line, column in places] == ["{", "[", "{"]


def test_a_vector_of_values_is_one_event() -> None:
    event = {"process": 0, "type": ":ok", "f": ":read"}
    assert forms("[0 :ok :read]") == forms("[[0 :ok :read]]") == [event]
    assert forms("[]") == []


@pytest.mark.parametrize(
    ("text", "where", "words"),
    [
        ("[{:x #{1 2]}]", "1:11", "closes one of another kind"),
        ("1 2)", "1:1", "expected the map of an event"),
        ("[{}] {}", "1:6", "expected the end"),
        ("[{:a 1}\n {:b}]", "2:2", "a map needs a value for each key"),
        ("[{:a 1}\n {:b #{} :c}]", "2:2", "a map needs a value for each key"),
        ("{:a 1 :a 2}", "1:1", 'the key ":a" is in this map twice'),
        ("{:a [2 3x]}", "1:8", "expected a number"),
        ("{:a #{2 3x}}", "1:9", "expected a number"),
        ("[" + "9" * 5000 + "]", "1:2", "1,000 digits"),
        ("[" * 200, "1:102", "nested deeper"),
        ("[" + "#_" * 200 + "[" * 200, "1:502", "nested deeper"),
        ('[{:type :ok :a "a}\n{:type :ok}]', "1:2", "never closed"),
        ("[{:type :ok {:type :ok :f 1} {:type :ok}", "1:2", "never closed"),
        ("{:a # 1}", "1:5", "expected a value"),
        ("[{:a \\ 1}]", "1:6", "expected a value"),
    ],
)
def test_errors_have_line_and_column(text: str, where: str, words: str) -> None:
    with pytest.raises(FormatError) as caught:
        forms(text)
    assert str(caught.value).startswith(f"f.edn:{where}: "), caught.value
    assert words in str(caught.value)


@pytest.mark.parametrize(
    "rest", ["b", 'b "x ', "b [1", "", ":", "b #", "b \\", 'b "x\\', "b #{[", "#_ [1"]
)
@pytest.mark.parametrize("bracket", ["", "[", "("])
def test_complete_forms_before_a_cut_are_read(rest: str, bracket: str) -> None:
    text = bracket + "{:a 1} {" + rest
    assert forms(text) == [{"a": 1}]
    assert [assumption.id for assumption in records_of(text).assumptions] == ["cut-off"]


VALUES = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.text()
    | st.floats(allow_nan=False, allow_infinity=False),
    lambda inner: (
        st.lists(inner, max_size=3).map(tuple)
        | st.dictionaries(st.text(), inner, max_size=3).map(freeze)
    ),
    max_leaves=8,
)


@given(VALUES)
def test_written_values_are_read(value: Value) -> None:
    found = read_value(write(value))
    assert found == value
    assert type(found) is type(freeze(value))


@given(st.text())
def test_any_text_is_read_or_refused(text: str) -> None:
    try:
        forms(text)
    except FormatError as error:
        assert str(error).startswith("f.edn:")
