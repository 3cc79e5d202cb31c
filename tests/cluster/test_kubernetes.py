"""Real pods use the Helm chart, from a claim to a restored snapshot, and write through restarts and an upgrade.

$CLAUDEFS_CSI_TOOLS is a directory with static builds of csi-provisioner, csi-attacher, csi-resizer, csi-snapshotter and
snapshot-controller, and with the definitions of snapshots in crd/.
"""
import json
import os
import re
import shutil
from pathlib import Path

import sandbox
from csi_driver import PROGRAM, need_driver
from kubernetes_node import PROGRAMS, add_image, apply, kubectl, load_image, start_containerd, start_kubernetes
from lib import ROOT, Playground, Skip, call, check, claudefs, kill_mount, living, must, note, wait_for

SCENARIO = {"area": "kubernetes", "limit": 1500, "gate": False}
DEPLOY = Path(ROOT, "deploy/kubernetes")
# Keeps its file open. The path is opened again only after a failure, which the file `failed` records.
WRITER = """trap exit TERM; n=0; exec 3>>/data/$HOSTNAME
while sleep 0.3; do
  echo $((n += 1)) >&3 || until echo >>/data/failed-$HOSTNAME && command exec 3>>/data/$HOSTNAME; do sleep 1; done
done"""


def claim(name, size="64Mi", **more):
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
            "spec": {"storageClassName": "claudefs", "accessModes": ["ReadWriteMany"],
                     "resources": {"requests": {"storage": size}}, **more}}


