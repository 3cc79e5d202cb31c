"""Checks a recorded history of file operations against the promises of docs/limits.md.

A file is an array of cells. Each write fills whole cells with a value that no other write has, so a read names the
writes that it has seen. A read must show a write that was the latest when it began, or one that overlaps it.
"""
import bisect
import collections
import dataclasses
import itertools

CELL = 500  # not a divisor of the page size
ZEROS = "0"
INVALIDATION_SECONDS = 0.5  # no recall waits for pages, so their invalidation may void a reply with the smaller size
CACHED_VIEWS = ("early", "load", "asynchronous", "copy_file_range", "sendfile", "splice")  # values of Op.how


def content_of(value, cells=1):
    return b"%10s" % value.encode() * (CELL // 10 * cells)


def cells_of(data):
    """The value of each cell, or its bytes in hex if a concurrent write has torn it."""
    out = []
    for at in range(0, len(data), CELL):
        cell = data[at:at + CELL]
        if cell == bytes(CELL):
            out.append(ZEROS)
        elif cell == cell[:10] * (CELL // 10) and cell.isascii():
            out.append(cell[:10].decode().strip())
        else:
            out.append("#" + cell.hex())
    return out


def consists_of(seen, values, has_store=False):
    """Whether each byte of the cell belongs to one of the values. A store to a mapping changes single bytes, so its mix
    with a concurrent write can look like a third value."""
    if seen[0] != "#" and (seen in values or seen == ZEROS or not has_store):
        return seen in values
    cell = bytes.fromhex(seen[1:]) if seen[0] == "#" else content_of(seen)
    choices = [bytes(CELL) if value == ZEROS else content_of(value) for value in values]
    return all(any(one[n] == byte for one in choices) for n, byte in enumerate(cell))


@dataclasses.dataclass
class Op:
    kind: str  # write, append, truncate, read, chmod, lock, create, claim, error; of a directory: see below
    file: str
    begin: float
    end: float
    client: str = ""
    process: int = 0
    how: str = ""
    at: int = 0  # the first cell; for a truncation, the new size
    count: int = 0
    value: str = ""
    cells: list = dataclasses.field(default_factory=list)  # that a read has returned

    @property
    def is_on_mount(self):
        return self.client.startswith("mount")

    def is_cached_view(self, caches_all):
        is_cached = self.how in CACHED_VIEWS or caches_all and self.how != "direct"
        return self.kind == "read" and self.is_on_mount and is_cached

    def overlaps(self, other):
        return other.begin < self.end and other.end > self.begin

    def __str__(self):
        text = self.value
        if self.kind == "read":
            runs = itertools.groupby(cell if cell[0] != "#" else "(torn)" for cell in self.cells)
            text = f"-> {len(self.cells)}: " + " ".join([f"{value}*{len(list(run))}" for value, run in runs][-10:])
        return (f"{self.begin:9.4f} to {self.end:9.4f}  {self.client}/{self.process}  {self.kind} {self.how} "
                f"{self.file} cells {self.at}+{self.count} {text}")


@dataclasses.dataclass
class Violation:
    promise: str
    ops: list
    is_exempt: bool = False

    def __str__(self):
        return "\n  ".join([self.promise, *map(str, sorted(self.ops, key=lambda op: op.begin))])


class FileHistory:
    def __init__(self, ops, caches_all):
        self.caches_all = caches_all
        self.is_log = any(op.kind == "append" for op in ops)
        self.writes = [op for op in ops if op.kind in ("write", "append")]
        self.truncations = [Op("truncate", ops[0].file, -2, -1, how="(creation)")]
        self.truncations += [op for op in ops if op.kind == "truncate"]
        self.attribute_changes = [op for op in ops if op.kind in ("truncate", "chmod")]
        self.by_cell = collections.defaultdict(list)
        for write in self.writes:
            for cell in range(write.at, write.at + write.count):
                self.by_cell[cell].append(write)

    def visible(self, read, cell):
        """The writes and truncations whose effect on this cell the read may show."""
        changes = self.by_cell[cell] + [op for op in self.truncations if op.at <= cell]
        latest = max(op.begin for op in changes if op.end < read.begin)
        return [op for op in changes if op.begin < read.end and op.end >= latest]

    def remote_cuts(self, read):
        """docs/limits.md: a cached view of a file that another mount has truncated, while it keeps changing."""
        if not read.is_cached_view(self.caches_all):
            return []
        cuts = [op for op in self.truncations if op.client not in ("", read.client) and op.begin < read.end]
        is_changing = any(map(read.overlaps, self.writes + self.truncations))
        return cuts if is_changing else [op for op in cuts if read.begin - op.end < INVALIDATION_SECONDS]

    def may_miss(self, read, extension):
        """docs/limits.md: during a local attribute change, a cached view may miss another mount's extension."""
        return (read.is_cached_view(self.caches_all) and extension.client != read.client
                and any(op.client == read.client and op.overlaps(read) for op in self.attribute_changes))

    def wrong_cell(self, read, cell, seen):
        visible = self.visible(read, cell)
        values = {ZEROS if op.kind == "truncate" else op.value for op in visible}
        if self.is_log:  # it has no holes
            values.discard(ZEROS)
        if consists_of(seen, values, any(op.how == "msync" for op in visible)):
            return
        shown = [op for op in self.by_cell[cell] if op.value == seen]
        old = {op.value for cut in self.remote_cuts(read) for op in self.by_cell[cell] if op.begin < cut.end}
        yield Violation(f"cell {cell} is {'zeros' if seen == ZEROS else 'stale or wrong'}", [read, *visible, *shown],
                        is_exempt=consists_of(seen, values | old))

    def too_short(self, read):
        end = read.at + len(read.cells)
        if len(read.cells) == read.count:
            return
        cuts = [op for op in self.truncations if op.at <= end and op.begin < read.end]
        last_cut = max(op.end for op in cuts)
        for op in reversed(self.writes + self.truncations):
            if op.at + op.count > end and last_cut < op.begin and op.end < read.begin:
                yield Violation("a read is short", [read, op], is_exempt=self.may_miss(read, op))

    def too_long(self, read):
        last = read.at + len(read.cells) - 1
        if not read.cells:
            return
        cut = max((op for op in self.truncations if op.at <= last and op.end < read.begin), key=lambda op: op.begin)
        if not any(op.at + op.count > last and op.end > cut.begin and op.begin < read.end
                   for op in self.writes + self.truncations):
            yield Violation("a read goes beyond the end", [read, cut],
                            is_exempt=any(op.at <= last and op.end > cut.begin for op in self.remote_cuts(read)))

    def check(self, read):
        """One of the read's violations. An exempt one never hides another."""
        cells = (self.wrong_cell(read, cell, seen) for cell, seen in enumerate(read.cells, read.at))
        found = itertools.chain(self.too_short(read), *cells, self.too_long(read))
        return min(found, key=lambda violation: violation.is_exempt, default=None)


def place_appends(ops):
    """Takes each append's position from the last read, which is of the whole file."""
    appends = [op for op in ops if op.kind == "append"]
    if not appends:
        return
    final = max((op for op in ops if op.kind == "read"), key=lambda op: op.begin)
    places = collections.defaultdict(list)
    for cell, value in enumerate(final.cells):
        places[value].append(cell)
    for op in appends:
        cells = places[op.value]
        if len(cells) != op.count or cells[-1] - cells[0] != op.count - 1:
            yield Violation(f"an append is lost, repeated or split: it is in cells {cells}", [op])
        op.at = cells[0] if cells else len(final.cells)
    appends.sort(key=lambda op: op.at)
    for earlier, later in itertools.pairwise(appends):
        if later.end < earlier.begin:
            yield Violation("an append lies before an earlier one", [earlier, later])


def shared_locks(ops):
    holders = []
    for op in sorted((op for op in ops if op.kind == "lock"), key=lambda op: op.begin):
        holders = [other for other in holders if other.end > op.begin]
        for other in holders:
            if op.at < other.at + other.count and other.at < op.at + op.count:
                yield Violation("a lock has two holders", [other, op])
        holders.append(op)


def wrong_names(ops):
    """Each name is made once and removed at most once. A `find` looks for one name, and a `list` for all."""
    made, removed = ({op.value: op for op in ops if op.kind == kind} for kind in ("make", "remove"))
    for look in (op for op in ops if op.kind in ("find", "list")):
        seen = set(look.cells)
        for name in made if look.kind == "list" else {look.value} & made.keys():
            make, remove = made[name], removed.get(name)
            if name not in seen and make.end < look.begin and (not remove or remove.begin > look.end):
                yield Violation(f"the name {name} is missing", [make, look])
            if name in seen and remove and remove.end < look.begin:
                yield Violation(f"the name {name} is still there", [remove, look])


def wrong_mtimes(ops):
    """Compares each `mtime`, whose `count` is in nanoseconds, with the one before on its mount."""
    changes = sorted((op for op in ops if op.kind in ("make", "remove")), key=lambda op: op.begin)
    begins = [op.begin for op in changes]
    stats = sorted((op for op in ops if op.kind == "mtime"), key=lambda op: (op.client, op.begin))
    for earlier, later in itertools.pairwise(stats):
        if earlier.client != later.client or earlier.end >= later.begin:
            continue
        between = changes[bisect.bisect(begins, earlier.end):bisect.bisect(begins, later.begin)]
        missed = [op for op in between if op.end < later.begin]
        if later.count < earlier.count:
            yield Violation("a directory's mtime runs backwards", [earlier, later])
        elif later.count == earlier.count and missed:
            yield Violation("a directory's mtime misses a change", [earlier, missed[0], later])


def violations(history, caches_all=False):
    """Also yields those that the manual lists as exceptions, with `is_exempt`. `caches_all`: page-cache=all."""
    by_file = collections.defaultdict(list)
    for op in history:
        by_file[op.file].append(op)
    for ops in by_file.values():
        yield from (Violation("a call has failed", [op]) for op in ops if op.kind == "error")
        claims = [op for op in ops if op.kind == "claim"]
        if claims and sum(op.value == "won" for op in claims) != 1:
            yield Violation("an exclusive create has not exactly one winner", claims)
        yield from shared_locks(ops)
        yield from wrong_names(ops)
        yield from wrong_mtimes(ops)
        misplaced = list(place_appends(ops))
        yield from misplaced
        if not misplaced:
            file = FileHistory(ops, caches_all)
            for read in ops:
                if read.kind == "read" and (found := file.check(read)):
                    yield found
