"""Finds each `co_await` that GCC 16 would evaluate wrongly: docs/decisions/0152-compilers.md.

In an expression that awaits, GCC creates all temporaries first, even those of a branch that is not taken. So the
branches of `?:`, `&&` and `||` there may only be names and literals. One form is safe: an `if` whose condition is a
chain of `&&` or of `||`, with the await in its last operand.
"""
import re
from collections.abc import Iterator
from dataclasses import dataclass, field

TOKEN = re.compile(r"\w+|&&|\|\||->|::|<<=|>>=|[-+*/%&|^!=<>]=|\S")
CLOSING = {"(": ")", "[": "]", "{": "}"}
HEADS = {"if", "while", "for", "switch"}
BRANCHES = {"&&", "||", "?"}
HARMLESS = re.compile(r"(?!co_await)\w+|'|::|&&|\|\||[!=<>]=|[-+.!?:<>;]")  # no call, dereference or assignment
CONDITIONAL = "beside co_await, GCC may evaluate a branch that is not taken: use a variable or an `if` statement"
IN_BRACES = "GCC evaluates this co_await before, or leaks, the elements in front of it: await into a variable"
CONTINUES = "GCC skips a `do` loop's awaited condition after `continue`: use `for (;; co_await ...)` or an `if`"


@dataclass
class Node:
    """A token, or a bracket with its content."""
    text: str
    line: int
    items: list["Node"] = field(default_factory=list)

    def is_block(self) -> bool:
        return self.text == "{" and any(item.text == ";" or item.is_block() or item.text in HEADS
                                        for item in self.items)

    def find(self, text: str) -> Iterator["Node"]:
        if self.text == text:
            yield self
        for item in self.items:
            yield from item.find(text)

    def awaits(self) -> Iterator["Node"]:
        """Without those in the bodies of lambdas."""
        if self.text == "co_await":
            yield self
        elif not self.is_block():
            for item in self.items:
                yield from item.awaits()


def parse(code: str) -> list[Node]:
    open_nodes = [Node("", 0)]
    for line, text in enumerate(code.split("\n"), 1):
        for token in TOKEN.findall(text):
            if token == CLOSING.get(open_nodes[-1].text):
                open_nodes.pop()
                continue
            open_nodes[-1].items.append(node := Node(token, line))
            if token in CLOSING:
                open_nodes.append(node)
    return open_nodes[0].items


def split(items: list[Node], separators: set[str]) -> list[list[Node]]:
    parts: list[list[Node]] = [[]]
    for item in items:
        if item.text in separators:
            parts.append([])
        else:
            parts[-1].append(item)
    return parts


def awaits_in(items: list[Node]) -> list[Node]:
    return [found for item in items for found in item.awaits()]


def check_operands(items: list[Node], is_conditional: bool = False) -> Iterator[tuple[int, str]]:
    """For an expression that awaits."""
    for operand in split(items, {","}):
        follows_branch = is_conditional
        for item in operand:
            follows_branch |= item.text in BRANCHES
            if follows_branch and not HARMLESS.fullmatch(item.text):
                yield item.line, CONDITIONAL
                break
            if item.text == "{" and not item.is_block():
                yield from ((found.line, IN_BRACES) for element in split(item.items, {","})[1:]
                            for found in awaits_in(element))
            if not item.is_block():
                yield from check_operands(item.items, follows_branch)


def check_lambdas(items: list[Node]) -> Iterator[tuple[int, str]]:
    for item in items:
        yield from check_block(item.items) if item.is_block() else check_lambdas(item.items)


def check_statement(items: list[Node]) -> Iterator[tuple[int, str]]:
    yield from check_lambdas(items)
    texts = [item.text for item in items]
    if "&&" in texts and texts[texts.index("&&") + 2:][:1] in (["="], [":"]) and texts[0] in ("auto", "const"):
        items = items[texts.index("&&") + 1:]  # it declares a reference
    if awaits_in(items) and "operator" not in texts:
        yield from check_operands(items)


def check_head(keyword: str, items: list[Node]) -> Iterator[tuple[int, str]]:
    *parts, last = split(items, {";"})
    operators = [item.text for item in last if item.text in BRANCHES or item.text == "="]
    if keyword == "if" and set(operators) in ({"&&"}, {"||"}):
        at = max(index for index, item in enumerate(last) if item.text in BRANCHES)
        if awaits_in(last[at:]) and (len(operators) == 1 or not awaits_in(last[:at])):
            parts.append(last[:at])
            last = last[at + 1:]
    for part in (*parts, last):
        yield from check_statement(part)


def check_block(items: list[Node]) -> Iterator[tuple[int, str]]:
    statement: list[Node] = []
    for index, item in enumerate(items):
        if item.text == "do" and awaits_in(items[index + 3:index + 4]):  # do {...} while (...)
            yield from ((found.line, CONTINUES) for found in items[index + 1].find("continue"))
        texts = [earlier.text for earlier in statement if earlier.text not in ("else", "do", "constexpr")]
        if item.text == "(" and texts[-1:] and texts[-1] in HEADS:
            yield from check_head(texts[-1], item.items)
            statement = []
        elif item.text == ";" or (item.is_block() and not {"=", "co_await", "co_return"} & set(texts)):
            yield from check_statement([*statement, item])
            statement = []
        else:
            statement.append(item)
    yield from check_statement(statement)


def check_awaits(code: str) -> list[tuple[int, str]]:
    """`code` has no comments and literals. Returns lines, each with what to do."""
    return sorted(set(check_block(parse(code)))) if "co_await" in code else []
