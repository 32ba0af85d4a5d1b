"""The x86-64 code that replaces the clock functions of a process.

It gets the true time from the kernel's function at ``original``, and applies the rules at ``data``
(:meth:`.Rules.packed`). A test assembles the right column and compares it with the left one.
"""

from __future__ import annotations

ORIGINAL, DATA = 352, 384
"""The positions of the two labels that follow the code."""
REPORT = 0x7FFF
"""A clock that does not exist. While the first byte of the data is set, the code asks the kernel
for it. The other two arguments show the tracer the errors of the wall and the monotonic clock."""

LISTING = """\
                  | clock_gettime:
83ff0b            |     cmp edi, 11
0f8757010000      |     ja original
b8f3080000        |     mov eax, 0x8f3  # the bits of WALL and MONOTONIC
0fa3f8            |     bt eax, edi
0f8349010000      |     jnc original
56                |     push rsi
e853000000        |     call read
5e                |     pop rsi
488906            |     mov [rsi], rax
48895608          |     mov [rsi+8], rdx
31c0              |     xor eax, eax
c3                |     ret
                  | gettimeofday:
4885f6            |     test rsi, rsi
740b              |     jz no_zone
57                |     push rdi
31ff              |     xor edi, edi
b860000000        |     mov eax, 96  # The kernel fills in the time zone.
0f05              |     syscall
5f                |     pop rdi
                  | no_zone:
4885ff            |     test rdi, rdi
741b              |     jz no_value
57                |     push rdi
31ff              |     xor edi, edi
e82b000000        |     call read
5f                |     pop rdi
488907            |     mov [rdi], rax
89d0              |     mov eax, edx
31d2              |     xor edx, edx
b9e8030000        |     mov ecx, 1000
f7f1              |     div ecx
48894708          |     mov [rdi+8], rax
                  | no_value:
31c0              |     xor eax, eax
c3                |     ret
                  | time:
57                |     push rdi
bf05000000        |     mov edi, 5
e80a000000        |     call read
5f                |     pop rdi
4885ff            |     test rdi, rdi
7403              |     jz no_copy
488907            |     mov [rdi], rax
                  | no_copy:
c3                |     ret
                  | read:  # clock edi -> seconds rax, nanoseconds rdx
803d0901000000    |     cmp byte ptr [rip+data], 0
742a              |     je reported
57                |     push rdi
31ff              |     xor edi, edi
e832000000        |     call skewed
4829f0            |     sub rax, rsi
50                |     push rax
bf01000000        |     mov edi, 1
e824000000        |     call skewed
4829f0            |     sub rax, rsi
4889c2            |     mov rdx, rax
5e                |     pop rsi
bfff7f0000        |     mov edi, 0x7fff  # REPORT
b8e4000000        |     mov eax, 228
0f05              |     syscall
5f                |     pop rdi
                  | reported:
e80b000000        |     call skewed
31d2              |     xor edx, edx
b900ca9a3b        |     mov ecx, 1000000000
48f7f1            |     div rcx
c3                |     ret
                  | skewed:  # clock edi -> wrong time rax, true time rsi
55                |     push rbp
4889e5            |     mov rbp, rsp
57                |     push rdi
4883ec10          |     sub rsp, 16
4883e4f0          |     and rsp, -16
4889e6            |     mov rsi, rsp
e898000000        |     call original
4869342400ca9a3b  |     imul rsi, [rsp], 1000000000
4803742408        |     add rsi, [rsp+8]
8b7df8            |     mov edi, [rbp-8]
c9                |     leave
4c8d05b0000000    |     lea r8, [rip+data+16]  # the rule of wall clocks
4889f1            |     mov rcx, rsi
492b4cf850        |     sub rcx, [r8+rdi*8+80]  # the time since the origin
7902              |     jns begun
31c9              |     xor ecx, ecx
                  | begun:
b821080000        |     mov eax, 0x821  # the bits of WALL
0fa3f8            |     bt eax, edi
7204              |     jc chosen
4983c028          |     add r8, 40
                  | chosen:
4889f0            |     mov rax, rsi
493b08            |     cmp rcx, [r8]  # lease
7d26              |     jge done
4889c8            |     mov rax, rcx
31d2              |     xor edx, edx
49f77020          |     div qword ptr [r8+32]  # period
83e001            |     and eax, 1
490faf4018        |     imul rax, [r8+24]  # strobe
4891              |     xchg rax, rcx
49f76808          |     imul qword ptr [r8+8]  # slope
480facd020        |     shrd rax, rdx, 32
4801c8            |     add rax, rcx
49034010          |     add rax, [r8+16]  # offset
4801f0            |     add rax, rsi
                  | done:
c3                |     ret
"""


def code(before: str | None = None) -> bytes:
    """The machine code, or its part before a label."""
    listing = LISTING.partition(f"| {before}:")[0] if before else LISTING
    return bytes.fromhex("".join(it.partition("|")[0] for it in listing.splitlines()))
