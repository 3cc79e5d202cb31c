"""The real clusters and mounts of one run, the model's volumes, and the transcript of all that changed them."""
import collections
import contextlib
import itertools
import json
import logging
import os
import re
import shlex
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import Playground, call, claudefs, clean_environment, noise, tail

from product.feature import assume
from product.model.tree import LARGE
from product.model.users import ROOT
from product.model.volume import Volume
from product.violation import ACCESS, PATIENCE, TRUTH, require

SHARDS = 4
BUDGET = 330 << 20  # for the live files of a world, since each check reads them several times
# Inline, in one chunk and in several. There are few contents, so that volumes share data and sizes coincide.
SIZES, VARIANTS = (0, 100, 100, 3000, 40_000, 40_000, 40_000, 300_000, 1_300_000), 3
QUOTA_ERROR = re.compile(r"quota.?exceeded", re.I)
SPACE_ERROR = re.compile(r"no space left", re.I)
CALLS = (sys.executable, str(Path(__file__).with_name("calls.py")))


class Site(Playground):
    def __init__(self, work, name, features):
        def largest(setting):
            return max(getattr(feature, setting) for feature in features)

        has_trash = any(feature.name == "trash" for feature in features)
        super().__init__(work, name, largest("nodes"), f"{largest('node_size') >> 20}MiB", trash_hours=24 * has_trash,
                         reduce_minutes=largest("reduce_minutes"))
        self.name, self.has_trash, self.variables = name, has_trash, {"CLAUDEFS_PLAYGROUND_SHARDS": str(SHARDS)}
        self.broken = set()  # why `status` must not say healthy
        self.strained = set()  # why it need not


