"""File calls on mounts, by the rules of POSIX. Every seed has them, in two volumes."""
from product.child import in_child
from product.feature import Feature, assume
from product.model.tree import DIRECTORY, FILE, SETGID, SYMLINK, R, W, X, is_within, parent, parts
from product.model.users import GUESTS, LAB, PEOPLE, ROOT, STAFF, pick_user
from product.model.volume import DIRECTORY_NAMES, FILE_NAMES, MAX_DEPTH, is_removable
from product.observe import OWN_XATTRS, read_file
from product.violation import CONTENT, require

feature = Feature(__name__, always=True)
FILE_MODES = ("600", "640", "644", "660", "666")
DIRECTORY_MODES = ("700", "711", "750", "750", "755", "770", "777", "777", "1777", "2770")
LONG_AGO = 1_500_000_000


@feature.hook
def set_up(world):
    for name in ("one", "two"):
        if "tenants" in world.features:
            world.admin(world.sites[0], "tenant create", f"owner-of-{name}")
        world.create_volume(name, *[f"tenant=owner-of-{name}"] * ("tenants" in world.features))


def place(world, pick):
    """Returns a volume, its tree, and a function that gives a path in one of its mounts."""
    volume = world.pick_volume(pick)
    mount = pick((0, 1)) % len(volume.mounts)
    return volume, volume.root, lambda path: volume.at(path, mount)


def may_store(root, user, path):
    return root.may_write(user, path) if root.find(path) else root.may_change_name(user, path)


def content_after_failure(world, volume, path):
    with world.fresh_mount(volume) as fresh:
        stored = in_child(read_file, f"{fresh}/{path}")
        for mount in volume.mounts:
            require(in_child(read_file, f"{mount}/{path}") == stored, CONTENT, "mounts differ after a failed write",
                    f"{mount}/{path} and {fresh}/{path}")
    return stored


def is_mixture(seen, new, old):
    """Whether each byte is the new or the old one. Pages that are wholly either are passed quickly."""
    pages = ([each[at:at + 4096] for each in (seen, new, old)] for at in range(0, len(seen), 4096))
    return all(page in sources or all(any(each[at:at + 1] == page[at:at + 1] for each in sources)
                                      for at in range(len(page))) for page, *sources in pages)


def store(world, volume, user, is_permitted, path, data, *argv):
    """Runs a program that gives a file this content. Without room, it may get only part of the way."""
    node = volume.root.find(path)
    if world.is_full:
        assume(len(world.sites) == 1)  # replication would wait for space too
        for each in world.volumes:
            each.doubt_trash()
    if not world.call(volume, user, is_permitted, *argv, needs_space=True):
        if not is_permitted or (seen := content_after_failure(world, volume, path)) is None:
            return
        require(is_mixture(seen, data, node.data if node else b""), CONTENT, "a failed write leaves other bytes",
                volume.at(path))
        data = seen
    (node or volume.root.create(user, path, FILE)).write(data)


@feature.action(5)
def mkdir(world, pick):
    volume, root, at = place(world, pick)
    path = pick(volume.free_paths(DIRECTORY_NAMES))
    user = pick_user(pick, lambda each: root.may_change_name(each, path))
    if world.call(volume, user, root.may_change_name(user, path), "mkdir", at(path)):
        root.create(user, path, DIRECTORY)


@feature.action(10, when_full=True)
def write(world, pick):
    volume, root, at = place(world, pick)
    path = pick(volume.free_paths(FILE_NAMES) + root.paths(FILE))
    user = pick_user(pick, lambda each: may_store(root, each, path))
    source, data = world.pick_data(pick)
    flags = ["nocreat" if root.find(path) else "excl"] + ["fsync"] * pick((False, True))
    store(world, volume, user, may_store(root, user, path), path, data,
          "dd", f"if={source}", f"of={at(path)}", "bs=1M", "conv=" + ",".join(flags))


@feature.action(4, when_full=True)
def edit(world, pick):
    volume, root, at = place(world, pick)
    path = pick(root.paths(FILE))
    user = pick_user(pick, lambda each: root.may_write(each, path))
    (source, data), old = world.pick_data(pick), root.find(path).data
    offset = len(old) * pick((0, 1, 2, 3)) // 3
    flags = pick(("seek_bytes", "seek_bytes,direct", "seek_bytes,sync"))
    assume(data)
    store(world, volume, user, root.may_write(user, path), path, old[:offset] + data + old[offset + len(data):],
          "dd", f"if={source}", f"of={at(path)}", "bs=1M", f"seek={offset}", f"oflag={flags}", "conv=nocreat,notrunc")


@feature.action(1.5)
def truncate(world, pick):
    volume, root, at = place(world, pick)
    path = pick(root.paths(FILE))
    user, node = pick_user(pick, lambda each: root.may_write(each, path)), root.find(path)
    size = len(node.data) * pick((0, 1, 2)) // 3
    if world.call(volume, user, root.may_write(user, path), "truncate", "--no-create", f"--size={size}", at(path)):
        node.write(node.data[:size])


@feature.action(2)
def copy(world, pick):
    """From any volume of the site. Within a mount, the copy shares its data."""
    volume, root, at = place(world, pick)
    origin = world.pick_volume(pick, lambda each: each.site is volume.site)
    source, path = pick(origin.root.paths(FILE)), pick(volume.free_paths(FILE_NAMES))

    def is_permitted(user):
        return origin.root.may(user, source, R) and root.may_change_name(user, path)

    user = pick_user(pick, is_permitted)
    # Otherwise cp changes the new file's mode afterwards, by rules of its own.
    assume(origin.root.find(source).mode == 0o644 and not root.find(parent(path)).default_acl)
    world.assume_affordable(origin.root.find(source).charge)
    store(world, volume, user, is_permitted(user), path, origin.root.find(source).data,
          "cp", "-T", at(source) if origin is volume else origin.at(source), at(path))


