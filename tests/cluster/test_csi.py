"""The CSI driver takes claims from creation to deletion, and avoids the faults of other drivers."""
import concurrent.futures
import contextlib
import errno
import hashlib
import json
import os
import shutil
import signal
from pathlib import Path

from csi_driver import MIB, PASSWORD, Driver, Refused, capability, make_account, mount_count, need_driver, refused
from gateway import Gateway, light_load
from lib import Failure, Playground, call, check, claudefs, kill_mount, must, noise, note, processes_of, wait_for

SCENARIO = {"area": "kubernetes", "limit": 500, "gate": True}
DATA = noise("csi", MIB)
POD = "pod0a1b2c3d-1111-2222-3333-444455556666"


class Claim:
    """A volume on one node."""

    def __init__(self, lab, volume_id, node=None, **more):
        self.controller, self.node, self.id = lab.controller, node or lab.node, volume_id
        self.capability = capability(**more)
        self.directory = lab.kubelet / hashlib.sha256((self.node.name + volume_id).encode()).hexdigest()[:8]
        self.staging = self.directory / "staging"
        self.staging.mkdir(parents=True, exist_ok=True)
        self.context = {}

    def attach(self):
        self.context = dict(self.controller.ControllerPublishVolume(
            volume_id=self.id, node_id=self.node.node_id, volume_capability=self.capability).publish_context)
        return self

    def stage(self):
        self.node.NodeStageVolume(volume_id=self.id, publish_context=self.context,
                                  staging_target_path=str(self.staging), volume_capability=self.capability)
        return self

    def publish(self, pod="pod", **more):
        fields = {"volume_capability": self.capability, **more}
        self.node.NodePublishVolume(volume_id=self.id, staging_target_path=str(self.staging),
                                    target_path=str(self.directory / pod), **fields)
        return self.directory / pod

    def unpublish(self, pod="pod"):
        self.node.NodeUnpublishVolume(volume_id=self.id, path=str(self.directory / pod))

    def unstage(self, **more):
        self.node.NodeUnstageVolume(volume_id=self.id, path=str(self.staging), **more)

    def detach(self):
        self.controller.ControllerUnpublishVolume(volume_id=self.id, node_id=self.node.node_id)

    def stats(self, pod="pod", **more):
        return self.node.NodeGetVolumeStats(volume_id=self.id, path=str(self.directory / pod), **more)

    @contextlib.contextmanager
    def used(self):
        yield self.attach().stage().publish()
        self.unpublish()
        self.unstage()
        self.detach()


class Lab:
    def __init__(self, work, cgroup):
        self.work, self.cgroup = Path(work), cgroup
        self.pg = Playground(work, size="1GiB", mount=False).up()
        self.pg.wait_level()
        self.web = Gateway(self.pg).sign_in()
        self.kubelet = self.work / "kubelet"
        self.kubelet.mkdir()
        must(["mount", "-t", "tmpfs", "--make-shared", "kubelet", self.kubelet])
        self.controller = Driver(work, "controller", "--account", make_account(self.web, self.work / "account"))
        self.node = Driver(work, "node1", *(["--cgroups", cgroup] if cgroup else []),
                           cgroups=[cgroup / "driver"] if cgroup else [])
        self.other = Driver(work, "node2")

    def create(self, name, size=8 * MIB, **more):
        return self.controller.CreateVolume(name=name, capacity_range={"required_bytes": size},
                                            volume_capabilities=[capability()], **more).volume.volume_id

    def volumes(self, prefix):
        return [each for each in self.web.api("GET", f"/volumes?q={prefix}")["items"] if each["state"] == "active"]


def command(*words):
    return call([claudefs(), *words])


def enrolled(lab, claim):
    """The clients of this claim's volume that are not revoked."""
    prefix = f"volume-{claim.id.split(':')[1]}."
    return [each["name"] for each in lab.web.api("GET", "/clients")["items"]
            if each["name"].startswith(prefix) and not each["revoked"]]


