"""Two clusters 80 ms apart get a git repository and many files at both ends, with a cut link and a killed site."""
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import call, check, claudefs, must, wait_for
from site_tools import check_equal, conflicts, distant_sites, pair_status, write_files

SCENARIO = {"area": "sites", "limit": 1800, "gate": False}


def git(top, *arguments):
    return must(["git", "-C", top, "-c", "user.name=test", "-c", "user.email=test@example.org", *arguments], 300)


def work(pg, part, files):
    name = Path(pg.directory).name
    repository = Path(pg.mount, f"git-{name}")
    shutil.copytree(Path(__file__).parents[2] / part, repository / part)
    for command in (["init", "-q"], ["add", "."], ["commit", "-qm", part], ["gc", "-q"]):
        git(repository, *command)
    write_files(f"{pg.mount}/shared/{name}/{part}", files)
    must(["sync", pg.mount], 300)


def run(context):
    files = context.pick(500, 2_000, 25_000)
    with distant_sites(context.work) as (a, b, wan), ThreadPoolExecutor() as pool:
        list(pool.map(lambda pg: work(pg, "docs", files), (a, b)))
        wan.cut()
        wait_for(lambda: pair_status(a)["state"] == "disconnected", 60, "the cut")
        check("disconnected" in call([claudefs(), "status", "--cluster", a.cluster_file]).out, "no alert")
        list(pool.map(lambda pg: work(pg, "bench", files), (a, b)))
        before, wan.is_up = wan.bytes, True
        wait_for(lambda: wan.bytes > before + 500 * files, 600, "traffic", 0.05)
        b.kill_everything()
        Path(a.mount, "shared/a/docs").rename(f"{a.mount}/moved")
        b.up()
        check_equal(a, b, context.pick(900, 900, 5400))
        check(sum(1 for _ in Path(b.mount).glob("[ms]*/**/[0-9]*/[0-9]*")) == 4 * files, "files are missing")
        check(not conflicts(a), f"conflicts: {conflicts(a)}")
        check(b"playground" not in wan.seen, "the conduit sees plain text")
        for pg, other in ((a, "b"), (b, "a")):
            git(f"{pg.mount}/git-{other}", "fsck", "--full")
            pg.fsck()
        return f"{4 * files:,} files, {wan.bytes >> 20} MiB on the link"
