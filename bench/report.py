"""Turns results into the generated parts of the manual: Markdown tables and Mermaid plots."""
import json
import math
import textwrap
from pathlib import Path
from typing import Any

Results = dict[str, Any]  # the output of `bench/compare --json`
PEER = "moosefs+fsync"
HEADLINES = {
    "write a big file, fsync, MB/s, 1 thread": "sequential write",
    "cold read after remount, MB/s": "cold read",
    "create empty files, ops/s, 1 thread": "create",
    "git add of the tree, files/s": "git add",
    "parallel easy write, MB/s": "four mounts, a file each",
    "parallel hard write, MB/s": "four mounts, one file",
}


def number(value: float | None) -> str:
    return "-" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def table(head: list[str], rows: list[list[str]]) -> str:
    lines = [f"| {' | '.join(row)} |" for row in [head, *rows]]
    return "\n".join([lines[0], "|---|" + "---:|" * (len(head) - 1), *lines[1:]])


def plot(title: str, labels: list[str], series: list[tuple[str, list[float]]], horizontal: bool = False) -> str:
    top = math.ceil(max(max(values) for _, values in series))
    return "\n".join(["```mermaid", "xychart-beta" + " horizontal" * horizontal, f'  title "{title}"',
                      f"  x-axis {json.dumps(labels)}", f"  y-axis 0 --> {top}",
                      *(f"  {kind} {[round(value, 2) for value in values]}" for kind, values in series), "```"])


def speedup(results: Results, row: str, other: str) -> float | None:
    """Above 1, ClaudeFS is better. Rows that are not rates are costs."""
    ours, theirs = (results["medians"].get(name, {}).get(row) for name in ("claudefs", other))
    return float(ours / theirs if "/s" in row else theirs / ours) if ours and theirs else None


def figures(results: Results, rows: dict[str, str], targets: list[str]) -> str:
    """`rows` maps each row to its label."""
    targets = [name for name in targets if name in results["medians"]]
    bases = [name for name in targets if name == "previous"]
    return table(["", *(results["titles"][name] for name in targets), *("speedup over previous" for _ in bases)],
                 [[label, *(number(results["medians"][name].get(row)) for name in targets),
                   *(number(speedup(results, row, name)) for name in bases)] for row, label in rows.items()])


def comparison(results: Results) -> str:
    rows = list(results["medians"]["claudefs"])
    parts = [textwrap.fill(f"`{results['version']}` on {results['cores']} cores ({results['processor']}). Medians; "
                           f"rounds: {results['runs']}. Sizes: `{results['sizes']}`.", 120, break_on_hyphens=False)]
    parts += [f"**Failed, and left out:** {failure}." for failure in results["failures"]]
    if ratios := {label: ratio for row, label in HEADLINES.items() if (ratio := speedup(results, row, PEER))}:
        parts.append(plot("Speed relative to MooseFS", list(ratios),
                          [("bar", list(ratios.values())), ("line", [1.0] * len(ratios))], horizontal=True))
    for title, is_parallel in (("One mount", False), ("Four mounts", True)):
        if chosen := {row: row.removeprefix("parallel ") for row in rows if row.startswith("parallel") == is_parallel}:
            parts += [f"### {title}", figures(results, chosen, ["claudefs", "previous", PEER, "moosefs", "local"])]
    return "\n\n".join(parts)


def summary(results: Results) -> str:
    rows = {row: f"{label}, {'MB/s' if 'MB/s' in row else 'files/s'}" for row, label in HEADLINES.items()}
    return (f"With default settings, including TLS. Three nodes, the clients and the workload share {results['cores']} "
            f"cores.\n\n{figures(results, rows, ['claudefs', PEER])}")


def scaling(runs: list[dict[str, float]]) -> str:
    """`runs` are outputs of `claudefs-sim scale --json`."""
    columns = {"servers": "nodes", "clients": "clients", "idle_alone": "messages/s of an idle node, no clients",
               "idle_with_clients": "with idle clients", "per_file": "messages per file"}
    return "\n\n".join([
        table(list(columns.values()), [[f"{run[key]:,.0f}" for key in columns] for run in runs]),
        plot("Simulated: messages/s of an idle node, with clients (upper) and without",
             [f"{run['servers']} nodes" for run in runs],
             [("line", [run[key] for run in runs]) for key in ("idle_with_clients", "idle_alone")])])


def replace(page: Path, part: str, text: str) -> None:
    begin, end = f"<!-- bench/run: {part} -->\n", "\n<!-- end -->"
    before, _, rest = page.read_text().partition(begin)
    if end not in rest:
        raise SystemExit(f"{page} lacks the lines {begin.strip()} and {end.strip()}; restore them")
    page.write_text(f"{before}{begin}\n{text}\n{rest[rest.index(end):]}")
