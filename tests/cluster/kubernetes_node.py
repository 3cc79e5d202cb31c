"""A Kubernetes of one node, for the sandbox."""
import hashlib
import json
import shutil
import tarfile
from pathlib import Path

import sandbox
from lib import call, must, wait_for

PROGRAMS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kubectl", "helm",
            "containerd", "runc", "buildah", "busybox")
SERVICE_ADDRESS = "10.96.0.1"  # there is no kube-proxy, so the API server listens here itself
CONTROLLERS = ("daemonset,deployment,replicaset,garbagecollector,serviceaccount,root-ca-cert-publisher,nodelifecycle,"
               "attachdetach,persistentvolume-binder,pvc-protection,pv-protection")
CONTAINERD = """version = 2
root = "{work}/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{work}/cni"}}
"""
NETWORK = {"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": True,
           "ipam": {"type": "host-local", "subnet": "10.88.0.0/24"}}
KUBELET = {"kind": "KubeletConfiguration", "apiVersion": "kubelet.config.k8s.io/v1beta1", "protectKernelDefaults": True,
           "oomScoreAdj": 0, "makeIPTablesUtilChains": False, "failSwapOn": False, "cgroupDriver": "cgroupfs",
           "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%", "nodefs.inodesFree": "0%"},
           "imageGCHighThresholdPercent": 100, "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock"}


def kubectl(*words, **more):
    return must(["kubectl", *words], 400, **more).out


def apply(*objects):
    kubectl("apply", "-f", "-", data=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}).encode())


def load_image(archive):
    must(["ctr", "-n", "k8s.io", "images", "import", archive], 300)
    Path(archive).unlink()


def add_image(name, program, *arguments):
    """An image of one static executable. BusyBox also gets its name `sh`."""
    inside = "/bin/" + Path(program).name
    with tarfile.open("layer.tar", "w", dereference=True) as layer:
        for path in [inside] + ["/bin/sh"] * inside.endswith("busybox"):
            layer.add(program, path)
    with open("layer.tar", "rb") as layer:
        layers = {"type": "layers", "diff_ids": ["sha256:" + hashlib.file_digest(layer, "sha256").hexdigest()]}
    Path("config.json").write_text(json.dumps({"architecture": must(["dpkg", "--print-architecture"]).out.strip(),
                                               "os": "linux", "rootfs": layers,
                                               "config": {"Entrypoint": [inside, *arguments]}}))
    manifest = {"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}
    Path("manifest.json").write_text(json.dumps([manifest]))
    must(["tar", "-cf", "image.tar", "manifest.json", "config.json", "layer.tar"])
    load_image("image.tar")


def start_containerd(work):
    must(["ip", "address", "add", SERVICE_ADDRESS, "dev", "own"])
    Path("cni").mkdir()
    Path("cni/pods.conf").write_text(json.dumps(NETWORK))
    Path("containerd.toml").write_text(CONTAINERD.format(work=work))
    sandbox.start("containerd", "containerd", "--config", "containerd.toml")
    wait_for(Path("/run/containerd/containerd.sock").exists, 120, "containerd")
    add_image("localhost/pause:1", shutil.which("busybox"), "sleep", "1000000")
    add_image("docker.io/library/busybox:1.36", shutil.which("busybox"))


def start_api_server(work):
    """Returns the paths of its certificate and of the administrator's kubeconfig."""
    Path("tokens").write_text("token,admin,admin,system:masters\n")
    must(["openssl", "genrsa", "-out", "accounts.key"])
    certificate, config = work / "certificates/apiserver.crt", work / ".kube/config"
    config.parent.mkdir()
    config.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "c",
        "users": [{"name": "u", "user": {"token": "token"}}],
        "clusters": [{"name": "c", "cluster": {"server": f"https://{sandbox.ADDRESS}",
                                               "certificate-authority": str(certificate)}}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]}))
    sandbox.start("etcd", "etcd", "--data-dir", "/var/lib/etcd")
    sandbox.start("apiserver", "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--cert-dir=certificates",
                  f"--advertise-address={sandbox.ADDRESS}", "--secure-port=443", "--allow-privileged",
                  "--service-cluster-ip-range=10.96.0.0/24", "--token-auth-file=tokens", "--authorization-mode=RBAC",
                  "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
                  "--service-account-issuer=https://host1", "--watch-cache=false")
    wait_for(lambda: call(["kubectl", "get", "--raw", "/readyz"]).code == 0, 300, "the API server", 5)
    return certificate, config


def start_kubernetes(work):
    """Returns the option with which a component signs in."""
    certificate, config = start_api_server(work)
    Path("kubelet.json").write_text(json.dumps(KUBELET))
    sign_in = f"--kubeconfig={config}"
    sandbox.start("controllers", "kube-controller-manager", sign_in, "--leader-elect=false", "--secure-port=0",
                  f"--controllers={CONTROLLERS}", f"--root-ca-file={certificate}")
    sandbox.start("scheduler", "kube-scheduler", sign_in, "--leader-elect=false", "--secure-port=0")
    sandbox.start("kubelet", "kubelet", sign_in, "--config=kubelet.json", f"--node-ip={sandbox.ADDRESS}")
    return sign_in
