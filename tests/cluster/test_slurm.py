"""A real slurmd runs an MPI-IO job on two mounts, with the shipped hook for scratch space and warming.

The job is the opening example of docs/slurm.md, and the hooks for scratch space are set as printed there.
"""
import json
import os
import shutil
from pathlib import Path

import guides
import sandbox
from lib import HERE, ROOT, Playground, Skip, call, check, claudefs, mount_metrics, must, noise, wait_for

SCENARIO = {"area": "slurm", "limit": 600, "gate": False}
HOOK = "/etc/slurm/claudefs-hook"
USER = ["setpriv", "--reuid=job", "--regid=job", "--init-groups"]
SLURM_CONF = f"""
ClusterName=test
SlurmctldHost=host1
SlurmUser=slurm
StateSaveLocation=/run/slurmctld
SlurmctldPidFile=/run/slurmctld/pid
SlurmdSpoolDir=/run/slurmd
ProctrackType=proctrack/cgroup
SelectType=select/cons_tres
SlurmdParameters=config_overrides
Prolog={HOOK}
NodeName=host1 CPUs=2
PartitionName=all Nodes=host1 Default=YES
"""
TRAIN = """#!/bin/sh -e
test "$*" = "--data {data} --temp-dir $SCRATCH"
cd "$SCRATCH"
if head -c 20M /dev/urandom >too-large; then exit 1; fi
rm too-large
ln -s {work}/pg.mnt/set link
mpirun -n 2 --oversubscribe --bind-to none {work}/mpi_writer {work}/pg.mnt/out/file {work}/second.mnt/out/file
while [ ! -e {work}/enough ]; do date >busy; sleep 0.2; done
"""


def start_slurm(work, pg):
    must(["useradd", "--no-create-home", "--no-log-init", "job"])
    shutil.copy(claudefs(), "/usr/bin/claudefs")
    shutil.copy(f"{ROOT}/deploy/slurm/hook", HOOK)
    Path("/etc/claudefs").mkdir(exist_ok=True)
    Path("/etc/claudefs/slurm.conf").write_text(
        f"SCRATCH={pg.mount}/jobs SCRATCH_VOLUME=default SCRATCH_BYTES=8MiB CLUSTER={pg.cluster_file} WARM_READS=yes")
    Path("/etc/sudoers.d/claudefs").write_text(f"slurm ALL=(root) NOPASSWD: {HOOK}\n")
    hooks = guides.sections("slurm.md")["Scratch space for each job"][0]
    hooks = guides.filled(hooks, "/usr/share/claudefs/slurm/hook", HOOK, HOOK, HOOK)
    Path("/etc/slurm/slurm.conf").write_text(SLURM_CONF + hooks.script)
    Path("/etc/slurm/cgroup.conf").write_text("CgroupPlugin=cgroup/v1\n")
    must(["install", "-d", "-o", "slurm", "/run/slurmctld", "/run/slurmd"])
    must(["install", "-d", "/run/munge", "/var/lib/munge"])
    must(["mungekey", "--create", "--keyfile", work / "munge.key"])
    sandbox.start("munged", "munged", "--foreground", "--force", "--key-file", work / "munge.key")
    wait_for(lambda: call(["munge", "-n"]).code == 0, 60, "munged")
    sandbox.start("slurmctld", "slurmctld", "-D")
    sandbox.start("slurmd", "slurmd", "-D")
    wait_for(lambda: call(["sinfo", "-h", "-o", "%t"]).out.strip() == "idle", 120, "an idle node", 1)


def submit_example(work, data, log):
    """Returns the job's number. The job gets both CPUs of the node, one for each rank."""
    Path("/usr/bin/train").write_text(TRAIN.format(work=work, data=data))
    Path("/usr/bin/train").chmod(0o755)
    (example,) = guides.opening_example("slurm.md")
    script = guides.filled(example, "/data/imagenet", data, data).script
    printed = must([*USER, "env", "SBATCH_EXCLUSIVE=exclusive", f"SBATCH_OUTPUT={log}", "bash", "-ec", script]).out
    return printed.removeprefix("Submitted batch job ").strip()


def age_markers(jobs):
    for marker in [*jobs.glob(".ended-*"), *jobs.glob(".finished-*")]:
        os.utime(marker, (0, 0))


