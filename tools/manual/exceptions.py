"""What a rule of tools/check-docs passes over, and why. An entry that no rule needs any more is reported."""

EXCEPTIONS: dict[str, str] = {
    "src/app/commands/server.cpp: outcome.error().text": "an error that ends a server, as any command prints it",
    "src/app/commands/mount.cpp: outcome.error().text": "an error that ends a mount, as any command prints it",
    "src/app/mount/mount_daemon.cpp: outcome.error().text": "an error that ends a mount, as any command prints it",
    "src/access/fuse/detail/session.cpp: agreed.error().text": "the same error ends the mount",
    "src/manage/reports/rack_report.cpp: ...... metadata shards": "a part of the alert about racks",
}
used: set[str] = set()


def is_exception(what: str) -> bool:
    if what not in EXCEPTIONS:
        return False
    used.add(what)
    return True


def unused() -> list[str]:
    return [f"tools/manual/exceptions.py: no rule needs the exception '{what}': remove it"
            for what in EXCEPTIONS if what not in used]