def fails_with(code, action, *arguments):
    try:
        action(*arguments)
    except OSError as error:
        check(error.errno == code, f"{error} instead of {errno.errorcode[code]}")
    else:
        raise Failure(f"no {errno.errorcode[code]}")


def eventually(action, *codes):
    """Repeats a call as Kubernetes does."""
    def attempt():
        try:
            return [action()]
        except Refused as error:
            if error.code not in codes:
                raise RuntimeError(error) from None
            raise

    return wait_for(attempt, 120, "the call", 0.5)[0]


@contextlib.contextmanager
def stopped(*pids):
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def claims(lab):
    parameters = {"compression": "zstd", "tenant": "k8s", "max-write": "500Mi"}
    first = lab.create("pvc-1", parameters=parameters)
    (volume,) = lab.volumes("csi-pvc-1")
    check((volume["tenant"], volume["compression"], volume["limit_bytes"]) == ("k8s", "zstd:3", 8 * MIB), str(volume))
    check(lab.web.api("GET", "/qos")["items"][0]["max_write"] == 500 * MIB, "the class's cap is not set")
    # As if the controller had been killed before its last step.
    lab.web.api("PATCH", f"/volumes/{volume['name']}/quota", kind="volume", limit_bytes=0)
    check(lab.create("pvc-1", parameters=parameters) == first, "a repetition makes another volume")
    check(lab.volumes("csi-pvc-1")[0]["limit_bytes"] == 8 * MIB, "a repetition does not complete the volume")
    for other in ({"size": 9 * MIB, "parameters": parameters}, {}):
        with refused("ALREADY_EXISTS"):
            lab.create("pvc-1", **other)
    for code, bad in (("INVALID_ARGUMENT", {"colour": "red"}), ("INVALID_ARGUMENT", {"name": "default"}),
                      ("INVALID_ARGUMENT", {"max-ops": "-1"}), ("PERMISSION_DENIED", {"tenant": "b"}),
                      ("PERMISSION_DENIED", {"retention": "on"}), ("PERMISSION_DENIED", {"min-ops": "5"})):
        with refused(code):
            lab.create("bad", parameters=bad)
    with refused("INVALID_ARGUMENT", "ReadWriteMany"):
        lab.controller.CreateVolume(name="bad", volume_capabilities=[capability("MULTI_NODE_READER_ONLY"),
                                                                     capability("SINGLE_NODE_MULTI_WRITER")])
    check(not lab.volumes("csi-bad"), "a refused claim leaves a volume")

    lab.controller.DeleteVolume(volume_id=first)
    second = lab.create("pvc-1", parameters=parameters)
    for stale in (first, "default", "../tenants/k8s", second + "?purge=true"):
        lab.controller.DeleteVolume(volume_id=stale)
    for imprecise in (second.split(":")[0], second + "/directory"):
        with refused("FAILED_PRECONDITION"):
            lab.controller.DeleteVolume(volume_id=imprecise)
    check([each.volume.volume_id for each in lab.controller.ListVolumes().entries] == [second], "another ID deleted it")
    for foreign in (first, "default", second + "/../x"):
        with refused("NOT_FOUND"):
            Claim(lab, foreign).attach()

    cache = lab.create("KV / cache", parameters={"cache": "on", "ttl": "1h"})
    lab.controller.ControllerExpandVolume(volume_id=cache, capacity_range={"required_bytes": 16 * MIB})
    (volume,) = lab.volumes(cache.split(":")[0])
    check((volume["cache"], volume["limit_bytes"]) == ("16MiB", 0), f"the cache is {volume}")
    lab.web.api("POST", "/tenants", name="b")
    lab.web.api("POST", "/users", name="b", role="admin", password=PASSWORD, tenant="b")
    lab.create("of-b", parameters={"tenant": "b"}, secrets={"user": "b", "password": PASSWORD})
    check(lab.volumes("csi-of-b")[0]["tenant"] == "b", "the class's Secret is not used")


