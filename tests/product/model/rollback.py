"""What the restore of a snapshot or recovery point makes of a tree (docs/snapshots.md, "Restoring")."""
from product.feature import assume
from product.model.tree import ancestors, new_identity


def rolled_back(volume, image, path):
    """Returns the volume's next root and limits. Inapplicable where the manual leaves the result open."""
    root, limits, old = volume.root.copy(), dict(volume.limits), image.find(path)
    assume(all(root.find(above) and root.find(above).identity == image.find(above).identity
               for above in ancestors(path)))
    live, restored = root.find(path), old.copy()
    assume(not old.shares_links_with(image) and not (live and live.shares_links_with(root)))
    for at, node in live.walk() if live else ():
        assume(not node.protection)
        assume(node.history is None or restored.find(at) and restored.find(at).identity == node.identity)
    superseded = {version for above in ancestors(path) for _, version, _ in root.find(above).history or ()}
    for at, node in restored.walk():
        present, quota = live and live.find(at), limits.get(("directory", node.identity))
        node.protection = set()
        if node.version and node.version[1] in superseded:
            node.version = None
        if not node.is_directory:
            continue
        stays = present and present.is_directory
        assume(not stays or quota is None or present.identity == node.identity)
        node.identity = present.identity if stays else new_identity()
        if stays and present.history is not None:
            node.history = node.history or []
        if quota is not None:
            limits["directory", node.identity] = quota
    if not path:
        return restored, limits
    root.put(path, restored)
    return root, limits


def commit(volume, root, limits, path):
    volume.rewrite(path)
    volume.limits = limits
    for replica in volume.replicas:
        if not replica.is_frozen:
            replica.root = root
