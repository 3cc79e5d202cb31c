"""The opening example of docs/kubernetes.md works as printed, with a real API server.

An archive stands in for the registry. No pod starts: that needs the sidecars of the scenario `kubernetes`.
"""
import json
import os
import shutil
import tarfile
from pathlib import Path

import guides
import sandbox
from csi_driver import PROGRAM, need_driver
from kubernetes_node import PROGRAMS, kubectl, start_api_server
from lib import ROOT, Playground, Skip, check, claudefs, must, wait_for

SCENARIO = {"area": "kubernetes", "limit": 600, "gate": False}
REGISTRY = "registry.example.com"
WEB_STATE = Path("/var/lib/claudefs-web")


def provide_packages(home):
    root = home / "package"
    must(["install", "-D", claudefs(), root / "usr/bin/claudefs"])
    (root / "DEBIAN").mkdir()
    (root / "DEBIAN/control").write_text("Package: claudefs\nVersion: 0\nArchitecture: all\n")
    must(["dpkg-deb", "-Znone", "--build", root, home / "claudefs_0_all.deb"])
    shutil.copy(max(PROGRAM.parent.glob("*.deb"), key=os.path.getmtime), home)


def get(*words):
    return json.loads(kubectl("get", "-o=json", *words))


def check_references(archive):
    """What one command of the example names, another has made."""
    with tarfile.open(archive) as image:
        (manifest,) = json.load(image.extractfile("manifest.json"))
    node, controller = (get("-n", "kube-system", name)["spec"]["template"]["spec"]
                        for name in ("daemonset/claudefs-csi-node", "deployment/claudefs-csi-controller"))
    for pod in (node, controller):
        check(pod["containers"][0]["image"] in manifest["RepoTags"], f"the driver's image is not {manifest}: {pod}")
    (account,) = (each["secret"]["secretName"] for each in controller["volumes"] if "secret" in each)
    check("ca.crt" in get("-n", "kube-system", "secret", account)["data"], "the account lacks the certificate")
    storage_class = get("storageclass", get("pvc/example")["spec"]["storageClassName"])
    get("csidriver", storage_class["provisioner"])
    get("pod/example")


def inside(work):
    provide_packages(work)
    pg = Playground(str(work), size="1GiB", mount=False).up()
    pg.wait_level()
    sandbox.start("web", claudefs(), "web", "--cluster", pg.cluster_file, "--state", WEB_STATE, "--metrics", "off",
                  "--listen", f"{sandbox.ADDRESS}:7443")
    start_api_server(work)
    kubectl("create", "serviceaccount", "default")  # in place of the controller manager
    wait_for(lambda: "serving" in Path("web.log").read_text(), 120, "the gateway")
    shutil.copytree(Path(ROOT, "deploy/kubernetes"), work / "kubernetes")
    (example,) = guides.opening_example("kubernetes.md")
    example = guides.filled(example, REGISTRY, f"docker-archive:{work}/driver.tar:{REGISTRY}", REGISTRY)
    password = guides.answering((WEB_STATE / "initial-password").read_text().strip())
    guides.Reader(work / "kubernetes", dict(os.environ)).follow([example], lambda _: password, 400)
    check_references(work / "driver.tar")


def run(context):
    need_driver()
    os.environ["PATH"] += f":{ROOT}/build/conda/bin"
    if not all(map(shutil.which, PROGRAMS)) or not list(PROGRAM.parent.glob("*.deb")):
        raise Skip("run tools/setup kubernetes, and csi/build --package")
    return sandbox.run_inside(context, __name__)
