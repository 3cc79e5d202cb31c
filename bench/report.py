"""Turns results into the generated parts of the manual: Markdown tables and Mermaid plots."""
import json
import math
import statistics
import textwrap
from pathlib import Path
from typing import Any

Results = dict[str, Any]  # the output of `bench/compare --json`
PEERS = ("moosefs+fsync", "cephfs")
COSTS = ("RPCs", "Raft entries")  # of an operation; their rows are named "ROW: COST"
HEADLINES = {
    "write a big file, fsync, MB/s, 1 thread": "sequential write",
    "cold read after remount, MB/s": "cold read",
    "write 4 KiB, fsync, ops/s, 1 thread": "4 KiB write with fsync",
    "create empty files, ops/s, 1 thread": "create (asynchronous)",
    "git add of the tree, files/s": "git add",
    "parallel easy write, MB/s": "four mounts write a file each",
    "parallel hard write, MB/s": "four mounts write one file",
    "parallel hard read, MB/s": "four mounts read one file",
    "parallel easy stat, files/s": "stat of another mount's files",
    "parallel hard create, files/s": "create in a shared directory",
    "parallel hard delete, files/s": "delete in a shared directory",
}


def number(value: float | None) -> str:
    return "-" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def wrap(text: str) -> str:
    return textwrap.fill(text, 120, break_on_hyphens=False, break_long_words=False)


def rounds(count: int) -> str:
    return "One round." if count == 1 else f"Medians of {count} rounds."


def medians(results: list[Any]) -> Any:
    """Of rounds whose results have one shape: that shape, with the median of each number."""
    first = results[0]
    if isinstance(first, dict):
        return {key: medians([result[key] for result in results]) for key in first}
    if isinstance(first, list):
        return [medians(list(items)) for items in zip(*results, strict=True)]
    return first if all(result == first for result in results) else statistics.median(results)


def table(head: list[str], rows: list[list[str]]) -> str:
    lines = [f"| {' | '.join(row)} |" for row in [head, *rows]]
    return "\n".join([lines[0], "|---|" + "---:|" * (len(head) - 1), *lines[1:]])