def pod(name, claim_name, script, user):
    mount = {"name": "data", "mountPath": "/data", "mountPropagation": "HostToContainer"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
            "spec": {"restartPolicy": "Never", "securityContext": {"runAsUser": user, "fsGroup": 2000},
                     "containers": [{"name": "c", "image": "busybox:1.36", "command": ["/bin/sh", "-c", script],
                                     "volumeMounts": [mount]}],
                     "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim_name}}]}}


def wait_until(what, field, value):
    kubectl("wait", "--timeout=300s", f"--for=jsonpath={{{field}}}={value}", *what.split())


def build_images(work):
    """Two that differ only in the time of the executable, so that the second upgrades mounts."""
    root = work / "package"
    must(["install", "-D", claudefs(), root / "usr/bin/claudefs"])
    (root / "DEBIAN").mkdir()
    (root / "DEBIAN/control").write_text("Package: claudefs\nVersion: 0\nArchitecture: all\n")
    (driver,) = PROGRAM.parent.glob("*.deb")
    for tag in (1, 2):
        os.utime(root / "usr/bin/claudefs", (tag, tag))
        must(["dpkg-deb", "-Znone", "--build", root, "claudefs.deb"])
        must([DEPLOY / "make-image", "claudefs.deb", driver, f"docker-archive:driver.tar:localhost/driver:{tag}"], 400)
        load_image("driver.tar")


def install(work, pg, tools):
    sign_in = start_kubernetes(work)
    kubectl("create", "-f", tools / "crd")
    kubectl("wait", "--for=condition=Established", "crd", "--all")
    sandbox.start("snapshots", tools / "snapshot-controller", sign_in, "--feature-gates=CSIVolumeGroupSnapshot=false")
    sandbox.start("web", claudefs(), "web", "--cluster", pg.cluster_file, "--state", "web", "--metrics", "off",
                  "--listen", f"{sandbox.ADDRESS}:7443")
    wait_for(lambda: "serving" in Path("web.log").read_text(), 120, "the gateway")
    secret = must([DEPLOY / "make-account", f"https://{sandbox.ADDRESS}:7443", "--certificate", "web/certificate.pem"],
                  data=Path("web/initial-password").read_bytes()).out
    apply(json.loads(secret))
    kubectl("apply", "--dry-run=server", "-f", DEPLOY / "manifests.yaml")
    helm("install", 1)
    kubectl("apply", "-f", DEPLOY / "example.yaml")
    wait_until("pod/example", ".status.phase", "Succeeded")
    kubectl("delete", "--wait=false", "-f", DEPLOY / "example.yaml")


def helm(verb, tag):
    must(["helm", verb, "claudefs", DEPLOY / "chart", "-n", "kube-system", f"--set=image=localhost/driver:{tag}"], 300)


def plugin_is_ready():
    kubectl("-n", "kube-system", "rollout", "status", "--timeout=300s", "daemonset/claudefs-csi-node")


def volumes(pg):
    listed = json.loads(must([claudefs(), "volume", "list", "--json", "--cluster", pg.cluster_file]).out)
    return [each["name"] for each in listed if each["state"] == "active" and each["name"] != "default"]


def write_through_faults(pg):
    apply(claim("shared"), pod("a", "shared", WRITER, 1001), pod("b", "shared", WRITER, 1002))
    wait_until("pod/a pod/b", ".status.phase", "Running")
    persistent = kubectl("get", "pvc/shared", "-o=jsonpath={.spec.volumeName}")
    (name,) = (each for each in volumes(pg) if persistent in each)
    records = Path("/var/lib/claudefs-csi").glob("volumes/*/record.json")
    (record,) = (each for each in records if name in each.read_text())
    pid_file, view = record.with_name("pid"), Path(pg.mount_again("view", volume=name))

    def lines(writer):
        return must(["cat", view / writer]).out.split()

    def both_write(after):
        before = {writer: len(wait_for(lambda writer=writer: lines(writer), 120, "a file")) for writer in "ab"}
        wait_for(lambda: all(len(lines(writer)) > before[writer] + 3 for writer in "ab"), 180,
                 f"writes after {after}", 2)
        note(f"both pods write after {after}")

    both_write("their start")
    top = [claudefs(), "top", "--cluster", pg.cluster_file]
    wait_for(lambda: all(f"pod default/{writer}" in must(top).out for writer in "ab"), 60, "the pods in top", 2)
    first = living(pid_file)
    kubectl("-n", "kube-system", "delete", "pod", "-l", "app.kubernetes.io/name=claudefs-csi-node")
    plugin_is_ready()
    both_write("a restart of the plugin")
    check(living(pid_file) == first, "the mount has not survived the plugin")
    pg.kill(1)
    both_write("the death of a storage node")
    pg.start(1)
    helm("upgrade", 2)
    wait_for(lambda: living(pid_file) not in (first, None), 300, "the upgrade of the mount", 1)
    both_write("an upgrade")
    for writer in "ab":
        written = lines(writer)
        check(written == [str(1 + n) for n in range(len(written))], f"{writer} has lost a write")
    check(not list(view.glob("failed-*")), "a write has failed")
    kill_mount(living(pid_file))
    wait_for(lambda: len(list(view.glob("failed-*"))) == 2, 180, "the repair of the mount", 2)
    both_write("kill -9 of the mount")
    pg.umount(view)


def resize_and_restore():
    apply(claim("shared", "128Mi"),
          {"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot", "metadata": {"name": "s"},
           "spec": {"volumeSnapshotClassName": "claudefs", "source": {"persistentVolumeClaimName": "shared"}}})
    wait_until("pvc/shared", ".status.capacity.storage", "128Mi")
    wait_until("volumesnapshot/s", ".status.readyToUse", "true")
    sources = {"restored": {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "s"},
               "cloned": {"kind": "PersistentVolumeClaim", "name": "shared"}}
    for name, source in sources.items():
        apply(claim(name, "128Mi", dataSource=source),
              pod(name, name, "grep -qx 5 /data/a && touch /data/new && df -k /data | grep -w 131072", 1003))
    wait_until("pod/restored pod/cloned", ".status.phase", "Succeeded")


def inside(work):
    tools = Path(os.environ["CLAUDEFS_CSI_TOOLS"])
    start_containerd(work)
    build_images(work)
    for image, name in re.findall(r"(registry\S+/(csi-\w+):\S+)", (DEPLOY / "chart/values.yaml").read_text()):
        add_image(image, tools / name)
    pg = Playground(str(work), size="1GiB", mount=False).up()
    pg.wait_level()
    try:
        install(work, pg, tools)
        write_through_faults(pg)
        resize_and_restore()
        kubectl("delete", "pod,volumesnapshot,pvc", "--all", "--timeout=300s")
        wait_for(lambda: not volumes(pg), 300, "the deletion of the volumes", 3)
    except Exception:
        note(call(["kubectl", "get", "-A", "pod,pvc,volumeattachment,event"]).out[-6000:])
        for log in Path("/var/log/pods").glob("*/*/*.log"):
            note(f"--- end of {log}\n{log.read_text()[-1200:]}")
        raise
    return must(["kubelet", "--version"]).out.strip()


def run(context):
    need_driver()
    os.environ["PATH"] += f":{ROOT}/build/conda/bin"
    if not all(map(shutil.which, PROGRAMS)) or not list(PROGRAM.parent.glob("*.deb")):
        raise Skip("run tools/setup kubernetes, and csi/build --package")
    rendered = must(["helm", "template", "claudefs", DEPLOY / "chart", "-n", "kube-system", "--set",
                     "image=claudefs-csi:0.5.0"]).out
    check(rendered == (DEPLOY / "manifests.yaml").read_text(), "manifests.yaml is not what the chart gives")
    if not os.environ.get("CLAUDEFS_CSI_TOOLS"):
        raise Skip("CLAUDEFS_CSI_TOOLS is not set")
    return sandbox.run_inside(context, __name__)
