"""Reduces a failed run to few steps and features that fail in the same way."""
import re
import time

from product.feature import with_needs
from product.model.tree import ancestors
from product.model.volume import DIRECTORY_NAMES, FILE_NAMES
from product.play import CHECK, play, repeat

NAME = "(?:{})".format("|".join((*FILE_NAMES, *DIRECTORY_NAMES)))
PATH = re.compile(rf"\b{NAME}(?:/{NAME})*\b")


def concerning(steps, failure, keeps_others):
    """A guess: the steps that lead to the paths of the failure, and perhaps all that are no file calls."""
    wanted, kept = set(PATH.findall(failure)), []
    for name, choices in reversed(steps):
        paths = {each for each in choices if PATH.fullmatch(str(each))}
        wanted |= {above for path in wanted for above in ancestors(path)}
        if not kept or paths & wanted or keeps_others and not name.startswith("files."):
            kept.insert(0, [name, choices])
            wanted |= paths
    return kept


def shrink(parent, run, seconds):
    """Each trial takes a new world, so this ends after `seconds` with the shortest failure so far."""
    end, best = time.monotonic() + seconds, run

    def attempt(features, steps):
        nonlocal best
        if time.monotonic() < end and (features, steps) != (best.features, actions()):
            trial = play(parent, features, repeat, [*steps, CHECK], run.is_at_end)
            best = trial if trial.signature == run.signature else best

    def actions():
        return [step for step in best.steps if step != CHECK]

    for keeps_others in (True, False):
        attempt(best.features, concerning(actions(), best.failure, keeps_others))
    size = len(actions())
    while size > 1:
        size = (size + 1) // 2
        for start in reversed(range(0, len(actions()), size)):
            attempt(best.features, actions()[:start] + actions()[start + size:])
    for name in run.features:
        fewer = [feature.name for feature in with_needs(best.features) if not feature.always and feature.name != name]
        if name not in (feature.name for feature in with_needs(fewer)):
            attempt(fewer, actions())
    return best
