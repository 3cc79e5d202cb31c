"""A volume at one site. A pair shares its tree and buckets; the rest is the site's own (docs/sites.md)."""
from dataclasses import dataclass, field

from product.model.tree import DIRECTORY, Node, ancestors, is_within, join, parent, parts
from product.model.users import GUESTS, LAB, NOBODY, PEOPLE, STAFF

# Few names, so that they are reused. `x` is sometimes a file and sometimes a directory.
FILE_NAMES, DIRECTORY_NAMES, MAX_DEPTH = ("f", "g", "x"), ("d", "e", "x"), 3
# The quotas to which each default applies. Root's are not among them.
FOLLOWERS = {("default-user", 0): [("user", user.uid) for user in (*PEOPLE, NOBODY)],
             ("default-group", 0): [("group", gid) for gid in (STAFF, LAB, GUESTS, NOBODY.gid)]}


@dataclass
class Snapshot:
    name: str  # the product's; the model's key for it is the same in every run
    root: Node
    is_held: bool = False
    is_recovery_point: bool = False


@dataclass
class Trashed:
    path: str
    node: Node
    parent_identity: int
    is_certain: bool = True  # it is still in the trash, under this path


@dataclass(eq=False)
class Holder:
    """A program that keeps a file open or locked."""
    node: Node
    mount: str
    kind: str  # "open", "flock" or "fcntl"
    mode: str  # "shared" or "exclusive"
    start: int
    label: str = ""  # in the transcript
    process: object = None


@dataclass(eq=False)
class Volume:
    name: str
    site: object
    policies: dict
    root: Node = field(default_factory=lambda: Node(DIRECTORY, 0, 0, 0o777))
    mounts: list = field(default_factory=list)
    snapshots: dict = field(default_factory=dict)
    buckets: dict = field(default_factory=dict)  # by path
    trash: list = field(default_factory=list)
    has_unknown_charges: bool = False  # the manual leaves open what a past action has left in the trash
    limits: dict = field(default_factory=dict)  # {("volume", 0), ("user", UID), ... ("directory", identity): bytes}
    own_limits: dict = field(default_factory=dict)  # the defaults and exceptions, from which `limits` follow
    tenant_limit: int = 0
    holders: list = field(default_factory=list)
    twin: "Volume | None" = None
    is_ahead: bool = False  # of its twin
    is_frozen: bool = False  # the twin has paused the pair, so `root` is a copy

    @property
    def label(self):
        return self.name if self.site.name == "a" else f"{self.name}@{self.site.name}"

    @property
    def replicas(self):
        return [self, self.twin] if self.twin else [self]

    @property
    def is_paused(self):
        return any(each.is_frozen for each in self.replicas)

    @property
    def is_limited(self):
        return bool(self.tenant_limit or any(self.limits.values()))

    @property
    def has_trash(self):
        return self.site.has_trash and self.policies.get("trash") != "off"

    def at(self, path, mount=0):
        return join(self.mounts[mount], path)

    def free_paths(self, names):
        directories = [(path, node) for path, node in self.root.walk() if node.is_directory]
        return [join(path, name) for path, node in directories for name in names
                if name not in node.entries and len(parts(path)) < MAX_DEPTH - (names == DIRECTORY_NAMES)]

    def quota_directories(self, path):
        """Those above the path. A directory stays a boundary after its limits are cleared."""
        above = filter(None, map(self.root.find, ancestors(path)))
        return [node for node in above if ("directory", node.identity) in self.limits]

    def usage(self, kind, number, root=None):
        """Bytes of the live files and old versions."""
        root = root or self.root
        tops = [node for node in root.nodes() if node.identity == number] if kind == "directory" else [root]
        nodes = [node for top in tops for node in top.nodes()]
        nodes += [old for node in nodes for _, _, old in node.history or ()]
        return sum(node.charge for node in nodes if counts_towards(node, kind, number))

    def set_limit(self, quota, limit):
        """None clears it. 0 exempts from a default."""
        self.own_limits.pop(quota, None)
        if limit is not None:
            self.own_limits[quota] = limit
        for each in FOLLOWERS.get(quota, [quota]):
            self.limits[each] = self.own_limits.get(each, self.own_limits.get((f"default-{each[0]}", 0), 0))

    def has_room(self, extra, root=None):
        return not self.tenant_limit and all(self.usage(*quota, root) + extra <= limit
                                             for quota, limit in self.limits.items() if limit)

    def remove(self, path):
        """Deletes a file or tree. The trash keeps directories and last links."""
        identities = {at: self.root.find(parent(at)).identity for at, _ in self.root.find(path).walk(path)}
        top = self.root.take(path)
        for at, node in top.walk(path):
            if self.has_trash and not self.root.links(node):
                self.trash.append(Trashed(at, node, identities[at], top.links(node) == 1 and not self.is_limited))

    def move(self, source, target):
        self.root.put(target, self.root.take(source))
        for _, node in self.root.find(target).walk():
            node.version = None
        for volume in self.replicas:
            volume.doubt_trash(source)
            volume.doubt_trash(target)

    def doubt_trash(self, path=""):
        for entry in self.trash:
            entry.is_certain &= not is_within(parent(entry.path), path)

    def rewrite(self, path):
        """A command has replaced or deleted entries here, and the manual does not say which of them are trashed."""
        self.has_unknown_charges |= self.site.has_trash
        for volume in self.replicas:
            volume.doubt_trash(path)


def counts_towards(node, kind, number):
    return {"user": node.uid, "group": node.gid}.get(kind, number) == number


def is_removable(node):
    """Whether root can delete this tree: retention and `.claudefs-s3` prevent that."""
    return not any(each.protection or each.history is not None for each in node.nodes())
