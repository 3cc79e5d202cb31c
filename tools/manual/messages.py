"""docs/troubleshooting.md against the warnings and errors in logs, and the alerts of `claudefs status`.

The page has a message a row, in the first cell. It gives the beginning of the message, and `...` for what changes.
"""
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

from manual.exceptions import is_exception
from manual.pages import page
from manual.sources import (COMMENT, STRING, Token, call_at, calls, closing, meaning_of, program_sources, relative,
                            split, text_of, tokens_of)

PAGE = "docs/troubleshooting.md"
ALERTS = "Alerts of status"
LOGS = ("Log of ", "Internal errors")  # how the headings of the sections begin


class Text(NamedTuple):
    place: str
    text: str  # empty if it cannot be read from the sources
    exception: str = ""  # the entry in exceptions.py that would pass over it


def plain(text: str) -> str:
    """A format string with `...` for each of its placeholders, and without backticks."""
    return re.sub(r"\{[^{}]*\}", "...", text.replace("{{", "(").replace("}}", ")").replace("`", ""))


def texts_in(tokens: list[Token]) -> list[str]:
    """What an expression can stand for: a literal, fmt::format(), a choice of two, a literal and more."""
    choice = split(tokens, "?")
    if len(choice) == 2:
        return [text for branch in split(choice[1], ":") for text in texts_in(branch)]
    if formatted := next(calls(tokens, {"format"}), None):
        tokens = formatted.arguments[0]
    if not tokens or tokens[0].kind != "string":
        return []
    return [plain(tokens[0].text) + ("..." if len(tokens) > 1 else "")]


def texts_of_function(file: Path, name: str) -> list[str]:
    """The texts that a function of this file formats."""
    tokens = tokens_of(file)
    for call in calls(tokens, {name}):
        begin = closing(tokens, call.at + 1) + 1
        if tokens[begin].text == "const":
            begin += 1
        if tokens[begin].text == "{":
            return [text for made in calls(tokens[begin:closing(tokens, begin)], {"format"})
                    for text in texts_in(made.arguments[0])]
    return []


def logged_at(tokens: list[Token], at: int) -> list[Token]:
    """The message of log::warn(module, message, ...) or of a call with (log::Level::warn, message, ...)."""
    if tokens[at].text not in ("warn", "error") or tokens[at - 1].text != "::":
        return []
    if tokens[at - 2].text == "log" and (call := call_at(tokens, at)):
        return call.arguments[1]
    if tokens[at - 2].text == "Level" and tokens[at + 1].text == "," and tokens[at + 2].kind == "string":
        return [tokens[at + 2]]
    return []


def unread(file: Path, place: str, message: list[Token]) -> Iterator[Text]:
    exception = f"{relative(file)}: {''.join(token.text for token in message)}"
    if not is_exception(exception):
        yield Text(place, "", exception)


def logged() -> Iterator[Text]:
    for file in program_sources():
        if not re.search("(?:log|Level)::(?:warn|error)", text_of(file)):
            continue
        tokens = tokens_of(file)
        for at, token in enumerate(tokens):
            if not (message := logged_at(tokens, at)):
                continue
            place = f"{relative(file)}:{token.line}"
            texts = texts_in(message) or texts_of_function(file, message[0].text)
            yield from (Text(place, text) for text in texts)
            if not texts:
                yield from unread(file, place, message)


def alerts() -> Iterator[Text]:
    """What goes to `alerts.push_back()` or `add_alert()`, and what functions format that have `alert` in their name."""
    for file in program_sources():
        if not relative(file).startswith(("src/app/", "src/manage/")) or "alert" not in text_of(file):
            continue
        tokens = tokens_of(file)
        for name in sorted({token.text for token in tokens if token.kind == "name" and "alert" in token.text}):
            yield from (Text(relative(file), text) for text in texts_of_function(file, name)
                        if not is_exception(f"{relative(file)}: {text}"))
        for call in calls(tokens, {"push_back", "add_alert"}):
            if call.name == "push_back" and tokens[call.at - 2].text != "alerts":
                continue
            place = f"{relative(file)}:{tokens[call.at].line}"
            message = call.arguments[3 if call.name == "add_alert" else 0]
            texts = texts_in(message)
            yield from (Text(place, text) for text in texts)
            if not texts and not any("alert" in token.text for token in message):
                yield from unread(file, place, message)


@cache
def all_literals() -> str:
    """Every string of the program, one a line."""
    out = []
    for file in program_sources():
        for found in re.finditer(rf"{COMMENT}|((?:{STRING}\s*)+)", text_of(file), re.S):
            if found[1]:
                out.append(plain(meaning_of(found[1])).replace("\n", " "))
    return "\n".join(out)


def begins_with(row: str, text: str) -> bool:
    pattern = ".*?".join(re.escape(part) for part in row.split("..."))
    return re.match(rf"(?:{pattern})(?!\w)", text) is not None


def is_in_program(row: str) -> bool:
    """A message can be put together of several texts: each part between `...` must be there."""
    return all(part.strip(" :;,") in all_literals() for part in row.split("..."))


def check_texts(kind: str, texts: list[Text], rows: list[str]) -> Iterator[str]:
    for place, text, exception in texts:
        if exception:
            yield f"{place}: no literal says what this {kind} is: use one, or add '{exception}' to exceptions.py"
        elif not any(begins_with(row, text) for row in rows):
            yield f"{place}: {PAGE} has no row for this {kind}: add one for '{text}'"


def check() -> Iterator[str]:
    texts = {"alert": list(alerts()), "log message": list(logged())}
    rows: dict[str, list[str]] = {"alert": [], "log message": []}
    for table in page(PAGE).tables:
        if table.head[0] not in ("message", "alert"):
            continue
        kind = "alert" if table.heading == ALERTS else "log message" if table.heading.startswith(LOGS) else "message"
        for line, cells in table.rows:
            row = cells[0].replace("`", "")
            # A log can have what a command prints, too.
            rows["alert" if kind == "alert" else "log message"].append(row)
            if not (any(begins_with(row, text.text) for text in texts[kind]) if kind in texts else is_in_program(row)):
                yield f"{PAGE}:{line}: the program has no {kind} '{row}': correct the row, or remove it"
    for kind, found in texts.items():
        yield from check_texts(kind, found, rows[kind])
