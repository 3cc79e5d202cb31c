"""The record of ./check: one line of JSON for each part that has run."""
import contextlib
import dataclasses
import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

MODIFIED = "-modified"  # follows a commit if something else was tested


@dataclass(frozen=True)
class Result:
    part: str
    commit: str
    verdict: str
    seconds: int
    ended: str
    allowed_skips: list[str]

    def applies_to(self, commit: str, allowed_skips: list[str]) -> bool:
        """Whether it tested the same sources, and as strictly."""
        return self.commit == commit and not commit.endswith(MODIFIED) and set(self.allowed_skips) <= set(allowed_skips)


def current_commit(root: Path) -> str:
    """Untracked files count as modifications, because the build finds its sources by pattern."""
    def git(*words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["git", "--no-optional-locks", *words], cwd=root, capture_output=True, text=True)

    try:
        head, status = git("rev-parse", "--short=12", "HEAD"), git("status", "--porcelain", "--untracked-files=normal")
    except FileNotFoundError:  # the part `setup` installs git
        return "unknown" + MODIFIED
    if head.returncode != 0:
        return "unknown" + MODIFIED
    return head.stdout.strip() + (MODIFIED if status.stdout or status.returncode != 0 else "")


def append_result(path: Path, result: Result) -> None:
    with open(path, "a") as file:
        file.write(json.dumps(dataclasses.asdict(result)) + "\n")


def latest_results(path: Path) -> dict[str, Result]:
    results = {}
    for line in path.read_text(errors="replace").splitlines() if path.exists() else []:
        with contextlib.suppress(ValueError, TypeError):  # torn by a crash, or written by another version
            result = Result(**json.loads(line))
            results[result.part] = result
    return results
