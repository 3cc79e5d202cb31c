"""What a package has besides the executable comes out of `--help`: a manual page for each command, completion, an example of server.toml."""
import os
import re
import shutil
import tomllib

from lib import call, check, claudefs, must

SCENARIO = {"area": "admin", "limit": 60, "gate": True}

TOOL = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "tools", "from-help")


def run(context):
    must([TOOL, claudefs(), context.work], 60)
    share = os.path.join(context.work, "share")
    pages = os.path.join(share, "man", "man1")
    commands = re.findall(r"^  ([a-z]+) ", call([claudefs(), "--help"], 20).out.split("Subcommands:")[1], re.M)
    check(len(commands) > 10, "--help lists the commands %s" % commands)
    for command in commands:
        page = os.path.join(pages, "claudefs-%s.1" % command)
        check(os.path.exists(page), "%s has no manual page" % command)
        if shutil.which("groff"):
            warned = call(["groff", "-man", "-Tutf8", "-ww", page], 20).err
            check(not warned, "the manual page of %s: %s" % (command, warned))
    with open(os.path.join(share, "doc", "claudefs", "server.toml")) as f:
        text = f.read()
    check(tomllib.loads(text) == {}, "the example sets something")
    keys = tomllib.loads(re.sub(r"^#(?=[a-z-]+ = )", "", text, flags=re.M))
    check({"data", "node", "size", "log-level"} <= set(keys), "the example has the keys %s" % sorted(keys))
    return "%d pages, %d keys" % (len(commands) + 1, len(keys))