def sharing(lab):
    """Two nodes, with a quota, usage and rights."""
    volume = lab.create("shared", 2 * MIB, parameters={"max-write": "400Mi"})
    here, there = Claim(lab, volume), Claim(lab, volume, lab.other, mode="MULTI_NODE_READER_ONLY")
    with refused("FAILED_PRECONDITION", "not staged"):
        here.publish()
    with refused("INVALID_ARGUMENT", "mount option"):
        Claim(lab, volume, mount_flags=[f"noatime,log-file={lab.work}/x"]).stage()
    with here.used() as writer, there.used() as reader:
        Path(writer, "a").write_bytes(DATA)
        check(Path(reader, "a").read_bytes() == DATA, "the other node reads other data")
        fails_with(errno.EROFS, Path(reader, "b").touch)
        fails_with(errno.EDQUOT, Path(writer, "b").write_bytes, DATA * 3)
        lab.controller.ControllerExpandVolume(volume_id=volume, capacity_range={"required_bytes": 16 * MIB})
        wait_for(lambda: here.stats().usage[0].total == 16 * MIB, 60, "the new size")
        wait_for(lambda: call(["tee", writer / "b"], data=DATA * 3).code == 0, 60, "a write beyond the old size", 1)
        wait_for(lambda: here.stats().usage[0].used >= 4 * MIB, 60, "the usage")
        check(not here.stats().volume_condition.abnormal, "a sound mount is abnormal")
        with refused("FAILED_PRECONDITION", "another key"):
            stolen = Claim(lab, volume + "/x", lab.other)
            stolen.context = here.context
            stolen.stage()
        rights = {each["may_use"] for each in lab.web.api("GET", "/clients")["items"]}
        name = volume.split(":")[0]
        check(rights == {f"{name}, root", f"{name}, read-only, root"}, f"the nodes' rights are {rights}")
    # For [ReadOnlyMany, ReadWriteMany], the attacher asks for the second mode, and the kubelet for the first.
    both = Claim(lab, volume).attach()
    both.capability = capability("MULTI_NODE_READER_ONLY")
    Path(both.stage().publish(publish_context=both.context), "a").touch()
    fails_with(errno.EROFS, Path(both.publish("reader", publish_context=both.context, readonly=True), "a").touch)
    for pod in ("pod", "reader"):
        both.unpublish(pod)
    both.unstage()
    both.detach()
    check(all(each["revoked"] for each in lab.web.api("GET", "/clients")["items"]), "a detached node keeps its rights")
    return volume


def copies(lab, volume):
    snapshot = lab.controller.CreateSnapshot(source_volume_id=volume, name="snapshot-1").snapshot
    check(lab.controller.CreateSnapshot(source_volume_id=volume, name="snapshot-1").snapshot == snapshot, "it differs")
    with Claim(lab, volume).used() as path:
        Path(path, "a").write_text("newer")
    with refused("FAILED_PRECONDITION", "snapshot"):
        lab.controller.DeleteVolume(volume_id=volume)
    source = {"snapshot": {"id": snapshot.snapshot_id}}
    restored = lab.create("restored", 16 * MIB, volume_content_source=source)

    def refusal():
        try:
            lab.create("small", MIB, volume_content_source=source)
        except Refused as error:
            return error.code != "UNAVAILABLE" and error.code
        return "no error"

    code = wait_for(refusal, 120, "the flattening")
    check(code == "OUT_OF_RANGE", f"restoring into a claim that is too small gives {code}")
    clone = lab.create("clone", parameters={"max-write": "500Mi"}, volume_content_source={"volume": {"id": volume}})
    for _ in range(2):
        eventually(lambda: lab.controller.DeleteSnapshot(snapshot_id=snapshot.snapshot_id), "FAILED_PRECONDITION")
    check(not lab.controller.ListSnapshots().entries, "the snapshot is still listed")
    eventually(lambda: lab.controller.DeleteVolume(volume_id=volume), "FAILED_PRECONDITION")
    for copy, content in ((restored, DATA), (clone, b"newer")):
        with Claim(lab, copy).used() as path:
            check(Path(path, "a").read_bytes() == content, f"{copy} has other content")

    return clone


