"""The index answers as find and du do, for each user, through changes and failures; SQL reaches nothing else."""
import contextlib
import csv
import ctypes
import io
import itertools
import json
import os
import random
import shutil
import subprocess
from pathlib import Path
from typing import Any

from gateway import repeating
from lib import IS_ROOT, ROOT, Done, Playground, call, check, claudefs, clean_environment, must, note, wait_for

SCENARIO = {"area": "admin", "limit": 900, "gate": ["answers", "arguments", "changes", "permissions", "confinement"]}
ODD_NAMES = ["caf\udce9", "caf\\xe9", "=1+1", "<b>'\",\n.txt", "日本語"]


class Lab:
    def __init__(self, work: str) -> None:
        self.pg = Playground(work, size="1GiB").up()
        self.pg.wait_level()
        self.top = Path(self.pg.mount)
        self.env = clean_environment(work)

    def run(self, *words: object, uid: int | None = None, where: Path | None = None) -> Done:
        def become() -> None:
            if uid is not None:
                os.setgroups([])
                os.setgid(uid)
                os.setuid(uid)

        # Another user may not be able to reach the build directory.
        program = Path(self.pg.work, "claudefs") if uid else claudefs()
        return call([program, *words], 180, cwd=where or self.top, env=self.env, preexec=become)

    def rows(self, *words: object, **more: Any) -> list[dict[str, Any]]:
        done = self.run(*words, "--json", **more)
        check(done.code == 0, f"{words}: {done.err}")
        return list(json.loads(done.out)["rows"])

    def admin(self, *words: str) -> str:
        return str(must([claudefs(), *words, "--cluster", self.pg.cluster_file], env=self.env).out)

    def sync(self) -> None:
        must(["sync", self.top])

    def indexes(self) -> dict[int, Path]:
        return {node: path for node in (1, 2, 3) for path in Path(self.pg.data(node)).glob("index/volume-1/current")}

    def compare(self) -> None:
        self.sync()
        walked = []
        for path in self.top.rglob("*"):
            about = path.lstat()
            content = (0, 0) if path.is_dir() else (about.st_size, about.st_mtime_ns // 1000)
            walked.append((b"/" + bytes(path.relative_to(self.top)), about.st_ino, about.st_mode & 0o7777, *content))
        rows = self.rows("query", "--fresh", "SELECT hex(path_bytes) AS hex, epoch_us(mtime) AS us, * FROM files")
        indexed = [(bytes.fromhex(row["hex"]), row["inode"], row["mode"],
                    *((0, 0) if row["type"] == "directory" else (row["size"], row["us"]))) for row in rows]
        check(sorted(indexed) == sorted(walked), f"the index differs: {sorted(set(indexed) ^ set(walked))[:10]}")


def answers(lab: Lab) -> None:
    for number, directory in enumerate(["a/b/c", "a/d", "a0", "e\udcff"], 1):
        Path(lab.top, directory).mkdir(parents=True)
        for name in ["model.ckpt", *ODD_NAMES]:
            Path(lab.top, directory, name).write_bytes(b"x" * 700 * number)
    os.link(lab.top / "a/d/model.ckpt", lab.top / "a/b/link")
    os.symlink("nowhere", lab.top / "a/symlink")
    os.truncate(lab.top / "a/b/c/model.ckpt", 1 << 30)
    os.utime(lab.top / "a0/model.ckpt", (1e9, 1e9))
    lab.compare()
    check('"index": "on"' in lab.admin("volume", "list", "--json"), "the policy is not shown")
    for ours, theirs in (([], []), (["--name", "*.ckpt", "--min-size", "1M"], ["-name", "*.ckpt", "-size", "+1M"])):
        found, expected = (sorted(subprocess.check_output(argv, timeout=60).split(b"\0")) for argv in (
            [claudefs(), "find", f"{lab.top}/a", "--print0", *ours],
            ["find", f"{lab.top}/a", "-mindepth", "1", *theirs, "-print0"]))
        check(found == expected, f"find {ours}: {found} instead of {expected}")
    used = lab.rows("du", "a")
    check(len(used) == 3 and used[0]["allocated"] == int(must(["du", "-sB1", lab.top / "a"]).out.split()[0]), f"{used}")
    check([row["path"] for row in lab.rows("report", "stale")] == [f"{lab.top}/a0"], "wrong stale data")
    check("Growth" in lab.run("report").out, "the report is incomplete")
    text = lab.run("query", "--csv", "SELECT name FROM files WHERE directory = '/a0'").out
    check({"'=1+1", ODD_NAMES[3]} < {row[0] for row in csv.reader(io.StringIO(text))}, f"unsafe CSV: {text}")


def arguments(lab: Lab) -> None:
    latin, backslash, formula, markup, japanese = ODD_NAMES
    for pattern, names in {"???": [japanese], "[日月]*": [japanese], "[^a-z<日]*": [formula], "<*.txt": [markup],
                           "=[[:digit:]]+[]1]": [formula], "[!c]*.c\\kpt": ["model.ckpt"], "[*": [],
                           "*\udce9": [latin, backslash]}.items():  # the index spells those two alike
        found = sorted(row["path"].rpartition("/")[2] for row in lab.rows("find", "a0", "--name", pattern))
        check(found == sorted(name.replace(latin, backslash) for name in names), f"{pattern!a} finds {found}")
    for words, error in ((["--name", ""], "empty"), (["--user", ""], "empty"), ([""], "empty"),
                         (["--name", "[[:word:]]"], "class"), (["a0/model.ckpt"], "is a file")):
        done = lab.run("find", *words)
        check(done.code != 0 and error in done.err, f"find {words}: {done.out}{done.err}")
    check(lab.rows("find", "--days", 4_000_000_000) == [], "a file is too old")
    table = lab.admin("du", "--volume", "default", "./a/../e\\xff")
    check(table.splitlines()[1].split()[:2] == ["/e\\xff", "6"], f"a path does not survive a round trip: {table}")


def changes(lab: Lab) -> None:
    Path(lab.top, "new").write_bytes(b"x" * 4096)
    lab.sync()
    growth = lab.rows("report", "growth", "--fresh")[0]
    if len(lab.rows("query", "SELECT DISTINCT day FROM history")) == 1:  # else midnight has passed
        check((growth["files"], growth["allocated"]) == (1, 4096), f"growth: {growth}")
    os.rename(lab.top / "a/b", lab.top / "a0/moved")
    os.rename(lab.top / "new", lab.top / "a0/=1+1")
    Path(lab.top, "a0/moved/link").write_text("both names change")
    Path(lab.top, "a0", ODD_NAMES[0]).unlink()
    at_cwd, exchange = -100, 2
    check(ctypes.CDLL(None).renameat2(at_cwd, bytes(lab.top / "a/symlink"), at_cwd, bytes(lab.top / "e\udcff"),
                                      exchange) == 0, "no exchange")
    Path(lab.top, "brief/lived").mkdir(parents=True)
    lab.sync()
    shutil.rmtree(lab.top / "brief")
    with open(lab.top / "a0/model.ckpt", "ab", buffering=0) as removed:
        os.unlink(removed.name)
        removed.write(b"more")
        os.fsync(removed.fileno())
        lab.compare()
    os.chmod(lab.top / "a0/=1+1", 0o600)  # an update without any name
    lab.compare()


def stale_data_is_read(lab: Lab) -> None:
    for directory in ("old/read", "old/unread"):
        Path(lab.top, directory).mkdir(parents=True)
        Path(lab.top, directory, "sample").write_text("content")
        os.utime(lab.top / directory / "sample", (1e9, 1e9))
    lab.sync()

    def stale() -> list[str]:
        return sorted(row["path"].rpartition("/")[2] for row in lab.rows("report", "stale", "old", "--fresh"))

    check(stale() == ["read", "unread"], "old files are not stale")
    with lab.pg.fresh_mount() as other:
        Path(other, "old/read/sample").read_text()
    wait_for(lambda: stale() == ["unread"], 30, "the read in the index", 1)
    lab.compare()


def permissions(lab: Lab) -> None:
    if not IS_ROOT:
        return
    shutil.copy(claudefs(), Path(lab.pg.work, "claudefs"))
    os.chmod(lab.pg.work, 0o755)
    for name, mode in {"closed": 0o700, "passage": 0o711, "granted": 0o700, "denied": 0o755}.items():
        Path(lab.top, name, "open").mkdir(parents=True)
        for directory in (name, f"{name}/open"):
            Path(lab.top, directory, "secret").touch()
        os.chmod(lab.top / name, mode)
    Path(lab.top, "passage/own/secret").mkdir(parents=True)
    os.chown(lab.top / "passage/own", 1234, 1234)
    must(["setfacl", "-m", "u:1234:rx", lab.top / "granted"])
    must(["setfacl", "-m", "u:1234:-", lab.top / "denied"])
    lab.sync()
    for words in (["query", "FROM files WHERE name = 'secret'", "--fresh"], ["find", "--name", "secret"]):
        seen = {row["path"].removeprefix(str(lab.top)) for row in lab.rows(*words, uid=1234)}
        check(seen == {"/passage/own/secret", "/granted/secret", "/granted/open/secret"}, f"the user sees {seen}")
    check(not lab.rows("query", "FROM history", uid=1234), "a user sees the history of others")
    (index,) = lab.indexes().values()
    raw = f"FROM '{index.resolve()}/directories.parquet'"
    check("Permission" in lab.run("query", raw, uid=1234).err, "a user reads the whole index")


def confinement(lab: Lab) -> None:
    outside = Path(lab.pg.work, "outside.csv")
    outside.write_text("untouched")
    for sql, error in ((f"FROM read_text('{outside}')", "Permission"), (f"FROM glob('{lab.pg.work}/*')", "Permission"),
                       (f"COPY files TO '{outside}'", "SELECT"), ("SET threads = 9", "SELECT"),
                       ("SELECT 1; SELECT 2", "SELECT"), ("SELECT 1') --", "Parser"),
                       ("SELECT sise FROM files", "size")):
        done = lab.run("query", sql)
        check(done.code == 1 and error in done.err, f"{sql}: {done.out}{done.err}")
    check(outside.read_text() == "untouched", "SQL wrote a file")


def enrolled(lab: Lab) -> None:
    file = Path(lab.pg.work, "client.toml")
    lab.admin("volume", "create", "other", "index=on")
    check("not encrypted, for 2 volumes" in lab.admin("keys", "status"), "`keys status` hides the plaintext indexes")
    token = lab.admin("client", "token", "--name", "guest", "--volume", "default").strip()
    must([claudefs(), "enroll", lab.pg.address(1), "--token", token, "--out", file], env=lab.env)
    seen = [row["path"] for row in lab.rows("find", "--volume", "default", "--cluster", file)]
    check(seen and "/closed/secret" not in seen, "the client's root is not squashed")
    check(lab.run("find", "--volume", "other", "--cluster", file).code == 1, "the client searches a foreign volume")
    check(lab.rows("find", "--volume", "other", "--cluster", lab.pg.cluster_file) == [], "an empty volume has files")


def large_results(lab: Lab) -> None:
    rows = lab.rows("query", "SELECT range AS n, repeat('x', 99) FROM range(30000) ORDER BY n DESC;")
    check([row["n"] for row in rows] == list(range(30000))[::-1], "pages lose rows or their order")
    check("1 MiB" in lab.run("query", "SELECT repeat('x', 2000000)").err, "a huge row is not refused")


def other_reader(lab: Lab) -> None:
    (index,) = lab.indexes().values()
    script = "import sys, pyarrow.parquet as p; print(p.ParquetFile(sys.argv[1]).read().to_pydict())"
    table = must([f"{ROOT}/build/conda/bin/python", "-c", script, index / "entries/bucket=0/data.parquet"]).out
    check("b'caf\\xe9'" in table and "model.ckpt" in table, "Arrow does not read the names")


def scan_during_moves(lab: Lab) -> None:
    places = [lab.top / f"place-{number}" for number in range(60)]
    trees = [place / f"tree-{number}" for number, place in enumerate(places)]
    for tree in trees:
        Path(tree, "leaf").mkdir(parents=True)

    def move(turn: int) -> None:
        tree = trees[turn % len(trees)]
        trees[turn % len(trees)] = tree.rename(random.choice(places) / tree.name)
        lab.sync()

    for _ in range(3):
        with repeating(move, 0):
            for value in ("off", "on"):
                lab.admin("volume", "set", "default", f"index={value}")
            lab.rows("du", "--fresh")
        lab.compare()


def stall_and_damage(lab: Lab) -> None:
    (index,) = lab.indexes().values()
    obstacle = index.parent / "next"  # keeps a new generation from being published

    def obstruct(_: int) -> None:
        with contextlib.suppress(OSError):
            Path(obstacle, "obstacle").mkdir(parents=True)

    with repeating(obstruct, 0.01):
        wait_for(obstacle.is_dir, 10, "the obstacle")
        Path(lab.top, "late").touch()
        wait_for(lambda: "index_stale" in lab.run("why", "--cluster", lab.pg.cluster_file).out, 90, "the alert", 3)
        wait_for(lambda: "s old" in lab.run("du").err, 90, "a warning about the age", 5)
    shutil.rmtree(obstacle, ignore_errors=True)
    wait_for(lambda: lab.rows("find", "--name", "late"), 200, "the index to resume by itself", 5)
    wait_for(lambda: "index" not in lab.run("why", "--cluster", lab.pg.cluster_file).out, 60, "the alert's end", 3)
    Path(index, "entries/bucket=0/data.parquet").write_text("damaged")
    Path(lab.top, "late").unlink()
    lab.compare()


def failover(lab: Lab) -> None:
    (home,) = lab.indexes()
    lab.pg.kill(home)
    Path(lab.top, "while-down").touch()
    wait_for(lambda: len(lab.indexes()) == 2, 120, "another node's index", 1)
    lab.compare()
    lab.pg.start(home)
    wait_for(lambda: list(lab.indexes()) == [home], 120, "the return of the index", 1)
    lab.compare()
    lab.admin("volume", "set", "default", "index=off", "changes=off")
    wait_for(lambda: not lab.indexes(), 60, "the removal of the index", 1)


def split_directory(lab: Lab) -> None:
    (lab.top / "large").mkdir()
    for number in range(17_000):
        os.mknod(lab.top / f"large/{number}")
    other, more = Path(lab.pg.mount_again("other", options="names=sync")), itertools.count()

    def is_split() -> bool:
        for _ in range(500):  # a split waits for many changes without a delegation
            os.mknod(other / f"large/more-{next(more)}")
        return any(lab.pg.node_metrics(node)["claudefs_directory_splits_total"] for node in (1, 2, 3))

    wait_for(is_split, 120, "the split")
    lab.compare()
    for value in ("off", "on"):
        lab.admin("volume", "set", "default", f"index={value}")
    lab.compare()


def run(context: Any) -> None:
    lab = Lab(context.work)
    answers(lab)
    for step in (arguments, changes, stale_data_is_read, permissions, confinement, enrolled, large_results,
                 other_reader, scan_during_moves, stall_and_damage, split_directory, failover):
        if not context.only or step.__name__ in context.only:
            note(step.__name__)
            step(lab)
    lab.pg.destroy()
