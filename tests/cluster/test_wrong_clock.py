"""One of three nodes has its clock two days ahead: nothing expires or is dated by it, and status names it."""
import os
import shutil
import time

from lib import Playground, Skip, check, claudefs, clean_environment, must, wait_for

SCENARIO = {"area": "nodes", "limit": 60, "gate": False}

AHEAD = 2 * 86400
SHIFTED_CLOCK = """
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now) {
  const int result = syscall(SYS_clock_gettime, clock, now);
  if (clock == CLOCK_REALTIME) now->tv_sec += %d;
  return result;
}
"""


def start_with_wrong_clock(pg, node):
    source, library = os.path.join(pg.work, "clock.c"), os.path.join(pg.work, "clock.so")
    with open(source, "w") as f:
        f.write(SHIFTED_CLOCK % AHEAD)
    must(["cc", "-shared", "-fPIC", "-o", library, source], 30)
    must([claudefs(), "playground", "start", "--dir", pg.directory, str(node)], 60,
         env=dict(clean_environment(pg.work), LD_PRELOAD=library))


def run(context):
    if not shutil.which("cc"):
        raise Skip("no C compiler, which makes the wrong clock")
    pg = Playground(context.work, trash_hours=24).up()
    for n in range(50):
        with open(os.path.join(pg.mount, "old%d" % n), "w") as f:
            f.write("kept for a day")
        os.unlink(os.path.join(pg.mount, "old%d" % n))
    pg.kill(2)
    start_with_wrong_clock(pg, 2)

    def alert():
        return next((text for text in pg.status()["alerts"] if "clock" in text), None)

    text = wait_for(alert, 10, "an alert about the clock", 0.5)
    check("node 2's clock" in text, "the alert names another node: %s" % text)
    wait_for(lambda: pg.status()["nodes"][1]["shards_led"] > 0, 10, "node 2 to lead", 0.5)
    for n in range(64):  # new directories go to shards of all nodes
        path = os.path.join(pg.mount, "new%d" % n)
        os.mkdir(path)
        late = os.stat(path).st_mtime - time.time()
        check(abs(late) < 60, "%s is dated %d s ahead" % (path, late))
    time.sleep(3)  # leaders look for what is due every second
    counts = pg.status()["counts"]
    check(counts["trashed"] == 50, "%d of 50 files are left in the trash" % counts["trashed"])
    return text
