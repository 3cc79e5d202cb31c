"""The index (docs/search.md): each user finds exactly the entries that they can list, under their true paths."""
from collections import Counter

from product.feature import Feature, assume
from product.features.aliases import pick_spelling, spelled
from product.model.tree import DIRECTORY, FILE, R, X, ancestors, join
from product.model.users import GUESTS, LAB, STAFF, USERS
from product.violation import ACCESS, CONTENT, require

feature = Feature(__name__, policies=("index=on",))


def pick_indexed(world, pick):
    volume = world.pick_volume(pick, lambda each: "index" in each.policies)
    world.commit(volume)
    return volume


@feature.action(3)
def find(world, pick):
    volume, how = pick_indexed(world, pick), pick_spelling(world, pick)
    root, path, user = volume.root, pick(["", *volume.root.paths(DIRECTORY)]), USERS[pick(USERS)]
    assume(all(root.find(each).grants(user, R | X) for each in (*ancestors(path), path)))
    top = root.find(path)
    with spelled(world, volume, path, how) as where:
        rows = world.admin(None, "find", where, "--type", "file", "--fresh", "--json", user=user)["rows"]
        real = world.must("realpath", where).out.strip()
    found = {row["path"].removeprefix(real + "/").removeprefix(where + "/"): row["size"] for row in rows
             if "/.claudefs-" not in row["path"]}
    listable = {each: len(top.find(each).data) for each in top.listable(user) if top.find(each).kind == FILE}
    require(listable.items() <= found.items(), CONTENT, "`find` omits a file, or misstates it",
            f"{join(volume.label, path)} has {listable}: {found}")
    for each in found.keys() - listable.keys():  # below a directory that they can only search, users see their own
        require(top.find(each) and top.may(user, each), ACCESS if top.find(each) else CONTENT, "`find` shows too much",
                f"{user.name} finds {each}")


@feature.action(1)
def count(world, pick):
    volume = pick_indexed(world, pick)
    assume(not volume.twin and all(node.history is None for node in volume.root.nodes()))
    files = [node for node in volume.root.nodes() if node.kind == FILE]
    assume(files)
    total = world.ask(None, "du", volume.at(""), "--fresh", "--depth", "0")["rows"][0]
    require(total["allocated"] == sum(node.charge for node in files), CONTENT, "`du` is wrong",
            f"{total}, not {sum(node.charge for node in files)} bytes")
    rows = world.ask(None, "query", "SELECT path FROM files WHERE path <> '/'", volume.at(""), "--fresh")["rows"]
    found = sorted(row["path"][1:] for row in rows)
    require(found == sorted(volume.root.paths()), CONTENT, "`query` is wrong", f"{found}, not {volume.root.paths()}")


@feature.action(1.5)
def count_groups(world, pick):
    """Sums count a file with hard links once."""
    volume, gid = pick_indexed(world, pick), pick((0, STAFF, LAB, GUESTS))
    root, sizes = volume.root, Counter()
    assume(not volume.twin and all(node.history is None for node in root.nodes()))
    for node in (each for each in root.nodes() if each.kind != DIRECTORY):
        sizes[node.gid] += len(node.data)
    rows = world.ask(None, "report", "groups", volume.at(""), "--fresh")["rows"]
    require(Counter({row["gid"]: row["size"] for row in rows}) == sizes, CONTENT, "`report groups` is wrong",
            f"{rows}, not {sizes}")
    rows = world.ask(None, "find", volume.at(""), "--type", "file", "--group", gid, "--fresh")["rows"]
    found = sorted(row["path"] for row in rows)
    expected = sorted(volume.at(path) for path in root.paths(FILE) if root.find(path).gid == gid)
    require(found == expected, CONTENT, "`find --group` is wrong", f"{found}, not {expected}")
