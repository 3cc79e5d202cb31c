"""Default quotas, imports from CSV, paths and names in reports, and alerts to the owners over a soft limit."""
import csv
import errno
import json
import os
import pwd
import time
from pathlib import Path

from gateway import Gateway
from lib import Playground, Skip, call, check, claudefs, clean_environment, must, release, tail, wait_for
from snapshot_tools import admin, new_volume
from test_quota import as_user

SCENARIO = {"area": "space", "limit": 600, "gate": ["defaults", "imports", "volumes"]}


def quota(pg, *arguments, where=None, code=0):
    done = call([claudefs(), "quota", *map(str, arguments), "--cluster", pg.cluster_file], 180, cwd=where or pg.work,
                env=clean_environment(pg.work))
    check(done.code == code, f"claudefs quota {arguments}: exit {done.code}\n{tail(done.out)}{tail(done.err)}")
    return done


def report(pg, volume, *options):
    return json.loads(quota(pg, "report", "--volume", volume, "--json", *options).out)


def open_volume(pg, name, *policy):
    top = Path(new_volume(pg, name, *policy))
    top.chmod(0o777)
    return top


def files_made(top, uid, tries=8):
    codes = [as_user(uid, (top / f"{uid}-{time.time_ns()}").touch) for _ in range(tries)]
    check(set(codes) <= {0, errno.EDQUOT}, f"user {uid} gets the errors {codes}")
    return codes.count(0)


def defaults(pg):
    top = open_volume(pg, "home")
    check(files_made(top, 60001, 2) == 2, "a user without limits is refused")
    must(["sync", top])
    quota(pg, "set", "--default-user", "--inodes", 5, "--bytes", "1MiB", where=top)
    quota(pg, "set", "--volume", "home", "--user", 60003, "--inodes", 7)
    quota(pg, "set", "--volume", "home", "--user", 60004, "--inodes", 0, "--bytes", 0)
    made = [files_made(top, uid) for uid in (0, 60001, 60002, 60003, 60004)]
    check(made == [8, 3, 5, 7, 8], f"root, an old user, a new one and two exceptions make {made} files")
    code = as_user(60005, lambda: (top / "large").write_bytes(bytes(2 << 20)))
    check(code == errno.EDQUOT, f"a write beyond the default gives {code}")
    rows = {row["id"]: (row["limits_from"], row["limit_bytes"]) for row in report(pg, "home") if row["kind"] == "user"}
    wanted = {0: ("none", 0), 60002: ("default", 1 << 20), 60003: ("own", 1 << 20), 60004: ("own", 0)}
    check(wanted.items() <= rows.items(), f"the report has {rows}")
    check("default applies" in quota(pg, "clear", "--volume", "home", "--user", 60004).out,
          "`clear` does not say what applies")
    quota(pg, "set", "--default-group", "--inodes", 2, where=top)
    check((files_made(top, 60004), files_made(top, 60006)) == (0, 2), "a default does not bind")
    quota(pg, "clear", "--default-user", where=top)
    quota(pg, "clear", "--default-group", where=top)
    wait_for(lambda: files_made(top, 60002, 1), 30, "the end of the defaults")


def older_mounts(pg):
    admin(pg, "volume", "create", "older")
    quota(pg, "set", "--volume", "older", "--default-user", "--inodes", 5, "--bytes", "1MiB")
    for uid, variable in ((60001, "CLAUDEFS_LATEST"), (60002, "CLAUDEFS_0_4_0")):
        top = Path(pg.work, variable)
        top.mkdir()
        must([release(variable), "mount", f"{pg.address(1)}/older", top, "--cluster", pg.cluster_file],
             env=clean_environment(pg.work))
        top.chmod(0o777)
        code = as_user(uid, lambda path=top / variable: path.write_bytes(bytes(2 << 20)))
        check((code, files_made(top, uid)) == (errno.EDQUOT, 4), f"the default does not bind a mount of {variable}")
        rows = json.loads(must([release(variable), "quota", "report", "--json", "--cluster", pg.cluster_file]).out)
        (own,) = (row for row in rows if (row["volume_name"], row["kind"], row["id"]) == ("older", "user", uid))
        check(own["limit_inodes"] == 5, f"the report of {variable} lacks the default")


