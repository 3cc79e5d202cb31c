"""The REST API tests, connects, renews and disconnects an object store, and keeps its secrets out of the audit log."""
import json
from typing import Any

from gateway import Gateway
from lib import Playground, check, wait_for
from stores import MinioStore

SCENARIO = {"area": "admin", "limit": 500, "gate": False}
PASSPHRASE = "a passphrase for this test"


def run(context: Any) -> None:
    store = MinioStore(context.work).start()
    pg = Playground(context.work, size="1GiB", mount=False).up()
    pg.wait_level()
    web = Gateway(pg).sign_in()
    keys = {"access_key": store.key, "secret_key": store.secret}
    place = {"endpoint": f"http://{store.host}:{store.port}", "bucket": "cold", **keys}
    check(len(web.api("POST", "/tier/test", **place)) >= 3, "the test has too few steps")
    web.api("PUT", "/tier", 403, **place | {"secret_key": "wrong"})
    web.api("PUT", "/tier", 400, **place | {"access_key": "two\nlines"})
    web.api("PUT", "/tier", 400, **place, passphrase="short")
    check(web.api("GET", "/tier")["state"] == "off", "a refused store is in use")
    check(web.api("PUT", "/tier", **place, passphrase=PASSPHRASE)["has_keys"], "the keys are not in the store")
    wait_for(lambda: (web.api("GET", "/tier")["metadata"] or {}).get("copies"), 150, "a backup", 1)
    web.api("PUT", "/tier/prices", 400, currency="EUR", stored=-1)
    web.api("PUT", "/tier/prices", currency="EUR", stored=0.02, least_days=30)
    web.api("PUT", "/tier/retention", keep="36h")
    check(web.api("GET", "/tier")["prices"]["stored"] == 0.02, "the price is not stored")
    wait_for(lambda: json.loads(web.command("tier", "copies", "--json").out)["keep"] == 36 * 3600, 60, "the retention")
    web.api("PUT", "/tier/credentials", 403, **keys | {"secret_key": "wrong"})
    web.api("PUT", "/tier/credentials", **keys)
    web.api("DELETE", "/tier")
    check(json.loads(web.command("tier", "status", "--json").out)["state"] == "off", "the store is still in use")
    audit = web.send("GET", "/api/v1/audit/export")[1].decode()
    check("PUT /tier" in audit and store.secret not in audit and PASSPHRASE not in audit, "the audit log has secrets")
    untested = {each["operationId"] for _, path, each in web.operations() if path.startswith("/tier")} - web.succeeded
    check(not untested, f"not compared with the description: {untested}")
    pg.destroy()
    store.stop()
