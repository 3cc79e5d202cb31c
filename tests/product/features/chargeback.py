"""Chargeback (docs/chargeback.md): between two measurements, each sum grows by its usage times the time."""
import time
from collections import Counter

from product.feature import Feature
from product.promises.space import QUOTAS, bounds
from product.violation import SPACE, eventually, require

feature = Feature(__name__)
TIB, ROUNDING = 1 << 40, 1e-6
KEYS = {"volume": ("volume",), "group": ("volume", "gid"), "project": ("volume", "path"), "tenant": ("tenant",)}
PLACES = ("flash", "bucket", "unclassified")


def measure(world, site):
    """Returns the month, its recorded seconds, and the byte-seconds of each row."""
    sums = Counter()
    for by, columns in KEYS.items():
        result = world.ask(site, "chargeback", "--by", by, "--month", "this", *["--fresh"] * (by == "volume"))
        for row in result["rows"]:
            parts = sum(row[f"{place}_tib_months"] for place in PLACES)
            require(abs(parts - row["tib_months"]) <= ROUNDING * parts, SPACE, "a charge's parts do not add up", row)
            sums[by, *(row[column] for column in columns)] += row["tib_months"] * TIB * result["month_seconds"]
    return result["month"], result["covered_seconds"], sums


def expected_bytes(world, site):
    """Yields (row, least, most). Only the first site's tenants are the model's."""
    volumes = [volume for volume in world.volumes if volume.site is site]
    for volume in volumes:
        yield ("volume", volume.name), *bounds(volume, "volume", 0)
        for kind, gid in QUOTAS:
            if kind == "group":
                yield ("group", volume.name, gid), *bounds(volume, kind, gid)
        for path, node in volume.root.walk():
            if volume.limits.get(quota := ("directory", node.identity)):
                yield ("project", volume.name, "/" + path), volume.usage(*quota), float("inf")
    for tenant in {volume.policies.get("tenant") for volume in volumes} - {None}:
        its = [bounds(volume, "volume", 0) for volume in volumes if volume.policies.get("tenant") == tenant]
        yield ("tenant", tenant), *map(sum, zip(*its, strict=True))


def check_site(world, site):
    month, began, before = measure(world, site)
    time.sleep(1)  # it records whole seconds
    same_month, ended, after = measure(world, site)
    require(month == same_month and ended > began, SPACE, "`chargeback` records no time", f"{began} s in {month}")
    for row, least, most in expected_bytes(world, site):
        charged = (after[row] - before[row]) / (ended - began)
        require(least - 1 <= charged <= most + 1, SPACE, "`chargeback` is wrong",
                f"{row} is charged for {charged:.0f} bytes, not {least} to {most}")
    # Deleted volumes stay in the history.
    history = world.state.setdefault(feature.name, {}).setdefault((site.name, month), {})
    lost = [row for row, old in history.items() if after[row] < old * (1 - ROUNDING)]
    require(not lost, SPACE, "`chargeback` forgets usage", lost)
    history.update({row: value for row, value in after.items() if row[0] != "project"})  # their paths change


@feature.hook
def check(world):
    for site in (each for each in world.sites if not each.broken and not world.is_full):
        eventually(lambda site=site: check_site(world, site))
