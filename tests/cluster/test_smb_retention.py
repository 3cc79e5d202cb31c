"""No SMB request changes a retained file. Each also runs on a plain file, which shows that it would have an effect."""
import os
from pathlib import Path
from typing import Any

from lib import Playground, call, check, clean_environment
from smb_server import Samba, prepare
from snapshot_tools import admin, new_volume

SCENARIO = {"area": "smb", "limit": 400, "gate": False}
ATTEMPTS = [["smbclient", "-c", command] for command in (
    "put longer {}", "put empty {}", "reput longer {}", "put longer {}:stream", "del {}", "rename {0} {0}.new",
    "rename {0}.other {0} -f", "hardlink {0} {0}.link", "setmode {} +h", "setea {} new 1", "setea {} old",
    "utimes {} -1 -1 2001:01:01-01:01:01 -1")]
ATTEMPTS += [["smbcacls", "{}", *options] for options in (
    ["--add", "ACL:S-1-22-1-1:ALLOWED/0/FULL"], ["--chown", "S-1-22-1-1"], ["--chgrp", "S-1-22-2-1"])]


def state(file: Path) -> object:
    if not file.exists():
        return None
    attributes = {name: os.getxattr(file, name) for name in os.listxattr(file)}
    return file.stat()[:7], file.stat().st_mtime_ns, attributes, file.read_bytes()


def run(context: Any) -> None:
    prepare()
    pg = Playground(context.work, size="1GiB").up()
    pg.wait_level()
    top = Path(new_volume(pg, "worm", "retention=on"))
    smb = Samba(context.work)
    smb.share("data", top)
    (smb.directory / "longer").write_text("longer than the content")
    (smb.directory / "empty").touch()

    def new_file(name: str) -> Path:
        (top / name).write_text("content")
        (top / f"{name}.other").write_text("other")
        os.setxattr(top / name, "user.old", b"1")
        return top / name

    retained = new_file("retained")
    admin(pg, "retention", "hold", str(retained))
    wrong = []
    for number, (program, *words) in enumerate(ATTEMPTS):
        for file in (new_file(str(number)), retained):
            before, arguments = state(file), [word.format(file.name) for word in words]
            done = call([*smb.command(program, user="root"), *arguments], 120, cwd=smb.directory,
                        env=clean_environment(pg.work))
            said, kept = done.out + done.err, state(file) == before
            hides_error = "setmode" in words[1]  # Samba 4.17 drops the EPERM of a DOS attribute
            if kept != (file == retained) or (not hides_error and kept != ("NT_STATUS_" in said)):
                wrong.append(f"{arguments} {'keeps' if kept else 'changes'} the file, and says {said!r}")
    check(not wrong, "\n".join(wrong))
    check(smb.get("retained") == b"content", "SMB does not read the retained file")
    smb.stop()
    pg.destroy()
