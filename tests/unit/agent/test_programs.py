"""Finds the functions of programs, however they were linked."""

import platform
import re
import shutil
import subprocess

import pytest

from harness.agent.threads.programs import Program
from tests.conftest import unavailable

WITH_CLEAN_UP = """
void other(void *unused) {}
void (*volatile pointer)(void *) = other;
void with_handler(void) { __attribute__((cleanup(other))) int local; pointer(0); }
void __gcc_personality_v0(void) {}
void _Unwind_Resume(void) {}
void _start(void) { with_handler(); }
"""
LIKE_GO = """
void first(void) {}
void second(void) {}
__asm__(
    ".section .go.buildinfo, \\"aw\\"; .byte 0;"
    ".section .data.rel.ro, \\"aw\\"; .balign 8;"
    "header: .byte 0xF1, 0xFF, 0xFF, 0xFF, 0, 0, 1, 8;"
    ".quad 2, 0, HEADER_TEXT, names - header, 0, 0, 0, rows - header;"
    "names: .asciz \\"main.first\\"; name: .asciz \\"main.second\\";"
    "rows: .long 0, 16, second - first, 24, 0, 0, 0, name - names;"
    ".data; .balign 8; .quad MODULE, names; .zero 160; .quad first"
);
"""


def build(folder, source, *options):
    if platform.machine() != "x86_64" or not shutil.which("gcc"):
        unavailable("needs x86-64 and gcc")
    path = folder / "program"
    command = ["gcc", "-w", "-nostdlib", "-xc", "-", "-o", path, *options]
    subprocess.run(command, input=source, text=True, check=True, capture_output=True)
    listed = subprocess.check_output(["nm", path], text=True)
    return path, {name: int(at, 16) for at, name in re.findall(r"(\w+) T (\w+)", listed)}


@pytest.mark.parametrize(
    "options",
    [
        "-fpic",
        "-fno-pic -fno-dwarf2-cfi-asm",
        "-fno-pic -fno-dwarf2-cfi-asm -mcmodel=large",
    ],
)
def test_a_stripped_static_program_needs_no_index_of_its_unwind_table(tmp_path, options):
    static = "-static", "-Wl,--no-eh-frame-hdr", "-fexceptions"
    path, addresses = build(tmp_path, WITH_CLEAN_UP, *static, *options.split())
    subprocess.run(["strip", path], check=True)
    assert b".eh_frame_hdr" not in path.read_bytes()
    assert len(addresses) == 5
    assert Program(path).starts == {*addresses.values()}


@pytest.mark.parametrize("kind", ["-pie", "-shared"])
@pytest.mark.parametrize(("header_text", "module"), [("first", "0"), ("0", "header")])
def test_go_functions_are_found_if_only_relocations_have_the_pointers(
    tmp_path, kind, header_text, module
):
    source = LIKE_GO.replace("HEADER_TEXT", header_text).replace("MODULE", module)
    path, addresses = build(tmp_path, source, "-fpic", "-fno-toplevel-reorder", kind)
    data = bytearray(path.read_bytes())
    layout = subprocess.check_output(["readelf", "-rlW", path], text=True)
    offset, address = re.findall(r"LOAD +(\w+) (\w+) .* RW ", layout)[0]
    for pointer in re.findall(r"(?m)^(\w+) .* R_X86_64_", layout):  # lld leaves them zero.
        at = int(pointer, 16) - int(address, 16) + int(offset, 16)
        data[at : at + 8] = bytes(8)
    path.write_bytes(data)
    program = Program(path)
    for name in ("first", "second"):
        assert program.point(addresses[name]) == f"main.{name} in program"
    assert path.read_bytes() == data