def has_state(job, state):
    return f"JobState={state}" in must(["scontrol", "show", "job", job]).out


def requeued_job(work, jobs):
    """It waits in the queue for longer than the grace period, and then finds its checkpoint."""
    script = f'echo run >>"$SCRATCH/checkpoint"; while [ ! -e {work}/finish ]; do sleep 0.2; done'
    job = must([*USER, "sbatch", "--parsable", "--output=/dev/null", "--wrap", script]).out.strip()
    checkpoint = jobs / job / "checkpoint"
    wait_for(checkpoint.exists, 120, "the first run", 0.5)
    must(["scontrol", "requeuehold", job])
    wait_for(lambda: has_state(job, "PENDING") and list(jobs.glob(f".*-{job}*")), 120, "the epilog", 0.5)
    age_markers(jobs)
    must([HOOK, "sweep"])
    check(checkpoint.exists(), "a waiting job has lost its directory")
    (work / "finish").touch()
    must(["scontrol", "update", f"JobId={job}", "StartTime=now"])
    must(["scontrol", "release", job])
    wait_for(lambda: has_state(job, "COMPLETED"), 240, "the second run", 1)
    check(checkpoint.read_text() == "run\nrun\n", "a requeued job has lost its checkpoint")


def two_clusters(jobs):
    def scratch(job, cluster):
        variables = [f"SLURM_JOB_ID={job}", f"SLURM_CLUSTER_NAME={cluster}", "SLURM_SCRIPT_CONTEXT=prolog_task"]
        return Path(must([*USER, "env", *variables, HOOK]).out.strip().removeprefix("export SCRATCH="))

    def start(job, cluster, restarts="0"):
        must([HOOK, "create", job, uid, uid, cluster, restarts])
        return scratch(job, cluster)

    def end(job, cluster):
        must([HOOK, "end", job, cluster, uid])
        age_markers(jobs)
        must([HOOK, "sweep", cluster])

    uid = must(["id", "-u", "job"]).out.strip()
    (start("20", "test") / "file").touch()
    check(not os.listdir(start("20", "other")), "two clusters share a directory")
    end("20", "other")
    check((scratch("20", "test") / "file").exists() and not scratch("20", "other").exists(), "the wrong job has ended")
    # These began under the hook of 0.4.0.
    must(["install", "-d", "-o", "job", jobs / "23"])
    must([HOOK, "end", "23", "test", uid])
    age_markers(jobs)
    must([HOOK, "sweep", "other"])
    check((jobs / "23").exists(), "a cluster deletes the directory of a job that another may have requeued")
    must([HOOK, "sweep", "test"])
    check(not (jobs / "23").exists(), "an old directory stays after its job's end")
    for job in ("21", "22"):
        must(["install", "-d", "-o", "job", jobs / job])
        (jobs / job / "file").touch()
    check(not os.listdir(start("21", "other")), "a new job gets the directory of a running one")
    end("21", "other")
    check((scratch("21", "test") / "file").exists(), "a job loses its directory in the upgrade")
    end("21", "test")
    check(not (jobs / "21").exists(), "the directory of an older job stays")
    check((start("22", "test", "1") / "file").exists(), "a job that is requeued across the upgrade loses its files")


def full_volume(pg, jobs):
    """The epilog deletes old directories although no byte can be written."""
    must([HOOK, "create", "30", "0", "0", "test", "0"])
    must([HOOK, "create", "31", "0", "0", "test", "0"])
    (jobs / "30/file").write_bytes(noise("full", 2 << 20))
    must(["sync", jobs / "30/file"])
    must([HOOK, "end", "30", "test", "0"])
    age_markers(jobs)
    must([claudefs(), "quota", "set", "--directory", jobs, "--bytes", "1MiB", "--cluster", pg.cluster_file])
    must([HOOK, "end", "31", "test", "0"])
    check(not (jobs / "30.test").exists(), "a full volume is not swept")
    must([claudefs(), "quota", "clear", "--directory", jobs, "--cluster", pg.cluster_file])


