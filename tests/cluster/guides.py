"""Runs the commands of a page of the manual exactly as they are printed.

A block is indented by four spaces, or fenced with no language or `sh`. A comment on a line before it can say more:

    <!-- on: NAME -->         it runs on that machine, not on the default one
    <!-- not run: REASON -->  it is left out

So can a comment at the end of a command:

    # fails: MESSAGE          it must fail, and print that
    # until Ctrl-C            it is interrupted after three seconds
"""
import re
import shlex
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from lib import ROOT, Done, call, check, tail

BLOCK = re.compile(r"""^\#+\ (?P<heading>[^\n]+)$
                     | ^<!--\ (?P<directive>on|not\ run):\ (?P<value>[^\n]+)\ -->$
                     | ^```(?P<language>\w*)\n(?P<fenced>.*?)^```$
                     | (?<=\n\n)(?P<indented>(?:\ {4}[^\n]*\n(?:\n+(?=\ {4}))?)+)""", re.M | re.S | re.X)


@dataclass
class Block:
    place: str  # FILE:LINE
    machine: str  # "": the default one
    script: str


def sections(page: str) -> dict[str, list[Block]]:
    """The blocks of docs/PAGE by their heading, in order. The first section is the page's opening example."""
    text = Path(ROOT, "docs", page).read_text()
    found: dict[str, list[Block]] = {}
    heading, directives = "", {}
    for match in BLOCK.finditer(text):
        if match["heading"]:
            heading = match["heading"]
        elif match["directive"]:
            directives[match["directive"]] = match["value"]
        else:
            script = match["fenced"] or re.sub(r"(?m)^ {4}", "", match["indented"] or "")
            if match["language"] in (None, "", "sh") and "not run" not in directives:
                line = text.count("\n", 0, match.start()) + 1
                found.setdefault(heading, []).append(Block(f"docs/{page}:{line}", directives.get("on", ""), script))
            directives = {}
    return found


def opening_example(page: str) -> list[Block]:
    return next(iter(sections(page).values()), [])


def filled(block: Block, blank: str, *values: str) -> Block:
    """Replaces each occurrence of `blank` with the next value."""
    first, *rest = block.script.split(blank)
    check(len(rest) == len(values), f"{block.place} does not have {blank} {len(values)} times")
    return replace(block, script=first + "".join(value + after for value, after in zip(values, rest, strict=True)))


def lines_of(block: Block) -> list[Block]:
    return [replace(block, script=line) for line in block.script.splitlines()]


def answering(*lines: str) -> list[str]:
    """The words that run a command with these lines as its input."""
    return ["sh", "-c", f"printf '%s\\n' {shlex.join(lines)} | \"$@\"", "answering"]


def typed(script: str) -> str:
    """Adds what the comments at the ends of its lines ask for."""
    script = re.sub(r"(?m)^(.*\S) +# until Ctrl-C$", r"timeout -s INT 3 \1 || [ $? = 124 ]", script)
    return re.sub(r"(?m)^(.*\S) +# fails: (.+)$",
                  lambda line: f"said=$(! {line[1]} 2>&1); grep -F {shlex.quote(line[2])} <<< $said", script)


def step_name(heading: str) -> str:
    return re.sub(r"\W+", "_", heading.lower()).strip("_")


class Reader:
    """Types blocks into a shell on each machine. Its directory and variables last from one block to the next."""

    def __init__(self, directory: Path, environment: dict[str, str]):
        """The reader begins in `directory`."""
        self.directory, self.environment = directory, environment

    def follow(self, blocks: list[Block], enter: Callable[[str], list[str]] = lambda _: [], limit: float = 180) -> str:
        """Returns what they print. `enter` gives the words that run a command on a machine.

        Every command must succeed, and must not warn of how it was written."""
        printed = ""
        for block in blocks:
            done = self.type(block, enter(block.machine), limit)
            check(done.code == 0 and "claudefs: warning:" not in done.err,
                  f"{block.place}: exit {done.code}\n{tail(done.out)}{tail(done.err)}")
            printed += done.out
        return printed

    def type(self, block: Block, prefix: list[str], limit: float) -> Done:
        state = self.directory.with_name(f"{self.directory.name}.shell-{block.machine}")
        state.touch()
        saved = shlex.quote(str(state))
        script = (f"cd {shlex.quote(str(self.directory))}; . {saved}; set -aeE -o pipefail\n"
                  "trap 'echo \"this failed: $BASH_COMMAND\" >&2' ERR\n"
                  f"{typed(block.script)}\n"
                  f"{{ export -p; printf 'cd %q\\n' \"$PWD\"; }} > {saved}\n")
        return call([*prefix, "bash", "-c", script], limit, env=self.environment)
