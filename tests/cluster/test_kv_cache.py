"""Cache volumes and the KV cache API: ten times the capacity, killed writers and nodes, deadlines, a full cluster."""
import concurrent.futures
import ctypes
import errno
import json
import os
import pathlib
import pickle
import signal
import sys
import time
from collections.abc import Callable
from typing import Any

from lib import ROOT, Failure, Playground, check, check_timing, noise, wait_for
from test_libraries import library_directory
from test_tier_policy import volume

sys.path.insert(0, os.path.join(ROOT, "python"))
from claudefs import Client, KVCache, _native  # noqa: E402

SCENARIO = {"area": "client", "limit": 600, "gate": ["policies", "api", "ten_times"]}
BLOCK = 2**20


def connect(pg: Playground, name: str, **options: int) -> KVCache:
    os.environ["CLAUDEFS_LIBRARY"] = os.path.join(library_directory(), "libclaudefs.so.1")
    return KVCache(Client(name, cluster=pg.cluster_file, **options), "model", timeout=60)


def put(cache: KVCache, keys: list[str]) -> None:
    check(all(cache.put(keys, [noise(key, BLOCK) for key in keys])), "a put has timed out")


def hits(cache: KVCache, keys: list[str]) -> int:
    buffers = [bytearray(BLOCK) for _ in keys]
    sizes = cache.get(keys, buffers)
    for i, key in enumerate(keys):
        check(buffers[i] == (bytes(BLOCK) if sizes[i] is None else noise(key, BLOCK)), f"{key} has wrong bytes")
    return sizes.count(BLOCK)


def fails(number: int, work: Callable[[], object]) -> None:
    try:
        work()
    except OSError as error:
        check(error.errno == number, f"expected {errno.errorcode[number]}: {error}")
    else:
        raise Failure(f"expected {errno.errorcode[number]}")


def policies(pg: Playground) -> None:
    volume(pg, "create", "short", "cache=1GiB", "ttl=90m")
    volume(pg, "set", "short", "cache=2GiB")
    for command, reason in [("set default cache=1GiB", "not a cache volume"), ("create x ttl=1h", "cache=SIZE"),
                            ("set short trash=on", "trash=off"), ("set short tier=cache", "tier=off"),
                            ("create x cache=1GiB dedupe=cluster", "dedupe=off"), ("create x cache=9", "1MiB")]:
        check(reason in volume(pg, *command.split(), code=1), f"`volume {command}` does not say why it fails")
    shown = next(each for each in json.loads(volume(pg, "list", "--json")) if each["name"] == "short")
    expected = {"cache": "2GiB", "ttl": "90m", **dict.fromkeys(["trash", "dedupe", "compression", "tier"], "off")}
    check(expected.items() <= shown.items(), f"list shows {shown}")


def api(pg: Playground) -> None:
    volume(pg, "create", "api", "cache=64MiB")
    fails(errno.EINVAL, lambda: connect(pg, "default"))
    writer = connect(pg, "api")
    reader = pickle.loads(pickle.dumps(writer))
    keys: list[Any] = ["..", "a/b", "a%2Fb", bytes(85), "x" * 255]
    values = [noise("api", 16 * BLOCK), b"", b"1", noise("odd", BLOCK + 1), b"long"]
    check(all(writer.put(keys, values)), "a put has timed out")
    buffers = [bytearray(len(value)) for value in values]
    check(reader.get(keys, buffers) == [len(value) for value in values] and buffers == values, "other values come back")
    check([reader.longest_prefix(each) for each in ([], keys, [*keys[:2], "no", *keys])] == [0, 5, 2], "wrong prefix")
    fails(errno.ERANGE, lambda: reader.get([".."], [bytearray(9)]))
    fails(errno.ENAMETOOLONG, lambda: writer.put(["x" * 256], [b""]))
    fails(errno.EINVAL, lambda: reader.lookup([""]))
    fails(errno.EROFS, lambda: connect(pg, "api", read_only=1).put(["a"], [b""]))
    put(writer, ["gone"])
    check(reader.longest_prefix(["gone"]) == 1, "a value is missing")
    with pg.fresh_mount(volume="api") as mount:
        check(pathlib.Path(mount, "model/gone").read_bytes() == noise("gone", BLOCK), "the mount shows other bytes")
        os.unlink(mount + "/model/gone")
        pathlib.Path(mount, "model/file").write_bytes(noise("file", BLOCK))
        check(hits(reader, ["gone"]) == 0 and hits(reader, ["file"]) == 1, "the cache does not follow the mount")
    put(writer, ["gone"])
    check(hits(reader, ["gone"]) == 1, "a lost key cannot be stored again")


