"""Traces lead from a system call through the leader to its disk, on a terminal and at a collector that may hang."""
import http.server
import json
import os
import re
import socket
import subprocess
import threading
from pathlib import Path
from typing import Any

from gateway import repeating
from lib import Playground, call, check, claudefs, mount_metrics, must, note, wait_for

SCENARIO = {"area": "admin", "limit": 300, "gate": ["command", "collector"]}
Span = dict[str, Any]


def spans_of(requests: list[str]) -> list[Span]:
    return [{**span, "service": resource["resource"]["attributes"][0]["value"]["stringValue"]}
            for request in requests for resource in json.loads(request)["resourceSpans"]
            for span in resource["scopeSpans"][0]["spans"]]


def lineages(spans: list[Span]) -> list[str]:
    by_id = {(span["traceId"], span["spanId"]): span for span in spans}
    check(len(by_id) == len(spans), "span IDs repeat")

    def lineage(span: Span) -> str:
        parent = span.get("parentSpanId")
        return (lineage(by_id[span["traceId"], parent]) + " > " if parent else "") + str(span["name"])

    return [lineage(span) for span in spans]


def traced(pg: Playground, script: str) -> list[Span]:
    return spans_of(must([claudefs(), "trace", "--json", "sh", "-c", script], cwd=pg.mount).err.splitlines())


def command(pg: Playground) -> None:
    with repeating(lambda _: Path(pg.mount, "bystander").touch(), 0.05):
        spans = traced(pg, "for i in 1 2 3; do dd if=/dev/urandom of=$i bs=64k count=1 conv=fsync status=none; done")
    check("bystander" not in str(spans), "another program was traced")
    chains = "\n".join(lineages(spans))
    for pattern in ("rpc > .*raft commit > disk write", "fsync > .*rpc > JournalAppend > disk write"):
        check(re.search(pattern, chains), f"no {pattern} in:\n{chains}")
    spans = traced(pg, "mkdir d; for i in $(seq 100); do : > d/$i; done")
    creates = {span["spanId"] for span in spans if span["name"] == "create"}
    shared = [creates & {link["spanId"] for link in span["links"]} for span in spans if span["name"] == "commit"]
    check(len(creates) == 100 and max(map(len, shared)) > 1, "no commit links to several creates")
    # `trace` looks its arguments up, so the kernel may know that "$0" is absent.
    done = call([claudefs(), "trace", "sh", "-c", 'echo "$@"; cat "$0"c',
                 f"{pg.mount}/a\nb", "[x,y]", "--json", "--", "du"])
    check((done.code, done.out) == (1, "[x,y] --json -- du\n") and "lookup a?bc" in done.err, done.out + done.err)
    reader, writer = os.pipe()
    os.close(reader)
    with open(writer, "wb") as closed:
        code = subprocess.call([claudefs(), "trace", "touch", "piped"], cwd=pg.mount, stderr=closed, timeout=60)
    check(code == 1 and Path(pg.mount, "piped").exists(), f"into a closed pipe: exit {code}")
    check(traced(pg, "rm piped"), "no traces after a closed pipe")


def collector(pg: Playground) -> None:
    received: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            length = int(self.headers["Content-Length"])
            body = self.rfile.read(length)
            if len(body) < length:  # a process does not wait for its request when it exits
                return
            if (self.path, self.headers["Content-Type"]) == ("/v1/traces", "application/json"):
                received.append(body.decode())
            self.send_response_only(200)
            self.end_headers()

    server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    mount = pg.mount_again(options=f"otlp_endpoint=http://127.0.0.1:{server.server_port},trace_sample=1,names=sync")
    must([claudefs(), "mount", "--replace", mount])
    Path(mount, "caf\udce9").mkdir()
    wait_for(lambda: any(re.match("mkdir.*raft commit", each) for each in lineages(spans_of(received))), 30, "spans")
    check({span["service"] for span in spans_of(received)} == {"claudefs-client", "claudefs-node"}, "wrong services")
    pg.umount(mount)


def silent_collector(pg: Playground) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        mount = pg.mount_again("silent", options=f"otlp_endpoint=http://127.0.0.1:{port},trace_sample=1")
        with repeating(lambda turn: Path(mount, f"file-{turn}").touch(), 0.1):
            wait_for(lambda: mount_metrics(f"{pg.directory}/silent.log")["claudefs_trace_dropped_spans_total"],
                     60, "drops")
        pg.umount(mount)
        check("ended" in Path(pg.directory, "silent.log").read_text(), "the mount did not end in order")


def older_nodes(pg: Playground) -> None:
    if not os.environ.get("CLAUDEFS_PREVIOUS"):
        return note("skipped: CLAUDEFS_PREVIOUS is not set")
    ours, os.environ["CLAUDEFS_BIN"] = claudefs(), os.environ["CLAUDEFS_PREVIOUS"]
    old = Playground(pg.work, "old", nodes=1).up()
    os.environ["CLAUDEFS_BIN"] = ours
    for words in (["trace", "true"], ["du"]):
        check("older release" in call([ours, *words], cwd=old.mount).err, f"{words} does not name the old mount")
    old.down()
    old.up()
    check("upgrade" in call([ours, "du"], cwd=old.mount).err, "du does not name the unfinished upgrade")
    old.destroy()


def run(context: Any) -> None:
    pg = Playground(context.work, size="1GiB").up()
    pg.wait_level()
    for step in (command, collector, silent_collector, older_nodes):
        if not context.only or step.__name__ in context.only:
            note(step.__name__)
            step(pg)
    pg.destroy()
