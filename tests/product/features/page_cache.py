"""The policy `page-cache` (docs/volumes.md). It changes no content, and open descriptors see other mounts' writes."""
import hashlib
import json

from product.feature import Feature, assume
from product.features.mappings import another_mount, new_text, overwriting, patched, pick_page
from product.violation import CONTENT, TRUTH, eventually, require
from product.world import CALLS

feature = Feature(__name__)


def local_mounts(world, site):
    with world.recording(False):
        return {each["path"]: each for each in json.loads(world.attempt(site, "status", "--json").out)["local_mounts"]}


@feature.action(4)
def switch(world, pick):
    volume = world.pick_volume(pick)
    policy = pick(("page-cache=mappings", "page-cache=all", "page-cache=readers"))
    world.admin(volume.site, "volume set", volume.name, policy, "--yes")
    volume.policies.update([policy.split("=")])

    def check_mounts():
        told = local_mounts(world, volume.site)
        wanted = {told[mount].get("page_cache_wanted") for mount in volume.mounts}
        require(wanted == {volume.policies["page-cache"]}, TRUTH, "a mount ignores `page-cache`", f"{policy}: {told}")

    eventually(check_mounts)


@feature.action(4)
def read_again(world, pick):
    """A descriptor that may be a cached view gets an `fstat` first (docs/limits.md)."""
    volume, path, mount, page = pick_page(world, pick)
    node, mode = volume.root.find(path), pick(("r", "r+"))
    assume(not node.protection and not volume.is_limited)
    policy, text = local_mounts(world, volume.site)[mount].get("page_cache"), new_text(world)
    is_exact = policy == "mappings" or policy == "readers" and mode == "r+"
    with another_mount(world, volume, mount) as other:
        seen = world.must(*CALLS, "reread", f"{mount}/{path}", mode, "read" if is_exact else "fstat",
                          *overwriting(f"{other}/{path}", page, text)).out.strip()
    node.write(patched(node.data, page, text))
    require(seen == hashlib.md5(node.data).hexdigest(), CONTENT, "an open descriptor misses a write",
            f"{mount}/{path} with page-cache={policy}")