def plot(title: str, labels: list[str], series: list[tuple[str, list[float]]]) -> str:
    top = math.ceil(max(max(values) for _, values in series))
    return "\n".join(["```mermaid", "xychart-beta", f'  title "{title}"',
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


def preamble(results: Results) -> list[str]:
    others = ", ".join(f"{results['titles'][name]} {version}" for name, version in results["versions"].items())
    return [wrap(f"`{results['version']}` on {results['cores']} cores ({results['processor']}). Beside it: {others}. "
                 f"{rounds(results['runs'])} Sizes: `{results['sizes']}`.")]


def comparison(results: Results) -> str:
    rows = list(results["medians"]["claudefs"])
    parts = preamble(results)
    for title, is_parallel in (("One mount", False), ("Four mounts", True)):
        if chosen := {row: row.removeprefix("parallel ") for row in rows if row.startswith("parallel") == is_parallel}:
            parts += [f"### {title}", figures(results, chosen, ["claudefs", "previous", *PEERS, "local"])]
    return "\n\n".join(parts)


def paired_ratio(results: Results, row: str, other: str) -> float | None:
    """The median of the rounds' ratios of ClaudeFS to `other`."""
    rounds = zip(results["samples"]["claudefs"], results["samples"][other], strict=False)
    ratios = [ours[row] / theirs[row] for ours, theirs in rounds if theirs.get(row)]
    return float(statistics.median(ratios)) if ratios else None


def streams(results: Results) -> str:
    others = [name for name in ("previous", *PEERS) if name in results["medians"]]
    titles = [results["titles"][name] for name in others]
    return "\n\n".join([*preamble(results), table(
        ["", "ClaudeFS", *titles, *(f"ratio to {title}" for title in titles)],
        [[row, *(number(results["medians"][name].get(row)) for name in ["claudefs", *others]),
          *(number(paired_ratio(results, row, name)) for name in others)] for row in results["medians"]["claudefs"]])])


def shared_columns(results: Results) -> dict[str, dict[str, float | None]]:
    """`results` is the output of `bench/compare --shared --json`."""
    medians, titles = results["medians"], results["titles"]
    labels = {row: row.removeprefix("parallel ")
              for rows in medians.values() for row in rows if not row.endswith(COSTS)}
    out = {titles[name]: {label: rows.get(row) for row, label in labels.items()} for name, rows in medians.items()}
    if "claudefs" in medians:
        for name in medians:
            if name != "claudefs":
                out[f"ratio to {titles[name]}"] = {label: paired_ratio(results, row, name)
                                                   for row, label in labels.items()}
        for cost in COSTS:
            values = {label: medians["claudefs"].get(f"{row}: {cost}") for row, label in labels.items()}
            out[cost] = {label: value and round(value, 3) for label, value in values.items()}
    return out


def shared(results: Results) -> str:
    """Leaves out the rates of four mounts, which `comparison` has."""
    columns = shared_columns(results)
    costs = {cost: columns.pop(cost) for cost in COSTS}
    labels = list(costs[COSTS[0]])
    cold = [[label, *(number(column[label]) for column in columns.values())]
            for label in labels if label.startswith("cold")]
    work = [[label.replace("MB/s", "per record").replace("files/s", "per file"),
             *(number(column[label]) for column in costs.values())] for label in labels]
    return "\n\n".join([*preamble(results), table(["", *columns], cold), table(["ClaudeFS", *costs], work)])


def delayed(results: Results) -> str:
    """`results` is the output of `bench/compare --shared --delay MS --json`."""
    columns = shared_columns(results)
    rows = [[label, *(number(column[label]) for column in columns.values())] for label in columns[COSTS[0]]]
    return "\n\n".join([*preamble(results), f"A round trip took {results['round_trip_ms']:.2f} ms.",
                        table(["", *columns], rows)])


def page_cache(rows: dict[str, dict[str, float]]) -> str:
    """`rows` is the output of `bench/page-cache --json`."""
    labels = {"small": "warm random reads of 4 KiB", "large": "warm random reads of 1 MiB",
              "insert": "SQLite transactions of one row", "select": "SQLite lookups in one transaction"}
    return table(["per second", *(f"`{policy}`" for policy in rows["small"])],
                 [[labels[name], *map(number, rates.values())] for name, rates in rows.items()])


def restart(rows: dict[str, dict[str, float]]) -> str:
    """`rows` is the output of `bench/restart --json`."""
    return table(["", "median", "base", "ratio"],
                 [[name, *(number(row[key]) for key in ("this", "base", "ratio"))] for name, row in rows.items()])


def scale_counts(rows: dict[str, float]) -> str:
    """`rows` is the output of `bench/scale --json`."""
    return table(["", "count"], [[row, number(value)] for row, value in rows.items()])


def counts(columns: dict[str, dict[str, float]]) -> str:
    """`columns` is the part `streams` of `bench/cost --json`."""
    labels = [label for label in next(iter(columns.values())) if "CPU" not in label and "/s" not in label]
    return table(["for one GB", *columns],
                 [[label, *(number(column[label]) for column in columns.values())] for label in labels])


def reduction(rows: list[dict[str, Any]]) -> str:
    """`rows` is the output of `bench/reduction --json`."""
    columns = {"written": "written", "stored": "**stored**", "metadata": "metadata", "restic": "restic",
               "restic_max": "restic, `max`", "zstd": "zstd"}
    return table(["input, MB", *columns.values()],
                 [[f"`{row['input']}`", *(f"{row[key] / 1e6:.1f}" for key in columns)] for row in rows])


def rates(results: Results) -> list[str]:
    return [row for row in results["medians"]["claudefs"] if "/s" in row]


def described(row: str) -> str:
    """A rate's name for readers who do not know the method's words *easy* and *hard*."""
    place = "file" if "MB/s" in row else "directory"
    return row.replace("parallel easy ", f"four mounts, a {place} each: ") \
              .replace("parallel hard ", f"four mounts, one {place}: ")


def headlines(results: Results) -> dict[str, str]:
    """Adds the worst rate against each peer, so that the selection cannot flatter."""
    out = {row: f"{label}, {unit}" for row, label in HEADLINES.items() for unit in row.split(", ") if "/s" in unit}
    for peer in PEERS:
        worst = min((speedup(results, row, peer) or math.inf, row) for row in rates(results))[1]
        out.setdefault(worst, described(worst))
    return out


def outcome(results: Results, row: str, peer: str) -> str:
    """Of a rate. A side wins only if it wins every round, and by 5 % in the medians."""
    pairs = list(zip(results["samples"]["claudefs"], results["samples"][peer], strict=True))
    ratio = speedup(results, row, peer) or 1
    if ratio > 1.05 and all(ours[row] > theirs[row] for ours, theirs in pairs):
        return "faster"
    if 1 / ratio > 1.05 and all(ours[row] < theirs[row] for ours, theirs in pairs):
        return "slower"
    return "unclear"


def verdict(results: Results, row: str, peer: str) -> str:
    """A loss has the same scale as a win: "5.0× slower" is plainer than 0.2."""
    word, ratio = outcome(results, row, peer), speedup(results, row, peer) or 1
    factor = max(ratio, 1 / ratio)
    return word if word == "unclear" else f"{factor:,.{1 if factor < 10 else 0}f}× {word}"


def tally(results: Results, peer: str) -> str:
    outcomes = [outcome(results, row, peer) for row in rates(results)]
    return f"faster than {results['titles'][peer]} in {outcomes.count('faster')} and slower in " \
           f"{outcomes.count('slower')}"


def summary(results: Results) -> str:
    titles = [results["titles"][peer] for peer in PEERS]
    peers = " and ".join(f"{results['titles'][peer]} {results['versions'][peer]}" for peer in PEERS)
    lines = [[label, *(number(results["medians"][name].get(row)) for name in ("claudefs", *PEERS)),
              *(verdict(results, row, peer) for peer in PEERS)] for row, label in headlines(results).items()]
    lines.append(["usable share of raw capacity, computed for these settings", "67 %", *["50 %"] * len(PEERS),
                  *["1.3× more"] * len(PEERS)])
    is_stalled = results["medians"]["cephfs"]["parallel hard delete, files/s"] < 10
    stalls = " CephFS's deletes in a shared directory [stall](docs/performance.md#method)." if is_stalled else ""
    return "\n\n".join([
        wrap(f"`{results['version']}` with default settings, including TLS and 2+1 erasure coding, beside {peers} "
             f"with two copies, all through FUSE. The servers, the clients and the workload share {results['cores']} "
             f"cores. {rounds(results['runs'])}"),
        table(["", "ClaudeFS", *titles, *(f"against {title}" for title in titles)], lines),
        wrap(f"*Unclear*: the rounds disagree, or the medians are within 5 %. Of all {len(rates(results))} rates in "
             f"this comparison, ClaudeFS is {'; it is '.join(tally(results, peer) for peer in PEERS)}. In a mount's "
             "own directories it commits creates, renames and deletes "
             "[asynchronously](docs/limits.md#asynchronous-namespace-operations), while the others wait for their "
             f"server.{stalls}")])


def standing(results: Results, peer: str) -> str:
    """For docs/comparison.md. Names every rate that ClaudeFS loses."""
    labels = headlines(results)
    lost = [f"- {labels.get(row, described(row))}: {verdict(results, row, peer)}" for row in rates(results)
            if outcome(results, row, peer) == "slower"]
    text = wrap(f"**Of these four, only {results['titles'][peer]} was benchmarked**: version "
                f"{results['versions'][peer]}, untuned, through FUSE and on one machine with {results['cores']} cores. "
                f"Of {len(rates(results))} [rates](performance.md#throughput-and-metadata-rates), ClaudeFS is "
                f"{tally(results, peer)}.{' The slower ones are:' if lost else ''}")
    return "\n".join([text, *([""] if lost else []), *lost])


def scaling(runs: list[dict[str, float]]) -> str:
    """`runs` are outputs of `claudefs-sim scale --json`."""
    columns = {"servers": "nodes", "clients": "clients", "idle_alone": "messages/s of an idle node, no clients",
               "idle_with_clients": "with idle clients", "per_file": "messages per file"}
    return "\n\n".join([
        table(list(columns.values()), [[f"{run[key]:,.0f}" for key in columns] for run in runs]),
        plot("Simulated: messages/s of an idle node, with clients (upper) and without",
             [f"{run['servers']} nodes" for run in runs],
             [("line", [run[key] for run in runs]) for key in ("idle_with_clients", "idle_alone")])])


def serial_part(results: dict[str, Any], round_count: int = 1) -> str:
    """`results` is the output of `bench/serial-part --json`."""
    rows = []
    for name, row in results["rows"].items():
        is_stream = results["units"][name.partition(": ")[2]] == "GB"
        cpu = f"{number(row['cpu'])} s/GB" if is_stream else f"{number(1e6 * row['cpu'])} µs/file"
        rows.append([name, f"{row['thread']:.2f}", f"{row['shared']:.2f}", cpu, f"{row['cpu_ratio']:.2f}",
                     f"{number(row['ceiling'])} {'GB/s' if is_stream else 'files/s'}"])
    caption = wrap(f"`{results['version']}` with {results['reactors']} reactors, and {results['processes']} processes "
                   f"on each of {results['mounts']} mounts. {rounds(round_count)}")
    return f"{caption}\n\n" + table(["", "busiest thread", "shared", "CPU", "against 2 reactors",
                                     "ceiling (a projection)"], rows)


def curves(points: dict[str, dict[str, float]], units: dict[str, str]) -> str:
    """`points` is the output of `bench/reactors --json`."""
    parts = []
    for role in ("mount", "node"):
        if own := {name.split()[1]: rates for name, rates in points.items() if name.startswith(role)}:
            parts.append(table([f"reactors of a {role}", *(f"{name}, {unit}/s" for name, unit in units.items())],
                               [[count, *(number(rates[name]) for name in units)] for count, rates in own.items()]))
            parts += [plot(f"{name}, {unit}/s, by reactors of a {role}", list(own),
                           [("line", [rates[name] for rates in own.values()])]) for name, unit in units.items()]
    return "\n\n".join(parts)


def replace(page: Path, part: str, text: str) -> None:
    begin, end = f"<!-- bench/run: {part} -->\n", "\n<!-- end -->"
    before, _, rest = page.read_text().partition(begin)
    if end not in rest:
        raise SystemExit(f"{page} lacks the lines {begin.strip()} and {end.strip()}; restore them")
    page.write_text(f"{before}{begin}\n{text}\n{rest[rest.index(end):]}")
