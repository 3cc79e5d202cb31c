"""Each statement with `co_await` that tools/lint allows must do, with GCC, what it does with plain calls."""
import itertools
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))
from awaits import check_awaits  # noqa: E402

# Operands: N is a name, P a plain call, T one on a temporary, and A is awaited. The calls leave a trace.
OPERANDS = {"N": "flags.bit{}", "P": "plain({})", "T": "Mark({}).value", "A": "AWAIT(Mark({}))"}
STATEMENTS = [
    "const bool b = E; note(b);", "bool b; b = E; note(b);", "if (E) note(true);", "RETURN E;", "note(E);",
    "if (const bool b = E) note(b);", "if (bool b = E; b) note(b);", "for (int n = 0; E;) if (++n == 2) break;",
    "int n = 0; while (E) if (++n == 2) break;", "note(AWAIT(Mark(4 + (E))));",
    "int n = 0; do { if (++n == 3) break; if (plain(4)) continue; } while (E);",
    "for (int n = 0; n < 2; (void)(E)) if (++n == 1) continue;",
]
SIMPLE = ["X && X", "X || X", "X ? X : X"]
NESTED = ["X && X && X", "X || X || X", "X && X || X", "X && (X || X)", "!(X && X)", "X && X ? X : X"]
PRELUDE = r"""
#include <cstdio>
#include <string>
#include "runtime/task.h"
using claudefs::runtime::Task;
void claudefs::check_failed(std::string_view, std::source_location) { std::abort(); }
std::string trace;
int bits, alive;
struct { bool bit0, bit1, bit2, bit3; } flags;
bool plain(int k) { trace += char('0' + k); return bits >> k & 1; }
void note(bool b) { trace += b ? 'T' : 'F'; }
struct Mark {
  explicit Mark(int k) : value(plain(k)) { ++alive; }
  Mark(const Mark& other) : value(other.value) { ++alive; }
  ~Mark() { --alive; }
  bool value;
};
bool at_once(Mark mark) { trace += 'a'; return mark.value; }
Task<bool> later(Mark mark) { co_return at_once(mark); }
Task<void> drive(Task<bool> task) { note(co_await std::move(task)); }
void compare(const char* text, Task<bool> (*awaiting)(), bool (*calling)()) {
  for (bits = 0; bits < 32; ++bits) {
    flags = {bool(bits & 1), bool(bits & 2), bool(bits & 4), bool(bits & 8)};
    note(calling());
    const std::string expected = std::exchange(trace, {});
    {
      const Task<void> task = drive(awaiting());
      task.promise()->continuation = std::noop_coroutine();
      task.promise()->self.resume();
    }
    if (std::exchange(trace, {}) != expected || std::exchange(alive, 0) != 0) return (void)std::puts(text);
  }
}
"""


def statements():
    for shapes, contexts in ((SIMPLE, STATEMENTS), (NESTED, STATEMENTS[:3:2])):
        for shape, context in itertools.product(shapes, contexts):
            for kinds in itertools.product(OPERANDS, repeat=shape.count("X")):
                crashes_gcc = re.search("T.*A", "".join(kinds))  # which nobody can overlook
                if ("A" in kinds or "AWAIT" in context) and not crashes_gcc:
                    operands = [OPERANDS[kind].format(number) for number, kind in enumerate(kinds)]
                    yield re.sub(r"\bE\b", shape.replace("X", "{}").format(*operands), context)


def awaiting(statement):
    return statement.replace("AWAIT", "co_await later").replace("RETURN", "co_return")


def miscompiled(cases):
    code, calls = PRELUDE, ""
    for number, statement in enumerate(cases):
        calling = statement.replace("AWAIT", "at_once").replace("RETURN", "return")
        code += f"Task<bool> a{number}() {{ {awaiting(statement)} co_return true; }}\n"
        code += f"bool c{number}() {{ {calling} return true; }}\n"
        calls += f'compare("{awaiting(statement)}", a{number}, c{number});\n'
    with tempfile.TemporaryDirectory() as work:
        Path(work, "cases.cpp").write_text(f"{code}int main() {{ {calls} }}")
        subprocess.run(["g++", "-std=c++23", "-w", "-fno-range-for-ext-temps", f"-I{ROOT}/src", "cases.cpp",
                        "-o", "cases", "-lfmt"], cwd=work, check=True)
        return subprocess.run([f"{work}/cases"], capture_output=True, text=True, check=True).stdout.splitlines()


class Awaits(unittest.TestCase):
    def test_what_lint_allows_is_compiled_correctly(self):
        allowed = [each for each in statements() if not check_awaits(f"void f() {{ {awaiting(each)} }}")]
        self.assertGreater(len(allowed), 60)
        self.assertEqual(miscompiled(allowed), [])

    def test_lint_finds_awaits_in_braces_and_lambdas(self):
        for statement in ("Pair p{name, co_await f()};", "g({.a = name, .b = co_await f()});",
                          "spawn([](bool b) -> Task<bool> { co_return b && co_await f(); }(b));"):
            self.assertEqual(len(check_awaits(f"void f() {{\n{statement} }}")), 1, statement)
        self.assertEqual(check_awaits("void f() { if (b) { Pair p{co_await f(), name}; } }"), [])
