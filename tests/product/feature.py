"""How a feature declares its set-up, actions and checks, and how an action makes its random choices."""
import functools
import importlib
from dataclasses import dataclass
from pathlib import Path
from typing import Callable


class Inapplicable(Exception):
    """The action does not apply in this state, or the manual leaves its result open. It must have changed nothing."""


def assume(condition):
    if not condition:
        raise Inapplicable


class Pick:
    """Draws an action's choices and records them, or repeats recorded ones. Choices are strings, numbers or booleans.

    A recorded choice that is no longer a candidate makes the action inapplicable, so any subset of a run is valid.
    """

    def __init__(self, random=None, recent=(), recorded=(), loyalty=0.4):
        self.random, self.recent, self.recorded, self.made = random, recent, list(recorded), []
        self.loyalty = loyalty

    def draw(self, candidates):
        """Often what a recent step chose, so that features meet at one file."""
        again = [each for each in candidates if each in self.recent]
        return self.random.choice(again if again and self.random.random() < self.loyalty else candidates)

    def __call__(self, candidates):
        candidates = list(candidates)
        assume(candidates and (self.random or self.recorded))
        choice = self.draw(candidates) if self.random else self.recorded.pop(0)
        assume(choice in candidates)
        self.made.append(choice)
        return choice


@dataclass
class Action:
    name: str
    function: Callable
    weight: float
    when_full: bool  # the manual says what it does on a full cluster


class Feature:
    def __init__(self, module, needs=(), always=False, sites=1, nodes=1, policies=(), node_size=256 << 20,
                 reduce_minutes=0, mount_options=()):
        """`policies` go to every new volume, and `mount_options` to every World.mount().

        A world has the largest of each number; 0 minutes are the default.
        """
        self.name, self.needs, self.always = module.rpartition(".")[2], needs, always
        self.sites, self.nodes, self.policies = sites, nodes, policies
        self.node_size, self.reduce_minutes, self.mount_options = node_size, reduce_minutes, mount_options
        self.actions, self.habits = [], []
        self.hooks = {name: [] for name in ("set_up", "after_step", "before_session_ends", "check", "last_check",
                                            "clear")}

    def action(self, weight, when_full=False):
        """Declares function(world, pick), which calls the product, judges the outcome and updates the model."""
        def declare(function):
            self.actions.append(Action(f"{self.name}.{function.__name__}", function, weight, when_full))
            return function
        return declare

    def habit(self, weight, *names):
        """Declares actions that people take one after another, mostly on the same file. Chance seldom joins them."""
        self.habits.append((weight, names))

    def hook(self, function):
        """Declares set_up(world), after_step(world), check(world) after each phase, last_check(world), or clear(world).

        `clear` ends whatever would prevent the final deletion of all volumes. before_session_ends(world, mount) runs
        before one of a volume's own mounts is unmounted or evicted.
        """
        self.hooks[function.__name__].append(function)
        return function


@functools.cache
def all_features():
    names = sorted(path.stem for path in Path(__file__).with_name("features").glob("[a-z]*.py"))
    return {name: importlib.import_module(f"product.features.{name}").feature for name in names}


def with_needs(names):
    """These features, those that they need and those that are always on. Each comes after its needs."""
    ordered = {}

    def add(feature):
        for name in feature.needs:
            add(all_features()[name])
        ordered[feature.name] = feature

    for feature in all_features().values():
        if feature.always or feature.name in names:
            add(feature)
    return list(ordered.values())


def optional_names():
    return [name for name, feature in all_features().items() if not feature.always]


def leave_out(name):
    """Takes FEATURE, FEATURE.ACTION or FEATURE.HOOK out of all runs. Returns whether there is one of this name."""
    features, (first, _, part) = all_features(), name.partition(".")
    if not (feature := features.get(first)):
        return False
    if not part:
        del features[name]
        for dependent in [each.name for each in features.values() if name in each.needs]:
            leave_out(dependent)
        return True
    actions = feature.actions
    feature.actions = [action for action in actions if action.name != name]
    if feature.hooks.get(part):
        feature.hooks[part] = []
        return True
    return feature.actions != actions
