"""Damage at rest: what lies in files changes beneath running servers; scrubbing finds and mends all of it before it is read."""
import itertools
import json
import os
import random
import time
from pathlib import Path

from lib import Playground, check, claudefs, clean_environment, must, wait_for
from strips import allocated_bytes, strip_bytes, strips

SCENARIO = {"area": "disks", "limit": 240, "gate": True}

PIECE = 1 << 20
BLOCK = 4096


def content(number):
    return random.Random(number).randbytes(PIECE)


def piece(base, number):
    return os.path.join(base, "piece-%d" % number)


def write_files(base, count):
    os.mkdir(base)
    for number in range(count):
        with open(piece(base, number), "wb") as f:
            f.write(content(number))
            f.flush()
            os.fsync(f.fileno())


def check_files(base, count):
    for number in range(count):
        with open(piece(base, number), "rb") as f:
            check(f.read() == content(number), "piece %d reads otherwise than it was written" % number)


# --- ways for a strip to go wrong; its parts as docs/formats/shard.md has them ---

HEADER = 64


def change(path, draw, begin, end):
    """Every byte from `begin` to `end` becomes another."""
    with open(path, "r+b") as f:
        f.seek(begin)
        old = f.read(end - begin)
        f.seek(begin)
        f.write(bytes(b ^ (1 + draw.randrange(255)) for b in old))


def change_byte(strip, draw, begin, end):
    at = strip.offset + draw.randrange(begin, end)
    change(strip.path, draw, at, at + 1)


def change_block(strip, draw, _):
    at = strip.offset + draw.randrange(0, strip.size, BLOCK)
    change(strip.path, draw, at, at + BLOCK)


def take_bytes_of_another(strip, draw, others):
    strip.write(0, draw.choice([other for other in others if other != strip]).read()[:strip.size])


