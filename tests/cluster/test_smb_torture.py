"""smbtorture passes on ClaudeFS whatever it passes with plain Samba on the local disk, except for batch oplocks."""
import re
from pathlib import Path

from lib import Playground, call, check, note
from smb_server import Samba, prepare

SCENARIO = {"area": "smb", "limit": 1800, "gate": False}
GROUPS = ["read", "rw", "lock", "rename", "dir", "sharemode", "streams"]
# They begin by asserting that they got a batch oplock, and shares grant only level II.
NEED_OPLOCK = {"replay_smb3_specification_durable", "replay_smb3_specification_multi"}


def compare(smb: Samba, roots: dict[str, Path], group: str) -> str:
    results = {}
    for place, root in roots.items():
        share = f"{place}-{group}"
        (root / share).mkdir()
        if place == "claudefs":
            smb.share(share, root / share)
        else:
            with smb.config.open("a") as config:
                config.write(f"[{share}]\npath = {root / share}\nread only = no\nvfs objects = streams_xattr\n")
        said = call([*smb.command("smbtorture", share, "root"), f"smb2.{group}"], 900, cwd=smb.directory).out
        found = re.findall(r"^(success|failure|error|skip): (\S+)(?: \[\n(.*))?", said, re.M)
        results[place] = {name: (outcome, why) for outcome, name, why in found}
    passed = {place: {name for name in each if each[name][0] == "success"} for place, each in results.items()}
    check(passed["disk"], "nothing passes on the local disk")
    for name in sorted(set(results["disk"]) - passed["disk"]):
        note(f"{name}: {results['disk'][name][0]} on the local disk")
    worse = {name: results["claudefs"].get(name) for name in passed["disk"] - passed["claudefs"] - NEED_OPLOCK}
    check(not worse, f"only on ClaudeFS: {worse}")
    return f"of {len(results['disk'])}: {len(passed['claudefs'])} pass, {len(passed['disk'])} on the local disk"


def run(context) -> None:
    prepare()
    pg, smb = Playground(context.work, size="1GiB").up(), Samba(context.work)
    roots = {"disk": Path(context.work), "claudefs": Path(pg.mount)}
    for group in context.only or GROUPS:
        context.steps.run(group, compare, smb, roots, group, limit=1200)
    smb.stop()
    pg.fsck()
