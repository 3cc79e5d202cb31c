"""Reduces a failed run to few steps and features that fail in the same way."""
import time

from product.feature import with_needs
from product.play import CHECK, play, repeat


def shrink(parent, run, seconds):
    """Each trial takes a new world, so this ends after `seconds` with the shortest failure so far."""
    end, best = time.monotonic() + seconds, run

    def still_fails(features, steps):
        nonlocal best
        if time.monotonic() > end:
            return False
        trial = play(parent, features, repeat, [*steps, CHECK], run.is_at_end)
        if trial.signature == run.signature:
            best = trial
        return best is trial

    def actions():
        return [step for step in best.steps if step != CHECK]

    for name in run.features:
        fewer = [feature.name for feature in with_needs(best.features) if not feature.always and feature.name != name]
        if name not in (feature.name for feature in with_needs(fewer)):
            still_fails(fewer, actions())
    size = len(actions())
    while size > 1:
        size = (size + 1) // 2
        for start in reversed(range(0, len(actions()), size)):
            steps = actions()
            if start < len(steps):
                still_fails(best.features, steps[:start] + steps[start + size:])
    return best
