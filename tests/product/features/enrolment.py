"""Machines that are enrolled for one volume and some users, as a tenant's are (docs/security.md)."""
from product.feature import Feature
from product.model.users import NOBODY, PEOPLE
from product.promises.access import probe
from product.violation import ACCESS, CONTENT, TRUTH, eventually, require
from product.world import succeeded

feature = Feature(__name__)


def pick_rights(pick, volume):
    """Returns the options, whether they allow only reads, and the highest uid."""
    is_read_only, last = pick((False, True)), pick(user.uid for user in PEOPLE)
    options = ["--volume", volume.name, "--uid", f"{PEOPLE[0].uid}-{last}", *["--read-only"] * is_read_only]
    return options, is_read_only, last


def mapping(last):
    return lambda user: user if PEOPLE[0].uid <= user.uid <= last else NOBODY


def create_token(world, site, name, options):
    token = world.admin(site, "client token", "--name", name, *options, "--json")["token"]
    world.name_output(f"TOKEN{world.number()}", token, "jq -r .token")
    return token


def mount(world, volume, file, where):
    return world.run("claudefs", "mount", f"{volume.site.address(1)}/{volume.name}", where, "--cluster", file,
                     "--metrics=off")


def probe_client(where, volume, way, is_read_only, last, has_new_rights):
    """The servers apply new rights "within seconds", and may deny a granted read until then."""
    limit = 10 if has_new_rights else 0
    eventually(lambda: probe(where, volume.root, way, is_read_only, mapping(last)), limit, CONTENT)


@feature.action(2)
def enrol(world, pick):
    """It can do no more than its users may, and nothing in other volumes."""
    volume = world.pick_volume(pick)
    first, is_read_only, last = pick_rights(pick, volume)
    options, is_read_only, last = pick_rights(pick, volume) if pick(range(5)) == 0 else (first, is_read_only, last)
    site, name = volume.site, f"client{world.number()}"
    file, where = f"{world.work}/{name}.toml", f"{world.work}/{name}"
    world.must("claudefs", "enroll", site.address(1), "--token", create_token(world, site, name, first), "--out", file)
    if options != first:
        world.admin(site, "client set-rights", name, *options)
        world.admin(None, "client renew", "--cluster", file)
    world.must("mkdir", where)
    for other in (each for each in world.volumes if each.site is site and each is not volume):
        require(mount(world, other, file, where).code, ACCESS, "a client mounts another volume", other.name)
        world.refused(None, "snapshot create", other.name, "--cluster", file)
        world.refused(None, "trash list", "--volume", other.name, "--cluster", file)
    done = mount(world, volume, file, where)
    require(not done.code, ACCESS, "a client cannot mount its volume", done.err)
    probe_client(where, volume, "an enrolled client", is_read_only, last, options != first)
    world.must("claudefs", "umount", where)
    world.admin(site, "client revoke", name, "--yes")


@feature.action(0.5)
def cancel_token(world, pick):
    site, name = world.pick_volume(pick).site, f"client{world.number()}"
    token = create_token(world, site, name, [])
    world.admin(site, "client cancel-token", token)
    done = world.run("claudefs", "enroll", site.address(1), "--token", token, "--out", f"{world.work}/{name}.toml")
    require(done.code and name not in str(world.ask(site, "client tokens")), ACCESS, "a cancelled token works", name)


@feature.action(1)
def share_token(world, pick):
    """This machine is one client however often it enrolls, keeps the rights set since, and stays out once revoked."""
    volume = world.pick_volume(pick)
    (first, _, _), (options, is_read_only, last) = pick_rights(pick, volume), pick_rights(pick, volume)
    site, name, is_inside = volume.site, f"client{world.number()}", pick((True, True, False))
    token = create_token(world, site, name, [*first, "--machines", 2, "--days", 1,
                                             "--network", "127.0.0.0/8" if is_inside else "192.0.2.0/24"])
    where = f"{world.work}/{name}"

    def boot(number):
        return world.run("claudefs", "enroll", site.address(1), "--token", token, "--out", f"{where}-{number}.toml")

    if is_inside:
        succeeded(boot(1))
        world.admin(site, "client set-rights", name, *options)
        succeeded(boot(2))
        world.must("mkdir", where)
        succeeded(mount(world, volume, f"{where}-2.toml", where))
        probe_client(where, volume, "a client with a shared token", is_read_only, last, options != first)
        world.must("claudefs", "umount", where)
        world.admin(site, "client revoke", name, "--yes")
    require(boot(3).code, ACCESS, "a shared token admits a revoked or foreign address", name)
    taken = [row["enrolled"] for row in world.ask(site, "client tokens")["tokens"] if row["name"] == name]
    require(taken == [int(is_inside)], TRUTH, "a shared token's places are miscounted", taken)
    world.admin(site, "client cancel-token", token)