def imports(pg):
    top, file = open_volume(pg, "lab"), Path(pg.work, "limits.csv")
    project = top / 'projects/=sum(1;2), "Zürich"'
    project.mkdir(parents=True)
    must(["sync", project])
    good = ('Kind;Name;Limit bytes;Limit inodes\r\ndefault-user;;1,5 GiB;3\r\nuser;daemon;;6\r\nuser;60001;0;0\r\n'
            'directory;"/projects/=sum(1;2), ""Zürich""";10 MiB;\r\n')
    before = report(pg, "lab")
    for bad in ("user;no such user;1;1", "user;1;1;1", "user;60002;1.07E+11;", "directory;/missing;1;1",
                "user;60002;1"):
        file.write_text(good + bad, "utf-8")
        said = quota(pg, "import", file, where=top, code=1).err
        check("line 6" in said, f"the row {bad} gives {said}")
    file.write_text(good, "utf-16")
    check("--volume" in quota(pg, "import", file, code=1).err, "an import outside a mount guesses the volume")
    shown = quota(pg, "import", file, "--dry-run", where=top).out
    check("lab user daemon: no limits of its own -> limit_bytes 1536MiB, limit_inodes 6\n" in shown, shown)
    check(report(pg, "lab") == before, "a refused import or a dry run has changed something")
    check("changed 4 of 4 quotas in volume 'lab'" in quota(pg, "import", file, where=top).out, "the summary")
    made = [files_made(top, uid) for uid in (pwd.getpwnam("daemon").pw_uid, 60001, 60002)]
    check(made == [6, 8, 3], f"the users make {made} files")
    check(os.statvfs(project).f_blocks * os.statvfs(project).f_frsize == 10 << 20, "the directory has no limit")

    path = f"/projects/{project.name}"
    rows = report(pg, "lab")
    check({path, "daemon"} <= {row.get("path") or row.get("user_name") for row in rows}, f"names are missing in {rows}")
    for words in (["report"], ["report", project], ["show", "--directory", project]):
        check(path in quota(pg, *words).out, f"`quota {words[0]}` does not show the path")
    file.write_text(quota(pg, "report", "--volume", "lab", "--csv").out, "utf-8")
    with file.open(encoding="utf-8", newline="") as written:
        check(path in [row["name"] for row in csv.DictReader(written)], "the CSV file lacks the path")
    check(json.loads(quota(pg, "import", file, "--json").out)["changes"] == [], "importing the report changes quotas")


def volumes(pg):
    top = open_volume(pg, "other")
    said = quota(pg, "set", "--user", 60001, "--bytes", "1GiB", where=top)
    check("volume 'default'" in said.err and "--volume other" in said.err, f"it does not name the volume: {said.err}")
    said = quota(pg, "set", "--user", 60001, "--bytes", "0.4", "--json")
    check(said.err.count("removes a limit") == 1 and json.loads(said.out)[0]["limit_bytes"] == 0,
          f"0.4: {said.out}{said.err}")
    check("user 60001 in volume 'default'" in quota(pg, "clear", "--user", 60001).out,
          "`clear` does not name the volume")


def many_users(pg):
    top, file, count = open_volume(pg, "many"), Path(pg.work, "many.csv"), 50_000
    rows = "".join(f"user,{100_000 + n},1GiB,{1 + n % 7}\n" for n in range(count))
    file.write_text("kind,id,soft_bytes,limit_inodes\n" + rows)
    imported = quota(pg, "import", file, where=top)
    check(files_made(top, 100_000 + count - 1) == 1 + (count - 1) % 7, "the last row does not bind")
    listed = quota(pg, "report", "--volume", "many", "--csv")
    check(listed.out.count(",1GiB,") == count, "rows are missing")
    return f"{count} users: import {imported.seconds:.1f} s, report {listed.seconds:.1f} s"


