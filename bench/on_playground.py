"""What the benches share that time work on a playground's mounts and on the disk below: their options, and a clean end."""
import argparse
import contextlib
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests", "cluster"))
import lib as lib  # noqa: E402

RUNS = 3
Work = Callable[[str, int], float]  # works below a directory, on so many files; gives the seconds that count
Figures = dict[str, dict[str, float]]  # by kind of work, then by place


def stop(message: str) -> None:
    sys.exit(f"{os.path.basename(sys.argv[0])}: {message}")


def timed(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def cpu_seconds(work: str) -> float:
    """Used so far by this process, by those of the playground in `work`, and by the children that they waited for."""
    ticks = 0
    for pid in lib.processes_of(work):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat") as file:
            ticks += sum(map(int, file.read().rpartition(")")[2].split()[11:15]))
    return sum(os.times()[:4]) + ticks / os.sysconf("SC_CLK_TCK")


def median(work: Work, where: str, amount: int) -> float:
    """Seconds of the median run. Each has a directory of its own."""
    runs = []
    for run in range(RUNS):
        place = f"{where}/{work.__name__}{run}"
        os.mkdir(place)
        runs.append(work(place, amount))
    return statistics.median(runs)


def parser(text: str, works: Mapping[str, Callable[..., object]]) -> argparse.ArgumentParser:
    """`text` is a bench's own page, with {work} where the kinds of work belong."""
    kinds = "\n".join(f"  {name:<9}{function.__doc__}" for name, function in works.items())
    out = argparse.ArgumentParser(description=text.format(work=kinds), formatter_class=argparse.RawDescriptionHelpFormatter,
                                  usage=argparse.SUPPRESS)
    out.add_argument("--executable", default=lib.claudefs())
    out.add_argument("--only", default=",".join(works))
    out.add_argument("--json", action="store_true")
    return out


def parse(options: argparse.ArgumentParser, works: Mapping[str, Callable[..., object]], amount: str, least: int) -> argparse.Namespace:
    """`amount` names the option that says how many files."""
    out = options.parse_args()
    out.only = out.only.split(",")
    if unknown := set(out.only) - set(works):
        stop(f"--only: there is no {', '.join(unknown)}; there are: {', '.join(works)}")
    if not least <= getattr(out, amount) <= 50_000:
        stop(f"--{amount} is from {least} to 50000")
    if not lib.IS_ROOT:
        stop("needs root, to mount")
    if not os.access(out.executable, os.X_OK) or os.path.isdir(out.executable):
        stop(f"{out.executable} is no program; build it with `cmake --preset release && ninja -C build/release claudefs`, or name "
             "another with --executable")
    os.environ["CLAUDEFS_BIN"] = os.path.abspath(out.executable)
    return out


def print_figures(told: Figures, as_json: bool, corner: str, decimals: int) -> None:
    if as_json:
        print(json.dumps(told, indent=2))
        return
    print(corner.ljust(16) + "".join(name.rjust(12) for name in next(iter(told.values()))))
    for row, figures in told.items():
        print(row.ljust(16) + "".join(f"{figure:12,.{decimals}f}" for figure in figures.values()))


def in_scratch(measure: Callable[[str], Figures]) -> Figures:
    """Gives `measure` a directory, and removes all that it made there, also after an error or a signal."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    work = tempfile.mkdtemp(prefix="claudefs-bench-", dir=os.environ.get("TMPDIR") or "/var/tmp")
    try:
        return measure(work)
    except KeyboardInterrupt:
        sys.exit(130)
    except (lib.Failure, OSError, subprocess.CalledProcessError) as failure:
        stop(str(failure))
        raise
    finally:
        left = lib.clear_up(work)
        shutil.rmtree(work, ignore_errors=True)
        if left:
            print(f"left behind: {', '.join(left)}", file=sys.stderr)