class World:
    def __init__(self, work, features):
        self.work, self.features = work, {feature.name: feature for feature in features}
        self.sites = [Site(work, name, features) for name in "ab"[:max(feature.sites for feature in features)]]
        self.volumes, self.last_volume = [], None
        self.state = {}  # by feature
        self.more_data = {}  # {name: function(world, variant)}, for pick_data()
        self.is_full = False
        self.number = itertools.count(1).__next__
        self.transcript, self.variables, self.is_recording = [], {work: "$W"}, True
        self.operations = set()
        self.reached = collections.Counter()  # what depends on timing, so that it is reported and not required
        self.environment = clean_environment(work) | {"PATH": f"{work}/bin:{os.environ['PATH']}"}

    def start(self):
        for name in ("bin", "data"):
            os.mkdir(f"{self.work}/{name}")
        try:  # other users may be unable to reach the build directory
            os.link(os.path.realpath(claudefs()), f"{self.work}/bin/claudefs")
        except OSError:
            shutil.copy(claudefs(), f"{self.work}/bin/claudefs")
        installed = os.path.dirname(os.path.dirname(os.path.realpath(claudefs())))
        os.symlink(f"{installed}/lib", f"{self.work}/lib")  # the search workers' library
        self.record("W=$(mktemp -d); chmod 755 $W; mkdir $W/data; umask 022")
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda site: site.up().wait_level(), self.sites))
        for site in self.sites:
            self.record(f"claudefs playground up --dir {site.directory} --mount {site.mount} --nodes {site.nodes} "
                        f"--size {site.size} --shards {SHARDS} --trash-hours {site.trash_hours} "
                        f"--first-port {site.first_port}"
                        + f" --reduce-minutes {site.reduce_minutes}" * bool(site.reduce_minutes))

    def run_hooks(self, name, *arguments):
        for feature in self.features.values():
            for hook in feature.hooks[name]:
                hook(self, *arguments)

    # The transcript

    def printable(self, text):
        for value, variable in self.variables.items():
            text = text.replace(value, variable)
        return text

    def record(self, line):
        if self.is_recording:
            self.transcript.append(self.printable(line))
        logging.info("%s%s", "" if self.is_recording else "    ", self.printable(line))

    def name_output(self, variable, value, extraction=""):
        """The last command has printed a value that differs in each run. Later lines use a variable for it."""
        self.transcript[-1] = f"{variable}=$({self.transcript[-1]}{extraction and ' | ' + extraction})"
        self.variables[value] = f"${{{variable}}}"

    @contextlib.contextmanager
    def recording(self, is_on):
        before, self.is_recording = self.is_recording, is_on
        try:
            yield
        finally:
            self.is_recording = before

    # Commands

    def run(self, *argv, user=ROOT, variables=None):
        identity = ["setpriv", f"--reuid={user.uid}", f"--regid={user.gid}",
                    "--groups=" + ",".join(map(str, user.groups)) if user.groups else "--clear-groups"]
        argv = identity * (user != ROOT) + [str(word) for word in argv]
        self.record(shlex.join([*(f"{name}={value}" for name, value in (variables or {}).items()), *argv]))
        done = call(argv, 2 * PATIENCE, cwd=self.work, env=self.environment | (variables or {}))
        if done.code and self.is_recording:
            self.transcript[-1] += f"  # exit status {done.code}"
        return done

    def must(self, *argv, **more):
        return succeeded(self.run(*argv, **more))

    def attempt(self, site, operation, *arguments, user=ROOT, variables=None):
        """Runs an operation of the table. Without a site, it has no cluster file, and goes through a mount."""
        self.operations.add(operation)
        cluster = ["--cluster", site.cluster_file] if site else []
        return self.run("claudefs", *operation.split(), *arguments, *cluster, user=user, variables=variables)

    def admin(self, site, operation, *arguments, **more):
        """The same for one that must succeed. Returns its output, parsed if it is given --json."""
        output = succeeded(self.attempt(site, operation, *arguments, **more)).out
        return json.loads(output) if "--json" in arguments else output

    def ask(self, site, operation, *arguments, **more):
        """The same for one that changes nothing. The transcript omits it."""
        with self.recording(False):
            return self.admin(site, operation, *arguments, "--json", **more)

    def refused(self, site, operation, *arguments, **more):
        done = self.attempt(site, operation, *arguments, **more)
        require(done.code != 0, ACCESS, f"`{operation}` is not refused", shlex.join(done.argv))
        require(done.err.strip() or done.out.strip(), TRUTH, f"`{operation}` fails silently", shlex.join(done.argv))

    def judge(self, volume, what, error, is_permitted, needs_space=False):
        """Returns whether the call took effect. Under a limit, any call may find the rest reserved by another mount."""
        require(error or is_permitted, ACCESS, f"{what} succeeds without the right", self.transcript[-1])
        is_excused = error and (volume.is_limited and QUOTA_ERROR.search(error)
                                or needs_space and self.is_full and SPACE_ERROR.search(error))
        require(not error or not is_permitted or is_excused, TRUTH, f"{what} fails without a cause", error)
        return not error

    def call(self, volume, user, is_permitted, *argv, needs_space=False):
        """Runs a program on files, and judges its outcome."""
        done = self.run(*argv, user=user)
        error = done.code and (done.err.strip() or f"exit status {done.code}")
        return self.judge(volume, argv[0], error, is_permitted, needs_space)

    def pick_data(self, pick):
        """Returns a local file and its content."""
        size, variant = pick((*SIZES, *self.more_data)), pick(range(VARIANTS))
        if size in self.more_data:
            return self.more_data[size](self, variant)
        data = noise((size, variant), size)
        return self.local_file(f"{size}-{variant}", data), data

    def local_file(self, name, data, command=""):
        """Returns its path. `command` prints such content, if random bytes will not do."""
        path = Path(self.work, "data", name)
        if not path.exists():
            path.write_bytes(data)
            self.record(f"{command or f'head -c {len(data)} /dev/urandom'} > {path}")
        return str(path)

    def assume_affordable(self, size):
        """Call it before storing so many more bytes."""
        if size > LARGE:
            nodes = {node for volume in self.volumes if not volume.is_frozen for node in volume.root.nodes()}
            assume(size + sum(node.charge for node in nodes) <= BUDGET)

    # Volumes and mounts

    def mount(self, volume, *options):
        where = f"{self.work}/{volume.name}-{volume.site.name}{self.number()}"
        self.must("mkdir", where)
        options += tuple(option for feature in self.features.values() for option in feature.mount_options)
        if not any(option.startswith("--metrics=") for option in options):
            options += ("--metrics=off",)
        self.must("claudefs", "mount", f"{volume.site.address(1)}/{volume.name}", where,
                  f"--cluster={volume.site.cluster_file}", f"--log-file={where}.log", f"--pid-file={where}.pid",
                  *options)
        return where

    @contextlib.contextmanager
    def fresh_mount(self, volume, *options):
        """It has nothing in its caches, and knows the present limits and policies."""
        where = self.mount(volume, *options)
        yield where
        self.must("claudefs", "umount", where)

    def add_volume(self, volume):
        """Mounts a volume that the product has."""
        volume.mounts = [self.mount(volume) for _ in range(1 + ("second_mount" in self.features))]
        self.volumes.append(volume)
        return volume

    def create_volume(self, name, *policies):
        policies += tuple(policy for feature in self.features.values() for policy in feature.policies)
        self.admin(self.sites[0], "volume create", name, *policies, "--yes")
        volume = self.add_volume(Volume(name, self.sites[0], dict(policy.split("=") for policy in policies)))
        self.must("chmod", "777", volume.at(""))
        return volume

    def unmount(self, volume):
        for where in volume.mounts:
            self.run_hooks("before_session_ends", where)
            self.must("claudefs", "umount", where)

    def delete_volume(self, volume):
        self.unmount(volume)
        self.admin(volume.site, "volume delete", volume.name, "--purge", "--yes")
        self.volumes.remove(volume)

    def pick_volume(self, pick, condition=lambda volume: True):
        """Mostly the first, so that features meet in it, and mostly at the site that wrote last."""
        labels = {volume.label: volume for volume in self.volumes if not volume.is_frozen and condition(volume)}
        weights = {label: (4 if volume.name == "one" else 1) * (1 if volume.twin and volume.twin.is_ahead else 12)
                   for label, volume in labels.items()}
        volume = self.last_volume = labels[pick(label for label, weight in weights.items() for _ in range(weight))]
        if volume.twin:
            self.settle(volume.twin)
            volume.is_ahead = True
        return volume

    def commit(self, volume):
        self.must("sync", *volume.mounts)

    def settle(self, volume):
        """Until the other site has this one's changes."""
        if volume.is_ahead and not volume.is_paused:
            with self.recording(True):
                self.commit(volume)
                done = self.attempt(volume.site, "site status", "--volume", volume.name, "--wait",
                                    "--timeout", PATIENCE)
            require(done.code == 0, TRUTH, "replication is stuck", done.out + done.err)
            volume.is_ahead = False


def succeeded(done):
    words = itertools.dropwhile(lambda word: word == "setpriv" or word.startswith("--"), done.argv)
    name = " ".join(itertools.islice(itertools.takewhile(str.isalnum, words), 3))
    require(done.code == 0, TRUTH, f"`{name}` fails without a cause",
            f"{shlex.join(done.argv)}: exit status {done.code}: {tail(done.err, 800)}{tail(done.out, 800)}")
    return done
