"""The object store with a real S3 server: tested, set, used by all nodes, refused where it must be, and turned off."""
import json
import os
import pty
import select
import subprocess
import time

import tier_steps
from lib import Playground, call, check, claudefs, clean_environment, wait_for
from stores import CheckingStore, Store

SCENARIO = {"area": "store", "limit": 300, "gate": False}


def tier_of(pg, verb, *more, code=0):
    """`claudefs tier VERB` that needs no store."""
    done = call([claudefs(), "tier", verb, "--cluster", pg.cluster_file] + list(more), 60, env=clean_environment(pg.work))
    check(done.code == code, "claudefs tier %s: exit %d\n%s%s" % (verb, done.code, done.out, done.err))
    return done


def status_of(pg):
    return json.loads(tier_of(pg, "status", "--json").out)


def refused(done, words):
    check(done.code == 1 and words in done.err, "exit %d, and not \"%s\": %s%s" % (done.code, words, done.out, done.err))


def try_store(store):
    done = store.tier("test", "--prefix", "a/b c/", "--json")
    check(done.code == 0, "a store that does is refused: %s" % done.err)
    steps = json.loads(done.out)
    check([step["bytes"] for step in steps] == [64 << 20, 64 << 20, 4096, 0, 0], "the steps are %s" % steps)
    refused(store.tier("test", bucket="warm"), "make it first")
    refused(store.tier("test", AWS_ACCESS_KEY_ID="wrong"), store.says_to_wrong_key)
    check(not store.objects(), "tests leave objects behind: %s" % store.objects())
    return "64 MiB written in %.2f s, read in %.2f s" % (steps[0]["seconds"], steps[1]["seconds"])


def ask_at_terminal(store):
    """Without keys in the environment the command asks for them, and the secret one does not appear."""
    terminal, end = pty.openpty()
    process = subprocess.Popen([claudefs(), "tier", "test"] + store.options() + ["--size", "4KiB"], stdin=end, stdout=end, stderr=end,
                               env=clean_environment(store.work), start_new_session=True)
    os.close(end)
    seen, answers = "", [("Access key: ", store.key), ("Secret key: ", store.secret)]
    until = time.monotonic() + 30
    while time.monotonic() < until and select.select([terminal], [], [], 30)[0]:
        try:
            seen += os.read(terminal, 4096).decode()
        except OSError:  # the other end is closed
            break
        if answers and seen.endswith(answers[0][0]):
            os.write(terminal, answers.pop(0)[1].encode() + b"\n")
    check(process.wait(30) == 0 and "does all that ClaudeFS needs" in seen, "keys from a terminal: %s" % seen)
    check(store.key in seen and store.secret not in seen, "the terminal shows %s" % seen)
    os.close(terminal)


def renew_keys(pg, store, other):
    """From a command that prints them, as for keys that end."""
    profiles = os.path.join(pg.work, "profiles")

    def renew(printed, cluster=pg):
        with open(profiles, "w") as file:
            file.write("[default]\ncredential_process = echo '%s'\n" % json.dumps(printed))
        return call([claudefs(), "tier", "renew", "--cluster", cluster.cluster_file], 60,
                    env=dict(clean_environment(pg.work), AWS_SHARED_CREDENTIALS_FILE=profiles))

    before = status_of(pg)
    done = renew({"Version": 1, "AccessKeyId": store.key, "SecretAccessKey": store.secret})
    after = status_of(pg)
    check(done.code == 0 and after["since"] == before["since"] and all(node["uses_it"] for node in after["nodes"]), "renew: %s%s" % (done.out, done.err))
    refused(renew({"AccessKeyId": "wrong", "SecretAccessKey": "wrong"}), store.says_to_wrong_key)
    refused(renew({"Version": 1}), "does not print JSON")
    refused(renew({"AccessKeyId": store.key, "SecretAccessKey": store.secret}, other), "uses no object store")


def use_one(context, store):
    pg = Playground(context.work, mount=False, size="400MiB").up()
    other = Playground(context.work, name="other", nodes=1, mount=False, size="400MiB").up()
    mine = ["--cluster", pg.cluster_file, "--prefix", "mine/"]
    check("has no object store" in tier_of(pg, "status").out, "a new cluster has a store")
    refused(store.tier("set", *mine, AWS_ACCESS_KEY_ID="wrong"), store.says_to_wrong_key)
    check(not store.objects(), "a refused store has objects: %s" % store.objects())

    done = store.tier("set", *mine)
    check(done.code == 0 and "does not use it yet" not in done.out, "tier set: %s%s" % (done.out, done.err))
    status = status_of(pg)
    check(status["state"] == "on" and all(node["uses_it"] for node in status["nodes"]), "the nodes say %s" % status)
    check(pg.status()["object_store"]["on"], "status does not know of the store")
    check(store.secret not in tier_of(pg, "status").out + json.dumps(status), "status shows the keys")
    refused(store.tier("set", "--cluster", other.cluster_file, "--prefix", "mine/"), "another cluster keeps its data there")
    done = store.tier("set", *mine)  # as with new keys
    check(done.code == 0 and status_of(pg)["since"] == status["since"], "the same store again: %s" % done.err)

    renew_keys(pg, store, other)

    pg.kill(2)
    pg.start(2)
    wait_for(lambda: [node.get("uses_it") for node in status_of(pg)["nodes"]] == [True] * 3, 30, "a restarted node to use the store", 0.5)
    done = tier_of(pg, "off")
    check("stays until you delete it" in done.out, "tier off: %s" % done.out)
    status = status_of(pg)
    check(status["state"] == "off" and not any(node["uses_it"] for node in status["nodes"]), "after off: %s" % status)
    refused(tier_of(pg, "off", code=1), "uses no object store")
    for each in (pg, other):
        each.destroy()


def real_stores(context):
    figures = []
    for store in (Store(context.work), CheckingStore(context.work)):
        store.start()
        try:
            figures.append(try_store(store))
            ask_at_terminal(store)
            if isinstance(store, CheckingStore):
                refused(store.tier("test", "--region", "nowhere"), "the bucket is in the region us-east-1")
                use_one(context, store)
        finally:
            store.stop()
        refused(store.tier("test"), "connect")
    return "; ".join(figures)


def run(context):
    for step in tier_steps.STEPS:
        if not context.only or step.__name__ in context.only:
            context.steps.run(step.__name__, step, context.work, limit=150)
    return "" if context.only else real_stores(context)