def inside(work):
    pg = Playground(str(work), size="1GiB").up()
    pg.wait_level()
    mount, second = Path(pg.mount), Path(pg.mount_again())
    for name in ("jobs", "out", "set"):
        (mount / name).mkdir()
    (mount / "out").chmod(0o777)
    (mount / "set/samples").write_bytes(noise("samples", 4 << 20))
    (mount / "set/private").mkdir(0o700)
    (mount / "latest").symlink_to("set")
    start_slurm(work, pg)
    must(["mpicc", "-o", work / "mpi_writer", f"{HERE}/mpi_writer.c"])
    cold = Path(pg.mount_again("cold"))
    job = submit_example(work, f"{cold}/latest", mount / "out/log")

    def is_busy():
        state = must(["scontrol", "show", "job", job]).out
        if "JobState=FAILED" in state:
            raise RuntimeError(state + (mount / "out/log").read_text())
        return (mount / "jobs" / job / "busy").exists()

    wait_for(is_busy, 240, "the job", 1)
    check("quota exceeded" in (mount / "out/log").read_text(), "the scratch directory has no quota")
    check((second / "out/file").read_bytes() == b"".join(bytes([1 + index]) * 70001 for index in range(32)),
          "the file differs from what the ranks wrote")
    warmed = mount_metrics(f"{pg.directory}/cold.log")['claudefs_client_read_bytes_total{volume="default"}']
    check(warmed >= 4 << 20, f"the prolog has read {warmed} bytes")
    top = [claudefs(), "top", "--json", "--cluster", pg.cluster_file]
    wait_for(lambda: [each["name"] for each in json.loads(must(top).out)["jobs"]] == [f"slurm {job}"], 60, "top", 1)
    (work / "enough").touch()
    wait_for(lambda: "JobState=COMPLETED" in must(["scontrol", "show", "job", job]).out, 120, "the job's end", 1)
    wait_for((mount / f"jobs/.finished-{job}.test").exists, 120, "the epilog", 1)
    must([HOOK, "sweep"])
    check((mount / "jobs" / job / "busy").exists(), "the scratch directory has no grace period")
    os.utime(mount / f"jobs/.finished-{job}.test", (0, 0))
    must([HOOK, "sweep"])
    check(not os.listdir(mount / "jobs"), "the scratch directory stays")
    check((mount / "set/samples").exists(), "the removal has followed a link")
    quotas = json.loads(must([claudefs(), "quota", "report", "--json", "--cluster", pg.cluster_file]).out)
    check(not any(each["limit_bytes"] for each in quotas), f"a quota stays: {quotas}")

    must([*USER, "srun", "--comment=warm=/nonexistent", "true"], 120)
    for owner in ("0", "1", "1"):
        must([HOOK, "create", "7", owner, owner])
        check(not os.listdir(mount / "jobs/7"), "a job gets the files of an earlier one with its number")
        (mount / "jobs/7/file").touch()
    must([HOOK, "end", "7"])
    age_markers(mount / "jobs")
    must([HOOK, "create", "7", "1", "1"])
    must([HOOK, "sweep"])
    check((mount / "jobs/7").exists(), "an earlier job's end removes a running job's directory")
    for number in ("8", "9", "10"):
        (mount / "jobs" / number).mkdir()
        (mount / f"jobs/.ended-{number}").touch()
        os.utime(mount / f"jobs/.ended-{number}", (0, 0))
    due = {f".ended-{number}": number for number in ("8", "9", "10")}
    stuck = next(due[name] for name in os.listdir(mount / "jobs") if name in due)  # the first that is swept
    must(["chattr", "+i", mount / "jobs" / stuck])
    must([HOOK, "sweep"])
    left = set(os.listdir(mount / "jobs"))
    check(left & {"7", *due.values()} == {"7", stuck}, f"one directory stops the sweep: {left}")
    check(call([HOOK, "end", "../set"]).code == 1, "the hook takes a path for a job")
    requeued_job(work, mount / "jobs")
    two_clusters(mount / "jobs")
    full_volume(pg, mount / "jobs")
    return must(["slurmd", "-V"]).out.strip()


def run(context):
    if not all(map(shutil.which, ("slurmd", "slurmctld", "munged", "mpicc", "sudo"))):
        raise Skip("run tools/setup slurm")
    must(["systemd-analyze", "verify", "--man=no", *Path(ROOT, "deploy/slurm").glob("*mount"),
          Path(ROOT, "deploy/slurm/claudefs-enroll.service")])
    return sandbox.run_inside(context, __name__)
