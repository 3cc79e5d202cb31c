"""The whole-product test: its coverage rule, some short seeds, and the saved runs that once found a fault.

See tests/product/README.md.
"""
import json
import shutil
import sys
from pathlib import Path

from lib import IS_ROOT, ROOT, Skip, check

sys.path.append(f"{ROOT}/tests")
from product import coverage, report  # noqa: E402
from product.play import explore, isolate, play, repeat  # noqa: E402

SCENARIO = {"area": "admin", "limit": 3600, "gate": ["coverage", "mounts", "gateways"]}
SEEDS = {"mounts": ["acls", "aliases", "clones", "quotas", "second_mount", "snapshots", "trash"],
         "gateways": ["nfs", "s3_policies", "s3_versions", "sites", "snapshots", "sync"],
         "scratch": ["chargeback", "default_quotas", "enrolment", "page_cache", "purge", "trash"]}


def check_coverage():
    gaps = coverage.gaps()
    check(not gaps, "\n".join(gaps))
    return coverage.summary()


def check_run(work, features, *script):
    if not (IS_ROOT and shutil.which("setfacl") and shutil.which("setfattr")):
        raise Skip("needs root, and the packages acl and attr")
    isolate()
    run = play(work, features, *script)
    check(not run.failure, report.script(run))
    return f"{len(run.steps)} steps"


def run(context):
    steps = {"coverage": (check_coverage,)}
    for name, features in SEEDS.items():
        steps[name] = check_run, context.work, features, explore, 1, context.pick(2, 8, 16), 25
    for path in sorted(Path(ROOT, "tests/product/found").glob("*.json")):
        saved = json.loads(path.read_text())
        steps[path.stem] = check_run, context.work, saved["features"], repeat, saved["steps"], saved["is_at_end"]
    for name, step in steps.items():
        if not context.only or name in context.only:
            context.steps.run(name, *step, limit=1200)
