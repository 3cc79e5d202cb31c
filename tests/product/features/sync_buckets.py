"""`claudefs sync` between a bucket and directories, and between its prefixes (docs/migration.md, "Buckets").

The bucket is outside the model's volumes, and its model is {key: content}.
"""
import os
from datetime import datetime
from decimal import Decimal

from product.feature import Feature, assume
from product.features.sync import assume_other_time, location, looks_alike
from product.model.bucket import is_usable_key
from product.model.tree import DIRECTORY, FILE, STICKY, SYMLINK, W, ancestors, digest, join, parent
from product.model.users import ROOT
from product.model.volume import DIRECTORY_NAMES, is_removable
from product.violation import CONTENT, DELETION, require

feature = Feature(__name__, needs=("s3",))
feature.habit(2, "sync_buckets.upload", "files.rename", "sync_buckets.upload")
feature.habit(1, "sync_buckets.upload", "files.write", "sync_buckets.upload")
feature.habit(3, "sync_buckets.upload", "files.write", "sync_buckets.download")
PREFIXES = ("", "p/", "p/", "p/q/")
OPTIONS = ("--delete", "--delete", "--delete-before", "--quiet")


@feature.hook
def set_up(world):
    world.admin(world.sites[0], "s3 bucket add", "archive", "default/archive")
    world.state[feature.name] = {}


def sync(world, *arguments, umask="022"):
    s3 = world.state["s3"]["a"]
    key, shell = s3.keys["root"], ["sh", "-c", f'umask {umask}; exec "$@"', "sh"] * (umask != "022")
    world.must(*shell, "claudefs", "sync", "--endpoint", s3.gateway.url, *arguments,
               variables={"AWS_ACCESS_KEY_ID": key["access_key"], "AWS_SECRET_ACCESS_KEY": key["secret_key"]})


def objects_below(world, prefix):
    return {key.removeprefix(prefix): data for key, data in world.state[feature.name].items() if key.startswith(prefix)}


def object_times(world):
    """Whole seconds, in nanoseconds."""
    with world.recording(False):
        reply = world.state["s3"]["a"].must(ROOT, "GET", "archive")
    return {key: int(datetime.fromisoformat(text).timestamp()) * 10**9
            for key, text in zip(reply.texts("Key"), reply.texts("LastModified"), strict=True)}


def recorded_time(world, key):
    with world.recording(False):
        reply = world.state["s3"]["a"].must(ROOT, "HEAD", f"archive/{key}")
    return int(Decimal(reply.headers["x-amz-meta-mtime"]) * 10**9)


def lookalikes(world, files, prefix):
    return [key for key, data in files.items() if looks_alike(data, world.state[feature.name].get(prefix + key))]


def transfer(world, source, files, prefix, option, spared=None):
    s3, old = world.state["s3"]["a"], world.state[feature.name]
    kept = {key: data for key, data in old.items()
            if not (option.startswith("--delete") and key.startswith(prefix)) or spared and key.startswith(spared)}
    new = kept | {prefix + key: data for key, data in files.items()}
    assume(not {above for key in (*old, *new) for above in ancestors(key)} & {*old, *new})
    sync(world, option, source, f"s3://archive/{prefix}")
    world.state[feature.name] = new
    with world.recording(False):
        compare(s3, new)


def compare(s3, expected):
    listed = {key for key in s3.must(ROOT, "GET", "archive").texts("Key") if not key.endswith("/")}
    require(listed >= set(expected), DELETION, "a bucket lacks an object after `sync`", sorted(set(expected) - listed))
    require(listed <= set(expected), CONTENT, "`sync` leaves an object", sorted(listed - set(expected)))
    for key, data in expected.items():
        seen = s3.must(ROOT, "GET", f"archive/{key}").body
        require(seen == data, CONTENT, "an object differs after `sync`", f"{key}: {digest(seen)}, not {digest(data)}")