def ten_times(pg: Playground, fit: int) -> None:
    volume(pg, "create", "ten", f"cache={fit}MiB")
    connect(pg, "ten")
    rounds = [[f"{number}-{i}" for i in range(fit)] for number in range(10)]
    for keys in rounds:
        if (writer := os.fork()) == 0:
            try:
                put(cache := connect(pg, "ten"), keys)
                os.kill(os.getpid(), signal.SIGKILL)
            finally:
                os._exit(1)
        check(os.waitpid(writer, 0)[1] == signal.SIGKILL, "a writer has failed")
    cache = connect(pg, "ten")
    wait_for(lambda: cache._client.stat("model").st_size <= fit, 60, "eviction down to the capacity")
    check([hits(cache, keys) for keys in rounds] == [0] * 9 + [fit], "not exactly the newest values are left")
    cache.lookup([rounds[0][0], *rounds[9]])
    number = next(each["id"] for each in json.loads(volume(pg, "list", "--json")) if each["name"] == "ten")

    def metric(name: str) -> float:
        return sum(pg.node_metrics(node).get(f'claudefs_kv_{name}{{volume_id="{number}"}}', 0) for node in (1, 2, 3))

    wait_for(lambda: (metric("files"), metric("used_bytes")) == (fit, fit * BLOCK), 30, "the usage in the metrics")
    # A retry counts again, and a leader change may hide an eviction.
    counts = dict(get_hits=fit, get_misses=9 * fit, lookup_hits=fit, lookup_misses=1, evictions=5 * fit)
    for name, least in counts.items():
        check(least <= metric(name + "_total") <= 3 * least, f"{name} is {metric(name + '_total')}")


def killed_nodes(pg: Playground) -> str:
    volume(pg, "create", "kill", "cache=64MiB")
    cache, keys = connect(pg, "kill"), [str(i) for i in range(8)]
    put(cache, keys)
    cache.timeout, longest = 2, 0.0
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for node, expected in ((1, len(keys)), (2, 0)):
            killing, end = pool.submit(pg.kill, node), time.monotonic() + 60
            while True:
                killed, began = killing.done(), time.monotonic()
                count = hits(cache, keys)
                longest = max(longest, time.monotonic() - began)
                if killed and count == expected:
                    break
                check(began < end, f"{count} hits without node {node}")
    check_timing(longest < 10, f"a get with a deadline of 2 s took {longest:.1f} s")
    check(cache.put(["late"], [b"x"]) == [False], "a put succeeds without a quorum")
    pg.start(1)
    pg.start(2)
    wait_for(lambda: hits(cache, keys) == len(keys), 90, "hits after the restart")
    return f"longest get {longest:.2f} s"


def release_and_full(work: str) -> None:
    """What the NIXL plugin relies on, for machines without NIXL."""
    pg = Playground(work, "small", nodes=1, size="256MiB", mount=False).up()
    pg.wait_level()
    volume(pg, "create", "kv", "cache=1TiB")
    cache = connect(pg, "kv")
    put(cache, ["a"])
    library, batch = ctypes.CDLL(os.environ["CLAUDEFS_LIBRARY"]), ctypes.c_void_p()
    buffer, get = ctypes.create_string_buffer(BLOCK), 2
    entry = _native.KvEntry(b"a", 1, ctypes.addressof(buffer), BLOCK)
    assert cache._handle
    os.kill(pg.node_pid(1), signal.SIGSTOP)
    library.claudefs_kv_start(cache._handle.pointer, get, ctypes.byref(entry), 1, -1, ctypes.byref(batch))
    check(library.claudefs_kv_wait(batch, 100) == -errno.EINPROGRESS, "a get ends without a server")
    library.claudefs_kv_release(batch)
    os.kill(pg.node_pid(1), signal.SIGCONT)
    cache._client.close()  # waits for the get
    check(buffer.raw == bytes(BLOCK), "a released get has written its buffer")
    fails(errno.ENOSPC, lambda: [cache.put([str(i)], [bytes(8 * BLOCK)]) for i in range(64)])
    volume(pg, "set", "kv", "cache=16MiB")
    wait_for(lambda: cache._client.stat("model").st_size <= 2, 60, "eviction on a full cluster")
    wait_for(lambda: 0 < pg.status()["space"]["stored"] <= 17 * BLOCK, 120, "the space of evicted values", 2)
    wait_for(lambda: pg.status()["space"]["raw_used"] < 96 * BLOCK, 60, "free space on the node", 2)
    put(cache, ["b"])


def run(context: Any) -> None:
    pg = Playground(context.work, mount=False, trash_hours=24).up()
    pg.wait_level()
    steps: list[tuple[Any, ...]] = [(policies, pg), (api, pg), (ten_times, pg, context.pick(8, 32, 128)),
                                    (killed_nodes, pg), (release_and_full, context.work)]
    for step, *arguments in steps:
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, *arguments, limit=240)
    pg.fsck()