def may_rename(root, user, source, target):
    changes_parent = root.find(source).is_directory and parent(source) != parent(target)
    return (root.may_change_name(user, source) and root.may_change_name(user, target)
            and (not changes_parent or root.may(user, source, W)))


def pick_rename(pick, volume):
    root = volume.root
    source = pick(root.paths())
    node = root.find(source)
    target = pick(volume.free_paths(DIRECTORY_NAMES) if node.is_directory
                  else volume.free_paths(FILE_NAMES) + root.paths(FILE, SYMLINK) * 2)
    assume(not is_within(target, source) and root.find(target) is not node)
    assume(max(len(parts(path)) for path, _ in node.walk(target)) <= MAX_DEPTH + 1)
    assume(volume.quota_directories(source) == volume.quota_directories(target))
    return source, target


@feature.action(5)
def rename(world, pick):
    volume, root, at = place(world, pick)
    source, target = pick_rename(pick, volume)
    user = pick_user(pick, lambda each: may_rename(root, each, source, target))
    if world.call(volume, user, may_rename(root, user, source, target), "mv", "-fT", at(source), at(target)):
        volume.move(source, target)


@feature.action(1)
def link(world, pick):
    volume, root, at = place(world, pick)
    source, target = pick(root.paths(FILE)), pick(volume.free_paths(FILE_NAMES))
    assume(volume.quota_directories(source) == volume.quota_directories(target))
    user = pick_user(pick, lambda each: each.uid == root.find(source).uid)
    assume(user.uid in (0, root.find(source).uid))  # for others, it depends on fs.protected_hardlinks
    is_permitted = root.may_administer(user, source) and root.may_change_name(user, target)
    if world.call(volume, user, is_permitted, "ln", "-T", at(source), at(target)):
        root.put(target, root.find(source))


@feature.action(0.7)
def symlink(world, pick):
    volume, root, at = place(world, pick)
    path = pick(volume.free_paths(FILE_NAMES))
    user = pick_user(pick, lambda each: root.may_change_name(each, path))
    if world.call(volume, user, root.may_change_name(user, path), "ln", "-sT", "/nowhere", at(path)):
        root.create(user, path, SYMLINK).write(b"/nowhere")


@feature.action(2.5, when_full=True)
def unlink(world, pick):
    volume, root, at = place(world, pick)
    path = pick(root.paths(FILE, SYMLINK))
    user = pick_user(pick, lambda each: root.may_change_name(each, path))
    if world.call(volume, user, root.may_change_name(user, path), "unlink", at(path)):
        volume.remove(path)


@feature.action(2, when_full=True)
def remove_tree(world, pick):
    """Sometimes its name is used again at once."""
    volume, root, at = place(world, pick)
    path = pick(root.paths(DIRECTORY))

    def is_permitted(user):
        return all(root.may_change_name(user, each) and (not node.is_directory or node.grants(user, R | X))
                   for each, node in root.find(path).walk(path))

    user, is_made_again = pick_user(pick, is_permitted), pick((False, False, True))
    assume(is_permitted(user) and is_removable(root.find(path)))
    world.must("rm", "-rf", at(path), user=user)
    volume.remove(path)
    if is_made_again and not world.is_full and world.call(volume, user, True, "mkdir", at(path)):
        root.create(user, path, DIRECTORY)


def pick_owned(world, pick, *kinds):
    """Returns an entry's volume, node and path in a mount, a user, and whether that may change its attributes."""
    volume, root, at = place(world, pick)
    path = pick(root.paths(*kinds or (FILE, DIRECTORY)) + root.paths(*kinds or (DIRECTORY,)))
    user = pick_user(pick, lambda each: root.may_administer(each, path))
    return volume, root.find(path), at(path), user, root.may_administer(user, path)


@feature.action(5, when_full=True)
def chmod(world, pick):
    volume, node, where, user, is_permitted = pick_owned(world, pick)
    mode = pick(DIRECTORY_MODES if node.is_directory else FILE_MODES)
    if world.call(volume, user, is_permitted, "chmod", "00" + mode, where):
        node.mode = int(mode, 8) & ~(0 if user == ROOT or user.is_in(node.gid) else SETGID)


@feature.action(3)
def chgrp(world, pick):
    volume, node, where, user, is_permitted = pick_owned(world, pick)
    gid = pick((STAFF, LAB, LAB, GUESTS))
    assume(gid != node.gid)
    if world.call(volume, user, is_permitted and (user == ROOT or user.is_in(gid)), "chgrp", gid, where):
        node.gid = gid


@feature.action(1)
def chown(world, pick):
    volume, root, at = place(world, pick)
    path, uid = pick(root.paths(FILE, DIRECTORY)), pick(user.uid for user in PEOPLE)
    assume(uid != root.find(path).uid)
    if world.call(volume, ROOT, root.may_administer(ROOT, path), "chown", uid, at(path)):
        root.find(path).uid = uid


@feature.action(1.5)
def backdate(world, pick):
    volume, node, where, user, is_permitted = pick_owned(world, pick, FILE)
    mtime = LONG_AGO + world.number()
    if world.call(volume, user, is_permitted, "touch", "--no-create", f"--date=@{mtime}", where):
        node.mtime = mtime


@feature.action(1.5)
def set_xattr(world, pick):
    volume, node, where, user, is_permitted = pick_owned(world, pick)
    name, value = OWN_XATTRS + pick("ab"), pick(("red", "green"))
    assume(is_permitted)
    if world.call(volume, user, True, "setfattr", "-n", name, "-v", value, where):
        node.xattrs[name] = value
