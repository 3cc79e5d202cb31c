"""Runs claudefs-csi, and calls it over gRPC as the kubelet and the sidecars do."""
import contextlib
import importlib
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from lib import IS_ROOT, ROOT, Failure, Skip, check, claudefs, clean_environment, living, must, wait_for

PROGRAM = Path(ROOT, "build/csi/claudefs-csi")
PASSWORD = "the password of the driver"
MIB = 1 << 20


def need_driver():
    if not IS_ROOT:
        raise Skip("needs root, to bind mounts")
    if not PROGRAM.exists():
        raise Skip("run tools/setup csi, and csi/build")


def make_account(web, directory, tenant="k8s"):
    """A tenant, and the files of its administrator."""
    web.api("POST", "/tenants", name=tenant)
    web.api("POST", "/users", name=tenant, role="admin", password=PASSWORD, tenant=tenant)
    directory.mkdir()
    for name, text in (("url", web.url), ("user", tenant), ("password", PASSWORD)):
        Path(directory, name).write_text(text)
    shutil.copy(Path(web.state, "certificate.pem"), directory / "ca.crt")
    return directory


def capability(mode="MULTI_NODE_MULTI_WRITER", **mount):
    return {"mount": {"fs_type": "claudefs", **mount}, "access_mode": {"mode": mode}}


def mount_count(path):
    return sum(line.split()[4] == str(path) for line in Path("/proc/self/mountinfo").read_text().splitlines())


class Refused(Failure):
    def __init__(self, method, code, text):
        super().__init__(f"{method}: {code}: {text}")
        self.code = code


@contextlib.contextmanager
def refused(code, words=""):
    try:
        yield
    except Refused as error:
        check(error.code == code and words in str(error), f"expected {code} with '{words}', not {error}")
    else:
        raise Failure(f"a call succeeds instead of failing with {code} '{words}'")


class Driver:
    """driver.CreateVolume(name=...) makes that call."""

    def __init__(self, work, name, *options, cgroups=()):
        if not Path(work, "csi_pb2.py").exists():
            must(["protoc", "-I", f"{ROOT}/csi", f"--python_out={work}", "csi.proto"])
        if str(work) not in sys.path:
            sys.path += [str(work), "/usr/lib/python3/dist-packages"]  # python3 may not be the distribution's
        os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # its handlers can delay each command that a test starts
        self.api, self.grpc = importlib.import_module("csi_pb2"), importlib.import_module("grpc")
        self.work, self.name, self.options, self.cgroups = work, name, options, cgroups
        self.socket, self.log = Path(work, f"{name}.sock"), Path(work, f"{name}.log")
        self.state = Path(f"{self.socket}.state")
        self.start()

    def start(self, executable=None):
        argv = [PROGRAM, "--endpoint", f"unix://{self.socket}", "--node-id", self.name,
                "--claudefs", executable or claudefs(), *self.options]
        with open(self.log, "a") as log:
            self.process = subprocess.Popen(argv, stderr=log, env=clean_environment(self.work), start_new_session=True)
        for cgroup in self.cgroups:
            Path(cgroup, "cgroup.procs").write_text(str(self.process.pid))
        self.node_id = wait_for(self.ask_id, 120, f"the start of {self.name}")

    def ask_id(self):
        if self.process.poll() is not None:
            raise RuntimeError(f"the driver has ended: {self.log.read_text()}")
        return self.NodeGetInfo().node_id

    def kill(self):
        """As the end of its container does."""
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        for cgroup in self.cgroups:
            for pid in Path(cgroup, "cgroup.procs").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)

    def record(self, volume_id):
        (record,) = (each for each in self.state.glob("volumes/*/record.json") if f'"{volume_id}"' in each.read_text())
        return record

    def mount_pid(self, volume_id):
        return living(self.record(volume_id).with_name("pid"))

    def __getattr__(self, name):
        (method,) = (each for service in self.api.DESCRIPTOR.services_by_name.values() for each in service.methods
                     if each.name == name)
        request, response = getattr(self.api, method.input_type.name), getattr(self.api, method.output_type.name)

        def call(timeout=120, **fields):
            options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
            with self.grpc.insecure_channel(f"unix://{self.socket}", options) as channel:
                stub = channel.unary_unary(f"/{method.containing_service.full_name}/{name}",
                                           request.SerializeToString, response.FromString)
                try:
                    return stub(request(**fields), timeout=timeout)
                except self.grpc.RpcError as error:
                    raise Refused(name, error.code().name, error.details()) from None

        return call
