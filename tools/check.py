"""Installs what is needed, builds, and runs the tests.

  ./check               the gate: a fixed set that every change must pass
  ./check quick         the gate without real clusters
  ./check full          the gate and all other fixed tests; takes hours, and resumes if the commit is the same
  ./check full AREA     one of its parts, or the cluster scenarios of one area
  ./check nightly       searches for new faults, from fresh seeds; see tools/nightly
  ./check PART...       these parts, and the builds that they need

Each part's output is kept in build/check/PART.log. CLAUDEFS_RELEASES names a directory with earlier releases:
their executables (claudefs-COMMIT.zst), and the programs `opens` and `upgrades`.
"""
import argparse
import contextlib
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from check_parts import AREAS, FULL, GATE, NIGHTLY, RELEASES, Part
from check_results import MODIFIED, Result, append_result, current_commit, latest_results

ROOT = Path(__file__).resolve().parent.parent
LOGS = ROOT / "build/check"
RESULTS = LOGS / "results.jsonl"
PARTS = {part.name: part for part in GATE + FULL + AREAS + NIGHTLY}
GROUPS = {"full": GATE + FULL, "nightly": NIGHTLY}
# Linux may share the CPU among sessions first. Then only the session's own nice value makes it yield.
LOWER_PRIORITY = "echo 19 2>/dev/null >/proc/self/autogroup; renice -n 19 $$ >/dev/null; "
NOTICE = re.compile(r"^(?:skipped: |failed: |not judged to the end: ).*", re.M)


def expected_skips() -> list[str]:
    """Returns patterns for the reasons to skip a test on this machine. Any other skip is a failure."""
    conditions = {
        r"enable_uring|(Linux before|needs Linux) \d|this kernel has no": True,
        r"\broot\b|may not mount": os.geteuid() != 0,
        "install micromamba": not shutil.which("micromamba"),
        "install npm": not shutil.which("npm"),
        "CLAUDEFS_NIXL_BUILD": not os.environ.get("CLAUDEFS_NIXL_BUILD"),
        "CLAUDEFS_CSI_TOOLS": not os.environ.get("CLAUDEFS_CSI_TOOLS"),
        "|".join(RELEASES): not os.environ.get("CLAUDEFS_RELEASES"),
    }
    return [pattern for pattern, applies in conditions.items() if applies]


def environment(options: argparse.Namespace) -> dict[str, str]:
    variables = {
        "CLAUDEFS_BIN": os.path.abspath(options.executable or "build/sim/bin/claudefs"),
        "CLAUDEFS_LAB": str(ROOT / "tests/lab/vm"),
        "NINJA_FLAGS": "-k 0" if options.keep_going else "",
        "PYTHONUNBUFFERED": "1",
        "SEARCH_SECONDS": str(int(options.search_hours * 3600)),
        "SEED": str(options.seed),
    }
    if os.environ.get("CLAUDEFS_RELEASES"):
        variables |= {name: str(ROOT / f"build/claudefs-{commit}") for name, commit in RELEASES.items()}
    return os.environ | variables


