"""Each user tries everything on every entry. Changes are tried only where they are forbidden, so none takes effect."""
from product.child import in_child
from product.model.tree import FILE, R, W, X, join
from product.model.users import NOBODY, PEOPLE, ROOT
from product.observe import attempt_all
from product.promises.content import images
from product.violation import ACCESS, CONTENT, require

READS = ("read", "list")


def rights(root, user, is_read_only):
    """Yields (verb, path, whether it is granted)."""
    for path, node in root.walk():
        if node.is_directory:
            granted = {"list": root.may(user, path, R), "create in": root.may(user, path, W | X)}
        elif node.kind == FILE:
            granted = {"read": root.may(user, path, R), "write": root.may_write(user, path),
                       "remove": root.may_change_name(user, path)}
        else:
            continue
        granted["chmod"] = root.may_administer(user, path)
        for verb, is_granted in granted.items():
            yield verb, path, is_granted and (verb in READS or not is_read_only)


def probe(top, root, way, is_read_only=False, mapped=lambda user: user):
    """`mapped` gives the user as whom the servers treat a caller. The kernel checks the caller too."""
    for user in (*PEOPLE, NOBODY, ROOT):
        both = zip(rights(root, user, is_read_only), rights(root, mapped(user), is_read_only), strict=True)
        cases = [(verb, join(top, path), local and remote) for (verb, path, local), (_, _, remote) in both
                 if verb in READS or not (local and remote)]
        errors = in_child(attempt_all, [case[:2] for case in cases], user=user)
        for (verb, path, is_granted), error in zip(cases, errors, strict=True):
            require(error or is_granted, ACCESS, f"{way} allows too much", f"{user.name} can {verb} {path}")
            require(not error or not is_granted, CONTENT, f"{way} denies a granted read",
                    f"{user.name} cannot {verb} {path}: {error}")


def check(world):
    for volume in world.volumes:
        for mount in volume.mounts:
            probe(mount, volume.root, "a mount")
        for image in images(volume, volume.mounts[-1]):
            probe(*image, is_read_only=True)