def retention(lab, volume):
    """Root in a pod cannot weaken it, though the node was attached before it began."""
    with Claim(lab, volume).used() as path:
        lab.web.api("PATCH", "/volumes/" + volume.split(":")[0], retention="on")
        must([claudefs(), "retention", "hold", path / "a"])
        must([claudefs(), "retention", "set", path / "b", "--for", "1d"])
        for words in (["hold", "--release", path / "a"], ["clear", "--bypass-governance", path / "b"]):
            check(command("retention", *words).code != 0, f"a pod can run retention {words}")
            fails_with(errno.EPERM, words[-1].unlink)
    with refused("FAILED_PRECONDITION", "ret"):
        lab.controller.DeleteVolume(volume_id=volume)


def static_directories(lab):
    lab.web.api("POST", "/volumes", name="data", tenant="k8s", trash="24h")
    with lab.pg.fresh_mount(volume="data") as mount:
        Path(mount, "set").mkdir()
        Path(mount, "set/file").write_text("static")
        Path(mount, "link").symlink_to(lab.work)
        Path(mount, "set/removed").touch()
        must(["sync", mount])
        Path(mount, "set/removed").unlink()
    with Claim(lab, "data/set").used() as path:
        check(os.listdir(path) == ["file"], "the pod sees another directory")
        check(command("trash", "empty", "--yes", path).code != 0, "a pod with hostNetwork reaches the mount process")
        must(["env", f"CLAUDEFS_MOUNT_SOCKETS={lab.node.state}/sockets",
              claudefs(), "trash", "restore", path / "removed"])
        wait_for((path / "removed").exists, 60, "the restored file")
    first = lab.web.api("POST", "/volumes/data/snapshots", name="first")["id"]
    check(not lab.controller.ListSnapshots(snapshot_id=f"data@{first}").entries, "a name is taken for an ID")
    lab.web.api("POST", "/volumes/data/snapshots", name=str(first))
    check(lab.controller.ListSnapshots(snapshot_id=f"data@{first}").entries, "a number cannot be a name")
    claim = Claim(lab, "data/link").attach().stage()
    with refused("FAILED_PRECONDITION", "directory link"):
        claim.publish()
    claim.unpublish()
    claim.unstage()
    with refused("FAILED_PRECONDITION", "only volumes that it has made"):
        lab.controller.DeleteVolume(volume_id=f"data:{lab.volumes('data')[0]['id']}")


def repetitions_and_cleanup(claim):
    """No stacked binds, no removal of files, and no end of the mount before its last pod."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        (path,) = set(pool.map(lambda _: claim.stage().publish(), range(4)))
        check((mount_count(claim.staging), mount_count(path)) == (1, 1), "repetitions stack mounts")
        list(pool.map(lambda action: action("raced"), [claim.publish, claim.unpublish] * 3))
    check(mount_count(claim.publish("raced")) == 1, "a publication after a race is not mounted once")
    with refused("ALREADY_EXISTS"):
        claim.publish(readonly=True)
    Path(path, "kept").write_bytes(DATA)
    with refused("FAILED_PRECONDITION", "still published"):
        claim.unstage()
    claim.unpublish("raced")
    (claim.directory / "local/file").mkdir(parents=True)
    with refused("INTERNAL", "not empty"):
        claim.unpublish("local")
    check(Path(path, "kept").read_bytes() == DATA, "the cleanup has removed data")


def fs_group(claim):
    for group in (2000, 3000, 3000, 2000):
        path = claim.publish("grouped", volume_capability=capability(volume_mount_group=str(group)))
        user = ["setpriv", "--reuid=1234", "--regid=1234"]
        must([*user, f"--groups={group}", "touch", path / str(group)])
        check(call([*user, "--clear-groups", "touch", path / "other"]).code != 0, "other users can write too")
        path.chmod(0o2700)
        Path(path, str(group)).rename(path / f"of-{group}")
        claim.unpublish("grouped")
    groups = [Path(claim.staging, name).stat().st_gid for name in (".", "of-2000", "kept")]
    check(groups == [2000, 2000, 0], f"the groups are {groups}")


def fs_group_zero(lab):
    """A second pod's group does not displace it."""
    claim = Claim(lab, lab.create("group-zero"))
    with claim.used() as path:
        for group in ("0", "2000"):
            claim.publish(group, volume_capability=capability(volume_mount_group=group))
        for group in ("0", "2000"):
            must(["setpriv", "--reuid=1234", "--regid=1234", f"--groups={group}", "touch", path / group])
            claim.unpublish(group)


