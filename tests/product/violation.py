"""A broken promise."""
import os
import time

CONTENT, DELETION, ACCESS, SPACE, TRUTH = "content", "deletion", "access", "space", "truth"
# Seconds. It ends the wait for something that never happens, and is no measure of speed.
PATIENCE = int(os.environ.get("CLAUDEFS_TEST_PATIENCE", 240))
known = set()  # signatures that are passed over, to search behind a fault that most seeds find


class Violation(Exception):
    """`kind` has no names or numbers: shrinking uses it to tell whether a shorter run fails in the same way."""

    def __init__(self, promise, kind, detail):
        super().__init__(f"{promise}: {kind}: {detail}")
        self.promise = promise
        self.signature = f"{promise}: {kind}"


def require(condition, promise, kind, detail):
    if not condition and f"{promise}: {kind}" not in known:
        raise Violation(promise, kind, detail)


def eventually(check, limit=PATIENCE, only=None):
    """For what the manual promises only after a delay. Repeats the check until it raises no Violation.
    With `only`, a violation of another promise counts at once."""
    end, pause = time.monotonic() + limit, 0.2
    while True:
        try:
            return check()
        except Violation as violation:
            if time.monotonic() > end or only not in (None, violation.promise):
                raise
        time.sleep(pause)
        pause = min(pause * 1.5, 5)
