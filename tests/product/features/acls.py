"""POSIX access and default ACLs."""
from product.feature import Feature, assume
from product.features.files import pick_owned
from product.model.tree import DIRECTORY, SETGID
from product.model.users import GUESTS, LAB, PEOPLE

feature = Feature(__name__)
GRANTEES = [f"g:{LAB}", f"g:{GUESTS}", *(f"u:{user.uid}" for user in PEOPLE)]


def pick_acl(pick, is_directory):
    """Returns its mode, its entries as in the model, and its text."""
    full = 7 if is_directory else 6
    acl, others = {"g:": pick((0, 5)) & full, pick(GRANTEES): pick((0, 5, 7, 7)) & full}, pick((0, 0, 5)) & full
    entries = {"u:": full, **acl, "m:": full, "o:": others}
    return full * 0o110 | others, acl, ",".join(f"{entry}:{bits}" for entry, bits in entries.items())


@feature.action(3)
def set_access(world, pick):
    volume, node, where, user, is_permitted = pick_owned(world, pick)
    mode, acl, text = pick_acl(pick, node.is_directory)
    assume(not node.mode & SETGID and (mode, acl) != (node.mode & 0o777, node.acl))  # setfacl would make no call
    if world.call(volume, user, is_permitted, "setfacl", "--set", text, where):
        node.mode, node.acl = node.mode & ~0o777 | mode, acl


@feature.action(4)
def set_default(world, pick):
    volume, node, where, user, is_permitted = pick_owned(world, pick, DIRECTORY)
    mode, acl, text = pick_acl(pick, True)
    assume((mode, acl) != node.default_acl)
    if world.call(volume, user, is_permitted, "setfacl", "--default", "--set", text, where):
        node.default_acl = mode, acl


@feature.action(2)
def remove(world, pick):
    volume, node, where, user, is_permitted = pick_owned(world, pick)
    assume(node.acl and not node.mode & SETGID)
    if world.call(volume, user, is_permitted, "setfacl", "--remove-all", where):
        node.mode &= ~0o070 | node.acl["g:"] << 3
        node.acl = node.default_acl = None