def cut(strip, draw, _):
    at = draw.randrange(strip.size // 2)
    strip.write(at, bytes(strip.size - at))


DAMAGES = [
    ("a block", change_block),
    ("a byte of the header", lambda strip, draw, _: change_byte(strip, draw, 0, HEADER)),
    ("a byte of the table", lambda strip, draw, _: change_byte(strip, draw, HEADER, strip.table_end)),
    ("a byte of the padding", lambda strip, draw, _: change_byte(strip, draw, strip.table_end, BLOCK)),
    ("a byte of the content", lambda strip, draw, _: change_byte(strip, draw, BLOCK, strip.size)),
    ("zeros at the end", cut),
    ("only zeros", lambda strip, draw, _: strip.write(0, bytes(strip.size))),
    ("another's bytes", take_bytes_of_another),
]
# test_lost_strips.py does these to arena files.
FILE_DAMAGES = [
    ("cut", lambda strip, draw, _: os.truncate(strip.path, draw.randrange(strip.size))),
    ("too long", lambda strip, draw, _: os.truncate(strip.path, strip.size + draw.randrange(1, BLOCK))),
    ("empty", lambda strip, draw, _: os.truncate(strip.path, 0)),
    ("gone", lambda strip, draw, _: os.unlink(strip.path)),
]


def add_strip_files(pg, node, count):
    """Moves the last strips of a node's arena into strip files, as an earlier release would have stored them."""
    pg.kill(node)
    for strip in [strip for strip in strips(pg.data(node)) if strip.entry][-count:]:
        segment, generation, index = strip.name
        path = Path(pg.data(node), "shards", "shards", "%02x" % (segment & 0xff))
        path.mkdir(exist_ok=True)
        (path / ("%016x.%08x.%02x.%08x" % (segment, generation, index, strip.length))).write_bytes(strip.read())
        strip.write(strip.entry - strip.offset, bytes(32))
    pg.start(node)
    pg.wait_whole()


def damage_journal(pg, write, draw):
    """Every block that `write` adds to one node's journal is changed at once. Gives the node and how many."""
    def blocks(node):
        out = {}
        for name in sorted(os.listdir(os.path.join(pg.data(node), "journal"))):
            path = os.path.join(pg.data(node), "journal", name)
            if not name.endswith(".log"):
                continue
            with open(path, "rb") as f:
                content = f.read()
            for at in range(0, len(content), BLOCK):
                out[path, at] = hash(content[at:at + BLOCK])
        return out

    nodes = range(1, pg.nodes + 1)
    before = {node: blocks(node) for node in nodes}
    write()
    nothing = hash(bytes(BLOCK))
    added = {node: [where for where, now in blocks(node).items() if now not in (nothing, before[node].get(where))]
             for node in nodes}
    node = max(nodes, key=lambda n: len(added[n]))
    for path, at in added[node]:
        change(path, draw, at, at + BLOCK)
    return node, len(added[node])


def scrub(pg):
    done = must([claudefs(), "scrub", "--cluster", pg.cluster_file, "--json"], 90, env=clean_environment(pg.work))
    told = json.loads(done.out)
    check(all(not node["trouble"] for node in told["nodes"]) and told["unrepaired"] == 0, "scrub says %s" % told)
    return told, done.seconds


def run(context):
    count = context.pick(24, 100, 400)
    rounds = context.pick(1, 3, 6)
    pg = Playground(context.work, size="1GiB" if context.size == "quick" else "4GiB").up()
    base = os.path.join(pg.mount, "scrub")
    pg.wait_level()
    write_files(base, count)
    pg.wait_whole()
    clean, _ = scrub(pg)
    check(clean["found"] == 0 and clean["read"] > count * PIECE, "scrubbing a sound cluster: %s" % clean)
    draw = random.Random(1)
    damaged, slowest = 0, 0.0
    for number in range(rounds):
        node = 1 + number % pg.nodes
        add_strip_files(pg, node, len(DAMAGES + FILE_DAMAGES))
        held = strips(pg.data(node))
        in_arenas, in_files = [each for each in held if each.entry], [each for each in held if not each.entry]
        check(len(in_arenas) >= len(DAMAGES), "node %d holds only %d shards" % (node, len(held)))
        plan = [*zip(in_arenas, itertools.cycle(DAMAGES)), *zip(in_files, itertools.cycle(DAMAGES + FILE_DAMAGES))]
        for strip, (_, damage) in plan:
            damage(strip, draw, in_arenas)
        damaged += len(held)
        told, seconds = scrub(pg)
        slowest = max(slowest, seconds)
        found = {n["id"]: n["found"] for n in told["nodes"] if n["found"]}
        check(found == {node: len(held)}, "%d shards of node %d were damaged; found by node: %s" % (len(held), node, found))
        wait_for(lambda: not {strip.name for strip in held} & {strip.name for strip in strips(pg.data(node))}, 30,
                 "the removal of the damaged strips")
        wait_for(lambda: allocated_bytes(pg.data(node)) < 1.05 * strip_bytes(pg.data(node)) + (5 << 20), 30,
                 "the return of their space")
        pg.wait_whole()
    again, _ = scrub(pg)
    check(again["found"] == 0, "a second pass finds %s" % again)
    status = pg.status()["scrub"]
    check(status["found"] == status["repaired"] == damaged and status["last_complete"] > time.time() - 600, "status says %s" % status)
    journal = journal_drill(context, pg, draw)  # mounts anew
    check_files(base, count)
    pg.fsck()
    return "%d damaged shards (%d kinds) found and mended, a pass with its repairs at most %.1f s; %s; all reads back" % (
        damaged, len(DAMAGES + FILE_DAMAGES), slowest, journal)


def journal_drill(context, pg, draw):
    """What was just written lies in two journals: all of it in one of them goes wrong at once, under a running node."""
    names = [os.path.join(pg.mount, "little-%d" % n) for n in range(context.pick(20, 60, 200))]

    def text(name):
        return random.Random(name).randbytes(20_000)

    def write():
        for name in names:
            with open(name, "wb") as f:
                f.write(text(name))
                f.flush()
                os.fsync(f.fileno())

    node, blocks = damage_journal(pg, write, draw)
    check(blocks > 0, "nothing came to any journal")
    told, _ = scrub(pg)
    check(all(n["id"] == node or n["found"] == 0 for n in told["nodes"]), "only node %d was damaged: %s" % (node, told))
    if context.size != "quick":
        pg.kill(node)
        pg.start(node)
    pg.wait_whole()
    pg.remount()
    for name in names:
        with open(name, "rb") as f:
            check(f.read() == text(name), "%s reads otherwise than it was written" % name)
    return "%d blocks of a journal, %d open segments found damaged" % (blocks, told["found"])