def restart_and_upgrade(lab, claim):
    path, first = claim.publish(), lab.node.mount_pid(claim.id)
    with open(path / "log", "wb", buffering=0) as file:
        file.write(b"before ")
        lab.node.kill()
        file.write(b"during ")
        lab.node.start()
        check(not claim.stats().volume_condition.abnormal, "the restarted driver does not know the volume")
        check(mount_count(claim.stage().publish()) == 1 and lab.node.mount_pid(claim.id) == first, "it mounts again")
        lab.node.kill()
        lab.node.start(shutil.copy(claudefs(), lab.work / "newer"))
        wait_for(lambda: "is upgraded" in lab.node.log.read_text(), 120, "the upgrade")
        file.write(b"after")
    check(Path(f"/proc/{lab.node.mount_pid(claim.id)}/exe").resolve().name == "newer", "the old release serves")
    check(Path(path, "log").read_text() == "before during after", "a write is lost")


def in_cgroups(lab, claim):
    """Caches fit the memory limit, and `top` and `why` name a pod."""
    words = Path(f"/proc/{lab.node.mount_pid(claim.id)}/cmdline").read_text().split("\0")
    if Path(lab.cgroup, "memory.limit_in_bytes").exists() or Path(lab.cgroup, "memory.max").exists():
        check(words[words.index("--cache") + 1] == words[words.index("--dirty") + 1] == str(32 * MIB), str(words))
    with light_load(claim.publish()):
        Path(lab.cgroup, POD, "cgroup.procs").write_text(str(os.getpid()))
        try:
            wait_for(lambda: any(job["name"] == "pod " + POD[3:] and job["written_bytes_per_second"]
                                 for job in json.loads(lab.web.command("top", "--json").out)["jobs"]), 60, "top", 1)
            wait_for(lambda: "busiest job: pod " + POD[3:] in lab.web.command("why").out, 60, "why", 1)
        finally:
            Path(lab.cgroup.parent, "cgroup.procs").write_text(str(os.getpid()))
    for file in claim.staging.glob("load-*"):
        file.unlink()


def hung_mount(lab, claim):
    pid = lab.node.mount_pid(claim.id)
    claim.publish("hung")
    with stopped(pid), concurrent.futures.ThreadPoolExecutor() as pool:
        for stats in pool.map(lambda _: claim.stats(timeout=60), range(3)):
            check("does not answer" in stats.volume_condition.message, f"a hung mount is {stats}")
        claim.unpublish("hung")
        claim.unpublish("hung")
        with contextlib.suppress(Refused):
            claim.publish("hung", timeout=2)
        check(mount_count(claim.directory / "hung") == 0, "a pod gets a mount that does not answer")
    claim.publish("hung")
    claim.unpublish("hung")
    check(lab.node.mount_pid(claim.id) == pid, "a slow mount was taken for dead")


