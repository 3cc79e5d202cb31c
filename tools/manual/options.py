"""docs/configuration.md against the commands, their options, the mount options and the keys of the cluster file.

The first cells of its tables' heads say what a table lists: `command`, `option of COMMAND`, `mount option` or
`line of the cluster file`.
"""
import re
from collections.abc import Iterator
from itertools import takewhile

from manual.commands import Command, Registration
from manual.pages import SPAN, page
from manual.sources import ROOT, calls, closing, tokens_of

PAGE = "docs/configuration.md"
Stands = dict[str, int]  # what the page names -> its line


def words_of(commands: dict[str, Command]) -> set[str]:
    """Each command, operand and option as one text: "trash list", "trash list PATH", "trash list --json"."""
    groups = {words.rpartition(" ")[0] for words in commands} - {""}
    out: set[str] = set()
    for words, command in commands.items():
        if words and words not in groups:
            out.add(words)
        out |= {f"{words} {name}".strip() for name in command.options | {name.upper() for name in command.operands}}
    return out


def documented(commands: dict[str, Command]) -> Stands:
    out: Stands = {}
    for table in page(PAGE).tables:
        of_one = re.fullmatch(r"option of (\w+)", table.head[0])
        for line, cells in table.rows:
            spans = SPAN.findall(cells[0])
            if of_one:
                out |= {f"{of_one[1]} {name if name.startswith('-') else '--' + name}": line for name in spans}
            elif table.head[0] == "command":
                options = SPAN.findall(cells[1]) if table.head[1] == "option" else []
                out |= {words: line for words in of_row(spans, options, commands)}
    return out


def of_row(spans: list[str], options: list[str], commands: dict[str, Command]) -> Iterator[str]:
    """`trash list [PATH]` names a command with its operand. With options, `trash` stands for all that begin so."""
    for span in spans:
        parts = re.sub(r"[\[\].]", "", span.removeprefix("claudefs")).split()
        command = " ".join(takewhile(lambda part: not part.isupper(), parts))
        if not options:
            yield command
            yield from (f"{command} {operand}" for operand in parts if operand.isupper())
        for option in options:
            members = [words for words in commands if words.startswith(command + " ")] if command else []
            yield from (f"{words} {option.split()[0]}".strip() for words in members or [command])


def mount_options() -> set[str]:
    out: set[str] = set()
    for file in ("src/app/mount/mount_options.cpp", "src/access/fuse/detail/mount_flags.cpp"):
        tokens = tokens_of(ROOT / file)
        for at, token in enumerate(tokens):
            is_table = token.text in ("kWithoutEffect", "kSurprising", "kFlags", "switches_of", "texts_of")
            if is_table and tokens[at - 1].text in (">", "string_view", "Flag"):  # its definition
                # A name stands behind an opening bracket; in a list of names alone, also behind a comma.
                before = "{," if token.text == "kWithoutEffect" else "{"
                begin = next(index for index in range(at, len(tokens)) if tokens[index].text == "{")
                listed = tokens[begin:closing(tokens, begin)]
                out |= {name.text for sign, name in zip(listed, listed[1:])
                        if name.kind == "string" and sign.text in before}
            if token.text == "name" and tokens[at + 1].text == "=" and tokens[at + 3].kind == "string":
                out.add(tokens[at + 3].text)
        out |= {call.arguments[0][0].text + "..." for call in calls(tokens, {"starts_with"})}
    return {in_one_spelling(name) for name in out if name}


def in_one_spelling(name: str) -> str:
    """`log-file=FILE` and `log_file` are one option."""
    return name if name.endswith("...") else name.split("=")[0].replace("-", "_")


def cluster_keys() -> set[str]:
    """`node.rack` for `rack` of a [[node]]; the reader refuses every other key."""
    tokens = tokens_of(ROOT / "src/cluster/spec.cpp")
    out: set[str] = set()
    table = ""
    for at, token in enumerate(tokens):
        if token.text in ("parse_node", "parse_client", "parse_cluster", "parse_spec") and tokens[at - 1].text == ">":
            table = "" if token.text == "parse_spec" else token.text.removeprefix("parse_") + "."
        if token.text == "only_keys" and tokens[at + 2].text != "const":
            end = closing(tokens, at + 1)
            out |= {table + key.text for key in tokens[at:end] if key.kind == "string"}
    return out - {"cluster", "node", "client"}


def first_cells(head: str) -> Stands:
    return {name: line for table in page(PAGE).tables if table.head[0] == head
            for line, cells in table.rows for name in SPAN.findall(cells[0])}


def compare(kind: str, known: set[str], stands: Stands) -> Iterator[str]:
    if not known:
        yield f"tools/manual/options.py finds no {kind} in the sources: it must follow their change"
    for name in sorted(known - set(stands)):
        yield f"{PAGE}: the {kind} `{name}` is missing: add it to its table"
    for name in sorted(set(stands) - known):
        yield f"{PAGE}:{stands[name]}: the program has no {kind} `{name}`: correct the row, or remove it"


def check() -> Iterator[str]:
    registration = Registration()
    yield from registration.problems
    yield from compare("command or option", words_of(registration.commands), documented(registration.commands))
    stands = {in_one_spelling(name): line for name, line in first_cells("mount option").items()}
    yield from compare("mount option", mount_options(), stands)
    yield from compare("line of the cluster file", cluster_keys(), first_cells("line of the cluster file"))
