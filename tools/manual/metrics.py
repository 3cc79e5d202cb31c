"""docs/metrics.md against what servers and mounts give Prometheus."""
import re
from collections.abc import Iterator
from typing import NamedTuple

from manual.pages import all_pages, page
from manual.sources import ROOT, calls, program_sources, relative, text_of, tokens_of

PAGE = "docs/metrics.md"
NAME = re.compile(r"\b(?:claudefs|process)_[a-z0-9_]+\b")
TABLES = {
    "src/app/server/server_metrics.cpp": "metric of a server",
    "src/manage/core/qos_admin.cpp": "metric of a server",
    "src/admin/detail/io_latency.cpp": "metric of a server",
    "src/admin/detail/device_features.cpp": "metric of a server",
    "src/app/server/cluster_metrics.cpp": "metric of the cluster",
    "src/app/process/reactor_metrics.cpp": "metric of a reactor",
    "src/app/commands/conduit.cpp": "metric of a conduit",
    "src/app/mount/client_metrics.cpp": "metric of a mount",
    "src/app/mount/mount_failover.cpp": "metric of a mount",
    "src/app/mount/mount_page_cache.cpp": "metric of a mount",
    "src/app/mount/mount_state.cpp": "metric of a mount",
    "src/app/mount/mount_tracer.cpp": "metric of a mount",
    "src/app/gateways/nfs_gateway.cpp": "metric of the NFS server",
    "src/access/s3/detail/gateway.cpp": "metric of the S3 gateway",
    "src/admin/detail/activity_metrics.cpp": "metric of file operations",
    "src/app/process/transport.cpp": "metric of RDMA",
    "src/admin/detail/metrics.cpp": "metric of all",
}


class Metric(NamedTuple):
    table: str
    row: list[str]


def metrics() -> tuple[dict[str, Metric], list[str]]:
    """The metrics by name, and the problems of reading them."""
    out: dict[str, Metric] = {}
    problems: list[str] = []
    for file in program_sources():
        if not re.search(r"MetricKind|set\.(counter|gauge|histogram)\(", text_of(file)):
            continue
        tokens = tokens_of(file)
        for call in calls(tokens, {"gauge", "counter", "histogram", "add"}):
            arguments = list(call.arguments)
            kind = arguments.pop(0)[-1].text if call.name == "add" else call.name
            if len(arguments) < 2 or [argument[0].kind for argument in arguments[:2]] != ["string", "string"]:
                continue  # the function that adds what it is given
            if (table := TABLES.get(relative(file))) is None:
                problems.append(f"{relative(file)}: say in TABLES of tools/manual/metrics.py where its metrics stand")
                break
            name, text = arguments[0][0].text, arguments[1][0].text.rstrip(".")
            text = text[0].lower() + text[1:] if text[1:2].islower() else text
            out[name] = Metric(table, [f"`{name}`", kind, text])
        problems += [f"{relative(file)}:{token.line}: tools/manual/metrics.py does not see how {token.text} is added"
                     for token in tokens
                     if token.kind == "string" and NAME.fullmatch(token.text) and token.text not in out]
    return out, problems


def check_tables(known: dict[str, Metric]) -> Iterator[str]:
    left = dict(known)
    for table in page(PAGE).tables:
        if table.head[0] not in TABLES.values():
            continue
        for line, row in table.rows:
            name = row[0].strip("`")
            if name not in known:
                yield f"{PAGE}:{line}: the program has no metric {name}: remove the row"
            elif left.pop(name, None) is None:
                yield f"{PAGE}:{line}: {name} stands there twice: remove one row"
            elif (table.head[0], row) != known[name]:
                yield f"{PAGE}:{line}: the row differs from the program: write {row_of(known[name])}"
    for metric in left.values():
        yield f"{PAGE}: a metric is missing: add {row_of(metric)}"


def row_of(metric: Metric) -> str:
    return f"| {' | '.join(metric.row)} | to the table '{metric.table}'"


def names_of_the_role() -> set[str]:
    """Groups and variables of the Ansible role begin as metrics do."""
    files = [path for path in (ROOT / "deploy/ansible").rglob("*.yml")]
    return {word for path in files for word in re.findall(r"\bclaudefs_[a-z0-9_]+\b", path.read_text())}


def check() -> Iterator[str]:
    known, problems = metrics()
    role = names_of_the_role() | set(re.findall(r"\bclaudefs_\w+", (ROOT / "src/libclaudefs/claudefs.h").read_text()))
    yield from problems
    yield from check_tables(known)
    for name in sorted({*all_pages()} - {PAGE}):
        for number, line in enumerate(page(name).lines, 1):
            yield from (f"{name}:{number}: the program has no metric {word}: correct the name"
                        for word in re.findall(r"\bclaudefs_[a-z0-9_]+\b", line) if word not in known and word not in role)