def killed_mount(lab, claim):
    path, reader = claim.publish(), claim.publish("reader", readonly=True)
    Path(path, "sub").mkdir()
    must(["sync", path])
    container, sub_path = claim.directory / "container", claim.directory / "sub-path"
    for source, target in ((path, container), (path / "sub", sub_path)):
        target.mkdir()
        must(["mount", "--bind", "--make-slave", source, target])
    for _ in range(2):
        killed = lab.node.mount_pid(claim.id)
        kill_mount(killed)
        wait_for(lambda killed=killed: lab.node.mount_pid(claim.id) not in (killed, None), 120, "a new mount")
        wait_for(lambda: all(call(["cmp", claim.staging / "kept", each / "kept"]).code == 0
                             for each in (container, reader)), 120, "the pods' paths", 0.5)
    check(mount_count(path) == 2 and mount_count(reader) == 2, "repairs stack mounts")
    fails_with(errno.EROFS, Path(reader, "new").touch)
    fails_with(errno.ENOTCONN, os.listdir, sub_path)  # and not the volume's root
    check("may be lost" in claim.stats().volume_condition.message, "the crash is not reported")
    for target in (container, container, sub_path):
        must(["umount", "--no-canonicalize", "--internal-only", "--lazy", target])
    lab.node.kill()
    kill_mount(lab.node.mount_pid(claim.id))
    lab.node.start()
    check(Path(claim.publish("late"), "kept").read_bytes() == DATA, "a new pod gets a dead mount")
    for pod in ("pod", "reader", "late"):
        claim.unpublish(pod)
    with refused("DATA_LOSS", "may be lost"):
        claim.unstage()
    claim.unstage()
    kill_mount(lab.node.mount_pid(claim.stage().id))  # without pods, it is not restarted
    with refused("DATA_LOSS", "may be lost"):
        claim.unstage()


def unstage_in_outage(lab, claim):
    path = claim.stage().publish()
    Path(path, "last").write_bytes(DATA)
    claim.unpublish()
    file = open(claim.staging / "last", "ab")
    file.write(b"1")
    file.flush()
    file.write(b"2")  # reaches the mount at the close, which waits only if the lease has ended
    with concurrent.futures.ThreadPoolExecutor() as pool, stopped(*(lab.pg.node_pid(node) for node in (1, 2, 3))):
        concurrent.futures.wait([pool.submit(file.close)], 3)
        try:
            claim.unstage(timeout=4)
            raise Failure("unstaging succeeds without the cluster")
        except Refused as error:
            check(mount_count(claim.staging) == 1, f"a mount with pending writes is gone: {error}")
    eventually(claim.unstage, "UNAVAILABLE")
    # Between its exit and its end, a process has no command line.
    check(lab.node.mount_pid(claim.id) not in processes_of(str(claim.staging)), "the mount process outlives unstaging")
    wait_for(lambda: lab.node.mount_pid(claim.id) is None, 10, "the end of the mount process")
    claim.detach()


def dead_node(lab, claim):
    """Detaching fences a node that has not unstaged, and it can return."""
    there = Claim(lab, claim.id, lab.other).attach().stage()
    check(Path(there.publish(), "last").read_bytes() == DATA + b"12", "unstaging has lost a write")
    there.detach()
    wait_for(lambda: there.stats().volume_condition.abnormal, 60, "the report of a revoked mount", 1)
    eventually(there.attach().stage, "UNAVAILABLE")
    check(Path(there.publish(), "last").read_bytes() == DATA + b"12", "the node does not recover")
    there.unpublish()
    with refused("DATA_LOSS"):
        there.unstage()


def interrupted_enrollment(lab):
    """The token is used, but the cluster file is not written."""
    claim = Claim(lab, lab.create("interrupted")).attach()
    directory = lab.node.state / "volumes" / hashlib.sha256(claim.id.encode()).hexdigest()[:32]
    directory.mkdir()
    must(["mount", "-t", "tmpfs", "-o", "nr_inodes=3", "full", directory])  # for itself, the record and the key
    with refused("UNAVAILABLE", "No space"):
        claim.stage()
    check(enrolled(lab, claim), "the token is still unused")
    saved = shutil.copytree(directory, lab.work / "saved")
    must(["umount", directory])
    shutil.copytree(saved, directory, dirs_exist_ok=True)
    return claim.stage()