@feature.action(6)
def upload(world, pick):
    volume = world.pick_volume(pick)
    path = pick(["", "", "", *volume.root.paths(DIRECTORY)])
    top = volume.root.find(path)
    assume(top.paths(FILE) and not top.paths(SYMLINK))
    files, prefix = {key: top.find(key).data for key in top.paths(FILE)}, pick(PREFIXES)
    for key in lookalikes(world, files, prefix):
        assume_other_time(os.stat(volume.at(join(path, key))).st_mtime_ns, recorded_time(world, prefix + key))
    transfer(world, volume.at(path) + "/", files, prefix, pick(OPTIONS))


@feature.action(2)
def copy_prefix(world, pick):
    source, prefix = pick(PREFIXES), pick(PREFIXES)
    files = objects_below(world, source)
    assume(files and not prefix.startswith(source) and not any((prefix + key).startswith(source) for key in files))
    for key in lookalikes(world, files, prefix):
        times = object_times(world)
        if times[prefix + key] > times[source + key]:
            assume_other_time(times[source + key], recorded_time(world, prefix + key))
    transfer(world, f"s3://archive/{source}", files, prefix, pick(OPTIONS), spared=source)


def create(root, path, kind, umask):
    node = root.create(ROOT, path, kind)
    if not root.find(parent(path)).default_acl:
        node.mode &= ~int(umask, 8)
    return node


def receive(root, path, data, umask):
    """A download creates or replaces the file."""
    for above in ancestors(path):
        if not root.find(above):
            create(root, above, DIRECTORY, umask)
    old, directory, node = root.find(path), root.find(parent(path)), create(root, path, FILE, umask)
    node.write(data)
    if old and directory.mode & (STICKY | W) and old.uid not in (ROOT.uid, directory.uid):
        is_public = not old.acl and old.mode & 0o044 == 0o044
        node.mode, node.acl = old.mode & (0o755 if is_public else 0o700), None
    elif old:
        node.uid, node.gid, node.mode, node.acl = old.uid, old.gid, old.mode & 0o777, old.acl


@feature.action(6)
def download(world, pick):
    volume, prefix = world.pick_volume(pick), pick(PREFIXES)
    root = volume.root
    target = pick(["", "", "", *root.paths(DIRECTORY) * 2, *volume.free_paths(DIRECTORY_NAMES)[:2]])
    option, is_mounted = pick((*OPTIONS, "--verify", "--checksum")), pick((False, True))
    umask, objects, top = pick(("022", "022", "077")), objects_below(world, prefix), root.find(target)
    files = {join(target, key): data for key, data in objects.items()}
    olds = {path: root.find(path) for path in files if root.find(path)}
    assume(files and len(root.paths()) < 40 and all(is_usable_key(root, path) for path in files))
    assume(not any(old.protection or option == "--checksum" and root.links(old) > 1 for old in olds.values()))
    wanted = {*files, *(above for path in files for above in ancestors(path))}
    extra = {path: node for path, node in (top.walk(target) if top and option.startswith("--delete") else ())
             if path not in wanted}
    assume(all(is_removable(node) and ("directory", node.identity) not in volume.limits for node in extra.values()))
    size = sum(map(len, files.values()))
    assume(volume.has_room(size + 100_000))
    world.assume_affordable(size)
    listed = object_times(world)
    times = {join(target, key): listed[prefix + key] for key in objects}
    current = {path for path, old in olds.items() if len(old.data) == len(files[path]) and (
        old.data == files[path] if option == "--checksum" else os.stat(volume.at(path)).st_mtime_ns == times[path])}
    assume(option != "--verify" or all(olds[path].data == files[path] for path in current))
    sync(world, option, f"s3://archive/{prefix}", location(volume, target, is_mounted),
         "--cluster", volume.site.cluster_file, umask=umask)
    for path in reversed(extra):
        root.take(path)
    for path, data in files.items():
        if path not in current:
            receive(root, path, data, umask)
        root.find(path).mtime, seen = None, os.stat(volume.at(path)).st_mtime_ns
        require(seen == times[path], CONTENT, "a download has the wrong mtime", f"{path}: {seen}, not {times[path]}")
    volume.rewrite(target)
