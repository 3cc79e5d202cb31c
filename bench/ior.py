"""IOR and mdtest with one MPI rank per mount, in the easy and hard patterns of IO500. Each rank checks another's data.

Needs `ior`, `mdtest` and MPICH's `mpirun` in PATH.
"""
import re
import tempfile
from pathlib import Path

from on_playground import lib

PROGRAMS = ["ior", "mdtest", "mpirun"]
HARD_RECORD, HARD_FILE = 47008, 3901


def run_ranks(mounts: list[str], command: str) -> str:
    """Each rank sees its own mount at the same path, as on separate machines."""
    with tempfile.TemporaryDirectory() as path:
        script = f'mount --bind "$0" "$1" && exec {command} "$1/job"'
        ranks = [arg for mount in mounts for arg in (":", "-n", "1", "unshare", "-m", "sh", "-c", script, mount, path)]
        done = lib.must(["mpirun", *ranks[1:]], 1800)
    if re.search("Incorrect data|ERROR", done.out + done.err):
        raise lib.Failure(f"{command}: {done.out}{done.err}")
    return str(done.out)


def rows(mounts: list[str], mebibytes: int, files: int) -> dict[str, float]:
    """`mebibytes` and `files` are the work of each rank."""
    out: dict[str, float] = {}
    interleaved = f"-t {HARD_RECORD} -b {HARD_RECORD} -s {(mebibytes << 20) // HARD_RECORD} -E"
    Path(mounts[0], "job").touch()  # on MooseFS, concurrent opens with O_CREAT can fail with EEXIST
    for kind, pattern in (("easy", f"-F -t 1m -b {mebibytes}m"), ("hard", interleaved)):
        # IOR's other kinds of data can be deduplicated or compressed.
        text = run_ranks(mounts, f"ior -l random -G {len(out) + 1}00 -w -e -r -R -C {pattern} -o")
        for phase, rate in re.findall(r"(?m)^(write|read) +([\d.]+)", text):
            out[f"IOR {kind} {phase}, MiB/s"] = float(rate)
    for kind, pattern in (("easy", "-u -L"), ("hard", f"-w {HARD_FILE} -e {HARD_FILE} -X")):
        text = run_ranks(mounts, f"mdtest -F -N 1 -n {files} {pattern} -d")
        for phase, rate in re.findall(r"File (creation|stat|read|removal) +([\d.]+)", text):
            out[f"mdtest {kind} {phase}, files/s"] = float(rate)
    return out
