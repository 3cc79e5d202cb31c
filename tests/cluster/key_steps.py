"""What the scenarios of encryption at rest share."""
import json
import os
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from lib import Done, Playground, call, check, claudefs, clean_environment, noise

PASSPHRASE = "correct horse battery"
SIZES = (200, 30_000, 900_000)  # inline, through the journals, and straight into a segment


def attempt(pg: Playground, *arguments: str, file: str = "", **variables: str) -> Done:
    return call([claudefs(), *arguments, "--cluster", file or pg.cluster_file], 400,
                env=clean_environment(pg.work) | variables)


def admin(pg: Playground, *arguments: str, **more: str) -> str:
    done = attempt(pg, *arguments, **more)
    check(done.code == 0, f"claudefs {' '.join(arguments)}: exit {done.code}\n{done.out}{done.err}")
    return done.out


def keys(pg: Playground, *arguments: str, **more: str) -> dict[str, Any]:
    return json.loads(admin(pg, "keys", *arguments, "--json", **more))


def of_nodes(status: dict[str, Any], field: str) -> set[Any]:
    return {node.get(field) for node in status["nodes"]}


def sample(label: str) -> dict[str, bytes]:
    """Names and contents are random, so that compression cannot hide them from a search."""
    files = {noise((label, size), 12).hex(): noise((size, label), size) for size in SIZES}
    return files | {noise(label, 12).hex(): b"".join(noise((label, n), 500) * 4 for n in range(300))}


def write_sample(mount: str, label: str) -> None:
    for name, content in sample(label).items():
        with open(Path(mount, name), "wb", buffering=0) as file:
            file.write(content)
            os.setxattr(file.fileno(), "user." + name[::-1], content[-24:])
            os.fsync(file.fileno())


def check_samples(mount: str, *labels: str) -> None:
    for label in labels:
        for name, content in sample(label).items():
            with open(Path(mount, name), "rb") as file:
                for at in (len(content) // 2, len(content) // 2 - 90):
                    check(os.pread(file.fileno(), 50, at) == content[at:at + 50], f"a part of sample {label} is wrong")
                check(file.read() == content, f"sample {label} has changed")


def leaks(directories: Iterable[str], *labels: str) -> list[str]:
    """Returns the files that have a name, an attribute or content of a sample."""
    needles = [needle for label in labels for name, content in sample(label).items()
               for needle in (name.encode(), name[::-1].encode(), content[100:124], content[-24:])]
    found = []
    for path in (Path(at, name) for top in directories for at, _, names in os.walk(top) for name in names):
        try:
            stored = path.read_bytes().rstrip(b"\0")
        except FileNotFoundError:
            continue
        if any(needle in stored for needle in needles):
            found.append(str(path))
    return found


def data_directories(pg: Playground) -> list[str]:
    return [pg.data(node) for node in range(1, pg.nodes + 1)]
