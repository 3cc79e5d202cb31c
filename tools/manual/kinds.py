"""The list of kinds that `alert silence --kind` and `events --kind` know, against the code that raises them."""
import re
from collections.abc import Iterator

from manual.sources import ROOT, program_sources, relative, text_of

LIST = "src/manage/reports/event_kinds.cpp"
# The first literal of a cluster::Alert or events::Topic that is added somewhere, or both of a choice.
RAISED = re.compile(r"""(?: \b(?:\w*alerts|out)\.(?:push_back\(\s*\{|emplace_back\() | \badd_alert\(\s*report,
                          | \badd_event\([\w.]+, | \bAlert\s*\w*\{ | \.kind\s*= | \btopic\s*=\s*\{ )
                        [^";{}]* "([a-z]+(?:_[a-z]+)+)" (?:\s*:\s*"([a-z_]+)")?""", re.X)


def check() -> Iterator[str]:
    known = set(re.findall(r'"([a-z_]+)"', (ROOT / LIST).read_text()))
    elsewhere = ""
    for file in program_sources():
        text = text_of(file)
        if relative(file) == LIST:
            continue
        elsewhere += text
        if not re.search(r"cluster::Alert|_alerts\b|\balerts\.|[Tt]opic\b", text) or file.name == "diagnosis.cpp":
            continue
        for kind in sorted({kind for found in RAISED.findall(text) for kind in found if kind} - known):
            yield f"{relative(file)}: add the kind {kind} to {LIST}"
    for kind in sorted(known):
        if f'"{kind}"' not in elsewhere:
            yield f"{LIST}: nothing has the kind {kind}: remove it"