def ended_rights(lab, claim):
    """Writes that can never be committed do not block unstaging, and detaching always revokes."""
    def unstage_after(end):
        file = open(claim.staging / "lost", "wb", buffering=0)
        file.write(DATA[:100000])
        with stopped(lab.node.mount_pid(claim.id)):
            end()
        with contextlib.suppress(OSError):
            file.close()
        wait_for(lambda: call(["stat", "-f", claim.staging]).code != 0, 60, "the mount's failure", 0.2)
        eventually(claim.unstage, "UNAVAILABLE", "DATA_LOSS")
        check(mount_count(claim.staging) == 0 and lab.node.mount_pid(claim.id) is None, "the mount stays")

    (name,) = enrolled(lab, claim)
    lab.web.api("PUT", f"/clients/{name}/rights", volumes=[claim.id.split(":")[0], "default"], root=True)
    tenant = lab.web.sign_in("k8s", PASSWORD)
    as_deleted = {"name": name.split(".", 1)[1], "deleted": True}
    tenant.api("POST", f"/volumes/{claim.id.split(':')[0]}/clients/revoke", 403, **as_deleted)
    tenant.api("POST", "/volumes/none/clients/revoke", **as_deleted)
    lab.web.sign_in()
    check(name in enrolled(lab, claim), "a tenant revoked the client of a live volume as if that were deleted")
    unstage_after(claim.detach)
    check(not enrolled(lab, claim), "a client with changed rights is not revoked")
    claim.attach().stage()
    unstage_after(lambda: lab.controller.DeleteVolume(volume_id=claim.id))
    claim.detach()
    check(not enrolled(lab, claim), "a client of a deleted volume is not revoked")


def with_cluster_file(lab):
    driver = Driver(lab.work, "single", "--cluster", lab.pg.cluster_file)
    volume = driver.CreateVolume(name="single", volume_capabilities=[capability()]).volume.volume_id
    with refused("NOT_FOUND"):
        Claim(lab, volume + "0", driver).stage()
    claim = Claim(lab, volume, driver).stage()
    Path(claim.publish(), "file").write_bytes(DATA)
    claim.unpublish()
    claim.unstage()
    driver.DeleteVolume(volume_id=volume)
    driver.kill()


@contextlib.contextmanager
def own_cgroup(work):
    """One below this process's, of 1 GiB if it can have a limit. None if there can be none."""
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    parent = "/sys/fs/cgroup" + ("/memory" + groups["memory"] if "memory" in groups else groups.get("", "/none"))
    top = Path(parent, os.path.basename(work))
    try:
        (top / "driver").mkdir(parents=True)
    except OSError:
        note("without cgroups")
        yield None
        return
    (top / POD).mkdir()
    for file in ("memory.limit_in_bytes", "memory.max"):
        if (top / file).exists():
            (top / file).write_text(str(1024 * MIB))
    try:
        yield top
    finally:
        for group in [each for each in top.iterdir() if each.is_dir()] + [top]:
            for pid in (group / "cgroup.procs").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    kill_mount(int(pid))
            wait_for(lambda group=group: call(["rmdir", group]).code == 0, 60, f"the removal of {group}")


def run(context):
    need_driver()
    with own_cgroup(context.work) as cgroup:
        lab = Lab(context.work, cgroup)
        try:
            claims(lab)
            retention(lab, copies(lab, sharing(lab)))
            static_directories(lab)
            claim = Claim(lab, lab.create("traps", 64 * MIB)).attach()
            repetitions_and_cleanup(claim)
            fs_group(claim)
            fs_group_zero(lab)
            if cgroup:
                in_cgroups(lab, claim)
            for part in (restart_and_upgrade, hung_mount, killed_mount, unstage_in_outage, dead_node):
                part(lab, claim)
            ended_rights(lab, interrupted_enrollment(lab))
            with_cluster_file(lab)
        except Exception:
            for driver in (lab.controller, lab.node, lab.other):
                note(f"{driver.name}: {driver.log.read_text()[-1500:]}")
            raise
    for file in [*lab.work.glob("*.log"), *lab.work.glob("node*.state/volumes/*/*")]:
        text = file.read_text()
        check(PASSWORD not in text and "cfs1-" not in text and "\nsecret" not in text, f"{file} has a secret")
    lab.controller.kill()
    lab.other.kill()
    must(["umount", lab.kubelet])
    lab.pg.destroy()