class Run:
    """Runs parts in order, in a foreground lane and two background lanes, so that no core is idle."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.keep_going = options.keep_going
        self.env = environment(options)
        self.allowed_skips = expected_skips() + options.allow_skip
        self.arguments = [f"--allow-skip={pattern}" for pattern in self.allowed_skips]
        self.commit = current_commit(ROOT)
        if options.executable:
            self.mark_modified()
        self.resumes = options.parts == ["full"] and not options.again
        self.earlier = {name: result for name, result in latest_results(RESULTS).items()
                        if self.resumes and result.applies_to(self.commit, self.allowed_skips)}
        selected = select(options.parts)
        remaining = with_needs({part.name for part in selected if not self.passed_earlier(part.name)})
        self.parts = [part for part in remaining if not (options.executable and part.name == "build")]
        self.reused = [self.earlier[part.name] for part in selected if part not in remaining]
        self.verdicts: dict[str, Future[str]] = {}
        self.seconds: dict[str, float] = {}
        self.stopped = threading.Event()

    def mark_modified(self) -> None:
        self.commit = self.commit.removesuffix(MODIFIED) + MODIFIED

    def passed_earlier(self, name: str) -> bool:
        return name in self.earlier and self.earlier[name].verdict == "passed"

    def record(self, part: Part, verdict: str) -> None:
        if current_commit(ROOT) != self.commit:  # later parts may use what this one has built
            self.mark_modified()
        append_result(RESULTS, Result(part.name, self.commit, verdict, round(self.seconds.get(part.name, 0)),
                                      time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()), self.allowed_skips))

    def run_command(self, part: Part, command: str) -> bool:
        """The output goes through a file: a server that outlives the command would keep a pipe open."""
        path = LOGS / f"{part.name}.log"
        with open(path, "ab") as log, open(path, "rb") as output:
            output.seek(0, os.SEEK_END)
            script = LOWER_PRIORITY + command if part.background else command
            process = subprocess.Popen(["bash", "-o", "pipefail", "-c", script, "check", *self.arguments],
                                       env=self.env | {"PASSED": str(LOGS / f"{part.name}.passed")},
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       start_new_session=part.background)
            while process.returncode is None:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(1)
                if part.background and self.stopped.is_set() and process.returncode is None:
                    os.killpg(process.pid, signal.SIGTERM)
                if not part.background:
                    print(output.read().decode(errors="replace"), end="", flush=True)
            if process.returncode != 0 and not self.stopped.is_set():
                log.write(f"failed: {command}\n".encode())
        return process.returncode == 0

    def run_commands(self, part: Part) -> str:
        verdict = "passed"
        for command in part.commands:
            if self.stopped.is_set() or not self.run_command(part, command):
                if self.stopped.is_set():
                    return "stopped"
                verdict = "FAILED"
                if not self.keep_going:
                    self.stopped.set()
                    break
        return verdict

    def run_part(self, part: Part) -> str:
        log = LOGS / f"{part.name}.log"
        log.write_text("")
        needed = [self.verdicts[name].result() for name in part.needs if name in self.verdicts]
        if self.stopped.is_set() or set(needed) - {"passed"}:
            return "not run"
        if part.name == "releases" and not self.env.get("CLAUDEFS_RELEASES"):
            log.write_text("skipped: CLAUDEFS_RELEASES is not set\n")
            return "skipped"
        print(f"\n== {part.name}{' (in the background)' if part.background else ''}: {part.summary}", flush=True)
        if part.name not in self.earlier:
            (LOGS / f"{part.name}.passed").unlink(missing_ok=True)
        self.record(part, "started")  # if this process dies, no older result describes the part or its `.passed`
        began = time.monotonic()
        verdict = self.run_commands(part)
        self.seconds[part.name] = time.monotonic() - began
        self.record(part, verdict)
        if part.background:
            print(f"\n== {part.name}: {verdict}\n{log.read_text(errors='replace')}", flush=True)
        return verdict

    def run_all(self) -> None:
        with ThreadPoolExecutor(1) as foreground, ThreadPoolExecutor(2) as background:
            for part in self.parts:
                self.verdicts[part.name] = (background if part.background else foreground).submit(self.run_part, part)
                if not part.background:
                    self.verdicts[part.name].result()

    def report(self, seconds: float) -> bool:
        """Prints the summary. Returns whether the run has passed."""
        verdicts = {name: future.result() for name, future in self.verdicts.items()}
        print()
        for result in self.reused:
            print(f"{result.seconds:6.0f} s  {result.part:13} passed earlier, at {result.ended}")
        for name, verdict in verdicts.items():
            print(f"{self.seconds.get(name, 0):6.0f} s  {name:13} {verdict}")
            for notice in NOTICE.findall((LOGS / f"{name}.log").read_text(errors="replace")):
                print(f"            {notice[:200]}")
        print(f"{seconds:6.0f} s  in all")
        failed = [name for name, verdict in verdicts.items() if verdict not in ("passed", "skipped")]
        if failed and self.resumes and not self.commit.endswith(MODIFIED):
            print("to continue: ./check full")
        elif failed:
            seeded = any("$SEED" in command for name in failed for command in PARTS[name].commands)
            print(f"to continue: ./check {' '.join(failed)}" + (f" --seed {self.env['SEED']}" if seeded else ""))
        passed, skipped = (list(verdicts.values()).count(verdict) for verdict in ("passed", "skipped"))
        passed += len(self.reused)
        print(f"check: {passed} passed, {len(failed)} failed" + (f", {skipped} skipped" if skipped else ""))
        return not failed


def with_needs(names: set[str]) -> list[Part]:
    """A build runs again even if it has passed, because its directory may have served another commit since."""
    for part in reversed(PARTS.values()):
        if part.name in names:
            names = names.union(part.needs)
    return [part for part in PARTS.values() if part.name in names]


def select(names: list[str]) -> list[Part]:
    if names == ["quick"]:
        return [part for part in GATE if part.name not in ("releases", "cluster")]
    wanted = set(names) - set(GROUPS) or {part.name for name in names for part in GROUPS[name]}
    if unknown := wanted - set(PARTS):
        sys.exit(f"check: there is no part {min(unknown)}; there are: {', '.join(PARTS)}")
    return with_needs(wanted or {part.name for part in GATE})


def show_results() -> int:
    """The status is 0 if the full check has passed on the current commit."""
    results, commit = latest_results(RESULTS), current_commit(ROOT)
    for result in (results[name] for name in PARTS if name in results):
        print(f"{result.seconds:6} s  {result.part:13} {result.verdict:8} {result.commit:21} {result.ended}")
    passed = {name for name, result in results.items()
              if result.verdict == "passed" and result.applies_to(commit, result.allowed_skips)}
    missing = [part.name for part in GROUPS["full"] if part.name not in passed]
    print(f"the full check of {commit} " + (f"lacks: {' '.join(missing)}" if missing else "has passed"))
    return 1 if missing else 0


def parse() -> argparse.Namespace:
    listing = "\n\n".join(title + "".join(f"\n  {part.name:13} {part.summary}" for part in parts)
                          for title, parts in (("parts of the gate:", GATE), ("further parts of `full`:", FULL),
                                               ("areas of its scenarios:", AREAS), ("parts of `nightly`:", NIGHTLY)))
    parser = argparse.ArgumentParser(prog="./check", description=__doc__, epilog=listing, usage="./check [PART...]",
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("parts", nargs="*", help=argparse.SUPPRESS)
    add("-k", "--keep-going", action="store_true", help="continue after a failure, also within a build")
    add("-n", "--dry-run", action="store_true", help="print the commands and run nothing")
    add("--allow-skip", action="append", default=[], metavar="REGEX", help="accept skips whose reason matches")
    add("--executable", metavar="FILE", help="test this claudefs and leave out the part `build`")
    add("--again", action="store_true", help="full: also run the parts that have passed on this commit")
    add("--results", action="store_true", help="print each part's last commit, result and time, and run nothing")
    add("--search-hours", type=float, default=0.5, metavar="H", help="nightly: the time of each search (default 0.5)")
    add("--seed", type=int, default=random.randrange(10**5, 10**9), help="nightly: the first seed (default: random)")
    return parser.parse_intermixed_args()


def main() -> int:
    options = parse()
    if options.results:
        return show_results()
    run, began = Run(options), time.monotonic()
    if options.dry_run:
        print("\n".join(f"{part.name}: {command}" for part in run.parts for command in part.commands))
        return 0
    LOGS.mkdir(parents=True, exist_ok=True)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):  # foreground commands get it through the group
        signal.signal(number, lambda *_: run.stopped.set())
    run.run_all()
    return 0 if run.report(time.monotonic() - began) else 1


if __name__ == "__main__":
    sys.exit(main())