def alerts(pg):
    """There are more owners than alerts of one kind may be raised, and the mail to one of them fails."""
    top, mails = open_volume(pg, "soft"), Path(pg.work, "mails")
    refused, director, *users = [user for user in pwd.getpwall() if user.pw_uid != 0][:13]
    (mails / refused.pw_name).mkdir()
    (top / "genome").mkdir()
    os.chown(top / "genome", director.pw_uid, -1)
    quota(pg, "set", "--directory", top / "genome", "--soft-inodes", 1)
    quota(pg, "set", "--default-user", "--soft-inodes", 1, where=top)
    (top / "genome/data").touch()
    for user in (refused, *users):
        files_made(top, user.pw_uid, 2)

    def has_mail(name, text):
        return (mails / name).exists() and text in (mails / name).read_text()

    wanted = [(user.pw_name, f"user {user.pw_name} in volume 'soft' is over") for user in users]
    wanted += [(director.pw_name, "directory /genome in volume 'soft' is over"),
                ("others", f"user {refused.pw_name} in")]
    wait_for(lambda: all(has_mail(*each) for each in wanted), 240, "a mail to each owner", 1)
    status = pg.status()
    check(status["cluster"]["state"] == "healthy" and f"{len(wanted)} quotas are over" in str(status["alerts"]),
          str(status["alerts"]))
    check(len(report(pg, "soft", "--over")) == len(wanted), "--over lists others")
    (top / "genome/data").unlink()
    wait_for(lambda: has_mail(director.pw_name, "no longer over"), 240, "the end of the alert", 1)
    events = json.loads(admin(pg, "events", "--kind", "soft_quota", "--json").out)
    of_directory = [(each["type"], each["owner"]["uid"]) for each in events if each["quota"]["name"] == "/genome"]
    check(sorted(of_directory) == [("cleared", director.pw_uid), ("raised", director.pw_uid)],
          f"the events are {events}")
    check(len(events) == len(wanted) + 1, f"{len(events)} events for {len(wanted)} quotas")
    web = Gateway(pg).sign_in()
    for role in ("viewer", "operator"):
        web.api("POST", "/users", name=role, role=role, password="a long password")
    for role in ("viewer", "operator"):
        page = json.dumps(web.sign_in(role, "a long password").api("GET", "/events?kind=soft_quota"))
        check("directory" in page and ("genome" in page) == (role == "operator"), f"the {role} sees {page}")


def tenant_alerts(pg):
    """The servers' user with the UID of a tenant's user must not learn the tenant's paths."""
    admin(pg, "tenant", "create", "guests")
    top, mails = open_volume(pg, "guest", "tenant=guests"), Path(pg.work, "mails")
    (top / "merger").mkdir()
    os.chown(top / "merger", pwd.getpwnam("nobody").pw_uid, -1)
    quota(pg, "set", "--directory", top / "merger", "--soft-inodes", 1)
    quota(pg, "set", "--volume", "guest", "--user", "nobody", "--soft-inodes", 1)
    quota(pg, "set", "--volume", "guest", "--group", 0, "--soft-inodes", 1)
    (top / "merger/data").touch()
    os.chown(top / "merger/data", pwd.getpwnam("nobody").pw_uid, -1)

    def recipients():
        return [mail.name for mail in mails.iterdir() if mail.is_file() and "/merger" in mail.read_text()]

    wait_for(recipients, 240, "the alert", 1)
    check(recipients() == ["others"], f"the alert went to {recipients()}")

    def quotas():
        events = json.loads(admin(pg, "events", "--kind", "soft_quota", "--json").out)
        return {each["quota"]["kind"]: each["quota"]["name"] for each in events if each["volume"] == "guest"}

    wait_for(lambda: len(quotas()) == 3, 240, "the alerts of the user and the group", 1)
    check(quotas() == {"directory": "/merger", "user": None, "group": None}, f"the alerts name {quotas()}")


def run(context):
    if os.geteuid() != 0:
        raise Skip("other users need root")
    Path(context.work, "mails").mkdir()
    pg = Playground(context.work, nodes=1, size="1GiB", mount=False)
    pg.variables = {"CLAUDEFS_ALERT_COMMAND": f"cat >> '{context.work}/mails/'${{CLAUDEFS_OWNER:-others}}"}
    pg.up().admit_older_clients()
    pg.wait_level()
    for step in (defaults, older_mounts, imports, volumes, many_users, alerts, tenant_alerts):
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, pg, limit=500)
    pg.fsck()
