"""What ./check runs. A part is a list of shell commands; check.py sets the variables that they use.

GATE and FULL verify a commit: their seeds are fixed, and they enforce no bound on elapsed time. NIGHTLY searches.
"""
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Part:
    name: str
    summary: str
    commands: list[str]
    needs: list[str] = field(default_factory=list)  # parts that must have passed
    background: bool = False  # runs at the lowest priority beside the parts that follow; must not depend on timing


# Commits of earlier releases, by the variable in which cluster tests find their executables.
RELEASES = {"CLAUDEFS_OLDER": "bd36922", "CLAUDEFS_PREVIOUS": "5d779f28", "CLAUDEFS_LATEST": "d545066c",
            "CLAUDEFS_0_4_0": "824a3bf5"}
LINT_BASELINE = "5d779f28"  # files that are older get no clang-tidy in the gate
# What each area's scenarios need besides the executable.
CLUSTER_AREAS: dict[str, list[str]] = {
    "client": ["lab", "client-setup", "csi"], "nodes": [], "disks": ["lab"], "space": [], "nfs": ["lab"], "store": [],
    "admin": ["browser", "lab"], "smb": ["lab", "samba"], "sites": [], "kubernetes": ["kubernetes-setup"],
    "slurm": ["slurm-setup"],
}

SIM = "build/sim/bin/claudefs-sim"
# In these commands "$@" stands for the --allow-skip options.
CLUSTER = 'tests/cluster/run --strict "$@"'
WITHOUT_LAB = f"env -u CLAUDEFS_LAB {CLUSTER} --allow-skip CLAUDEFS_LAB"
UNIT = 'tools/unit-tests "$@"'
EMULATED = "ctest --test-dir build/arm64 --output-on-failure --no-tests=error -j 2 -R"
# These take minutes each with a sanitizer. Smaller tests cover the same code.
SLOW_TESTS = "Seeds.*once_*:Seeds.one_seed*:Crowd.InAnHour*:Crowd.ManyNodes*:Crowd/OfSize.*/4"
TIMED_TESTS = "Reactor.LoopsThatSleep*"  # these need an idle machine
SANITIZED = f"--allow-skip 'needs tail calls' --exclude '{SLOW_TESTS}:{TIMED_TESTS}'"
# Long simulations, which the part `long` runs. The gate has shorter tests of the same capabilities.
LONG_TESTS = ":".join([
    SLOW_TESTS, "Seeds.mixed_load", "Seeds.with_stripes*",
    "Growth.*maintenance*", "Growth.*rack*", "Growth.a_node_that_leaves*",
    "LargeCluster.space_is_reclaimed*", "Homes/DataDisks.a_server_goes_on_without_one/1", "ManySnapshots.ten_thousand*",
])
GATE_MUTANTS = ["client_fsync_returns_early", "invalidate_skipped", "client_relies_on_size_reply"]
PRODUCT_SEEDS = [1, 2, 3]  # runs that have found a fault are in tests/product/found


def replay_corpora(preset: str) -> str:
    return f"tools/fuzz-corpora build/{preset}/corpora && build/{preset}/bin/replay_corpus build/{preset}/corpora"


def power_cuts(seed: str) -> list[str]:
    return [
        f"{SIM} crashes --from {seed} --ops 1 --sample 8",
        f"{SIM} crashes --from {seed} --ops 2 --sample 5",
        f"{SIM} crashes --from {seed} --ops 1 --sample 1 --servers 3",
        f"{SIM} crashes --from {seed} --ops 1 --sample 3 --raw",
        f"{SIM} damage --from {seed} --count 120",
    ]


def must_find_violation(arguments: str) -> str:
    """Proves that an oracle can fail. A crash or a usage error does not count."""
    return f"({SIM} {arguments}; [ $? = 1 ]) | grep -E ' [1-9][0-9]* (workloads )?with violations'"


GATE = [
    Part("setup", "install dependencies.txt, and unpack earlier releases", [
        "tools/setup",
        *[f'[ -z "$CLAUDEFS_RELEASES" ] || zstd -dc "$CLAUDEFS_RELEASES/claudefs-{commit}.zst"'
          f' | install /dev/stdin "${variable}"' for variable, commit in RELEASES.items()],
    ]),
    Part("style", "layering, formatting, scripts and the manual", [
        "tools/lint",
        "tools/lint-scripts",
        "tools/check-docs",
        "git ls-files 'src/*.h' 'src/*.cpp' 'bench/*.cpp' 'csi/*.h' 'csi/*.cpp'"
        " | xargs -P 2 -n 200 clang-format-22 --dry-run -Werror",
    ], needs=["setup"]),
    Part("runner", "the tests of ./check and its tools", ["python3 -B -m unittest discover tests/tools"],
         needs=["setup"]),
    Part("web", "lint and types of the web UI; dashboards and alert rules", [
        "if command -v npm >/dev/null; then tools/check-web; else echo 'skipped: tools/check-web: install npm'; fi",
    ], needs=["setup"]),
    Part("build", "the executable, optimised, with seeded bugs that are off", [
        "tools/build sim $NINJA_FLAGS claudefs",
    ], needs=["setup"]),
    Part("build-tests", "the simulator and the unit tests", [
        "tools/build sim $NINJA_FLAGS claudefs-sim unit_tests linked_alone",
    ], needs=["setup"], background=True),
    Part("tidy", "clang-tidy on the files that are new since 0.2.0", [
        f"tools/tidy --added --since {LINT_BASELINE}",
    ], needs=["build"], background=True),
    Part("simulator", "whole clusters with faults, power cuts and damage, from fixed seeds", [
        f"{SIM} run --from 11 --seeds 8 --max-unjudged 0",  # the part `long` has some twenty more
        f"{SIM} run --seeds 4 --dense --max-unjudged 0",
        f"{SIM} run --seeds 2 --job-files",
        f"{SIM} crashes --ops 1 --sample 2",
        f"{SIM} damage --count 20 --each 10",
    ], needs=["build-tests"], background=True),
    Part("seeded-bugs", "the oracles find a few seeded bugs", [
        must_find_violation("run --seeds 1 --canary"),
        must_find_violation("crashes --ops 1 --sample 4 --mutant store_log_skips_flush"),
        *[f"{SIM} mutants kill {name} --minutes 10" for name in GATE_MUTANTS],
        # A test program that passes without switching the bug on kills nothing.
        f"install -D -t build/sim/idle {SIM} && ln -sf /bin/true build/sim/idle/test_client"
        " && (build/sim/idle/claudefs-sim mutants kill open_file_not_told; [ $? = 1 ]) | grep 'never switches'",
    ], needs=["build-tests"], background=True),
    Part("sanitizers", "AddressSanitizer on the tests of the core modules, and on the corpora of the fuzz targets", [
        "tools/build sim $NINJA_FLAGS sanitized",
        replay_corpora("sim"),
        # With a sanitizer GCC makes no tail calls, so each await that does not suspend takes stack.
        f"ulimit -S -s 524288 && ASAN_OPTIONS=malloc_context_size=4 {UNIT} sim"
        f" asan_client asan_meta asan_net asan_runtime --exclude '{TIMED_TESTS}'",
    ], needs=["build-tests"], background=True),
    Part("releases", "open what earlier releases stored, and upgrade from them", [
        '"$CLAUDEFS_RELEASES/opens" tests/keep-trash',
        '"$CLAUDEFS_RELEASES/upgrades" "$CLAUDEFS_BIN"',
    ], needs=["build"]),
    Part("samba", "package the Samba module", [
        "tools/setup samba",
        "samba/build --package || [ $? = 3 ]",  # without a suitable Samba, the scenarios report their skip
    ], needs=["setup"]),
    Part("csi", "build the CSI driver", ["tools/setup csi", "csi/build"], needs=["setup"]),
    Part("cluster", "each capability once, on real servers and mounts", [
        f"{WITHOUT_LAB} --gate --jobs 3",
    ], needs=["build", "samba", "csi"]),
    Part("unit", "unit and property tests", [
        f"{UNIT} sim --exclude '*/CoreSimulationKills.*:{LONG_TESTS}:{TIMED_TESTS}'",  # `mutants` runs the first
    ], needs=["build-tests"]),
]

FULL = [
    Part("lab", "install QEMU and build the guest images", [
        '"$CLAUDEFS_LAB" setup',
        'LAB_KERNEL=6.1 "$CLAUDEFS_LAB" setup || [ $? = 3 ]',  # only Debian 12 has it
    ], needs=["setup"]),
    Part("client-setup", "install s3fs, and build the unit tests that run in a guest", [
        "CONDA_DIRECTORY=build/s3fs tools/setup s3fs",
        "tools/build sim $NINJA_FLAGS test_net",
    ], needs=["setup"]),
    Part("browser", "install Chromium", ["tools/setup browser"], needs=["setup"]),
    Part("kubernetes-setup", "install Kubernetes, and package the CSI driver", [
        "tools/setup csi kubernetes",
        "csi/build --package",
    ], needs=["setup"]),
    Part("slurm-setup", "install Slurm and Open MPI", ["tools/setup slurm"], needs=["setup"]),
    Part("package", "build the package", ["tools/package"], needs=["setup"]),
    # The scenarios mostly wait, which leaves time for these two.
    Part("build-asan", "the unit tests and fuzz targets with AddressSanitizer and all checks of undefined behaviour", [
        "tools/build asan $NINJA_FLAGS unit_tests replay_corpus",
    ], needs=["setup"], background=True),
    Part("build-tsan", "the executable with ThreadSanitizer", [
        "tools/build tsan $NINJA_FLAGS claudefs",
    ], needs=["setup"], background=True),
    Part("scenarios", "every cluster scenario but the soak, from the package, with 256 metadata shards as installed", [
        f'CLAUDEFS_PLAYGROUND_SHARDS=256 {CLUSTER} --package build/package/*.deb --jobs 4 --passed "$PASSED" '
        + " ".join(f"--area {area}" for area in CLUSTER_AREAS),
    ], needs=["package", "samba", "csi", *(need for needs in CLUSTER_AREAS.values() for need in needs)]),
    # Recording only four frames of each allocation saves time. Run a failed test alone to see more.
    Part("asan", "the unit tests and the fuzz corpora, with these sanitizers", [
        replay_corpora("asan"),
        f"ASAN_OPTIONS=malloc_context_size=4 {UNIT} asan {SANITIZED}",
    ], needs=["build-asan"]),
    Part("tsan", "real clusters with ThreadSanitizer", [
        'tests/cluster/with-tsan --strict "$@" consistency --steps calm,shrinking,followed_log,protocols,faults',
        'tests/cluster/with-tsan --strict "$@" parallel concurrency failover several_disks loaders duplicates',
        # These steps send SIGSEGV themselves.
        'TSAN_OPTIONS=handle_segv=0 tests/cluster/with-tsan --strict "$@" survival'
        " --steps open_state,shared_file,four_reactors,consistency,lifecycle",
    ], needs=["build-tsan"]),
    Part("product", "the whole-product test, from fixed seeds", [
        *(f"tests/product/run --seed {seed}" for seed in PRODUCT_SEEDS),
        "tests/product/run --seed 1 --features large_files snapshots trash --phases 3",
    ], needs=["build"]),
    Part("long", "long simulations, with the seeds that once found bugs", [
        f"{UNIT} sim simulator cluster --only '{LONG_TESTS}'",
        "CFS_RAFT_SEEDS=1200 build/sim/bin/test_raft --gtest_brief=1 --gtest_filter='-*Kills*'",
        "CFS_PROGRAMS=3000 build/sim/bin/test_client --gtest_brief=1 --gtest_filter='SameAnswers.*'",
        f"{SIM} probes",
        f"{SIM} scale --servers 30 --clients 100",
        f"{SIM} imports --clients 100",
        f"{SIM} restarts --servers 30 --clients 200 --restarts 10",
    ], needs=["build-tests"]),
    Part("crashes", "more power cuts and damage in the simulator, from fixed seeds", power_cuts("2"),
         needs=["build-tests"]),
    Part("mutants", "the tests find every seeded bug", [
        f"{SIM} mutants kill --all --minutes 20",
    ], needs=["build-tests"]),
]

# For work on one area. The part `scenarios` runs them all.
AREAS = [Part(area, "its cluster scenarios, with the gate's executable", [f"{CLUSTER} --area {area}"],
              needs=["build", *needs]) for area, needs in CLUSTER_AREAS.items()]

# A failure here is a finding, and need not be the fault of the last commit. `seeds`, `fuzz` and `product-seeds` each
# take about $SEARCH_SECONDS. .github/workflows/nightly.yml has a job for each part.
NIGHTLY = [
    Part("seeds", "the simulator and the consensus search, from fresh seeds", [
        f"{SIM} run --from $SEED --minutes $((SEARCH_SECONDS / 90 + 1)) --max-unjudged 10",
        "CFS_SITE_SEEDS=$SEED-$((SEED + SEARCH_SECONDS / 20)) build/sim/bin/test_simulator --gtest_filter='SiteRuns.*'",
        f"{SIM} run --from $SEED --minutes $((SEARCH_SECONDS / 600 + 1)) --max-unjudged 10 --dense",
        f"{SIM} run --from $SEED --minutes $((SEARCH_SECONDS / 1200 + 1)) --max-unjudged 10 --job-files",
        "CFS_FAILOVER_FROM=$SEED build/sim/bin/test_access_fuse --gtest_brief=1 --gtest_filter='*FailoverRun*'",
        "CFS_RAFT_FROM=$SEED CFS_RAFT_SEEDS=$((SEARCH_SECONDS * 5)) build/sim/bin/test_raft"
        " --gtest_filter='*ManyKindsOfTrouble'",
    ], needs=["build-tests"]),
    Part("crash-seeds", "power cuts and damage in the simulator, from fresh seeds", power_cuts("$SEED"),
         needs=["build-tests"]),
    Part("product-seeds", "the whole-product test, from fresh seeds", [
        "tests/product/run --minutes $((SEARCH_SECONDS / 60 + 1))",
    ], needs=["build"]),
    Part("cluster-seeds", "the cluster scenarios with random operations, from fresh seeds", [
        f"{CLUSTER} --seed $SEED",
    ], needs=["build", "lab"]),
    Part("fuzz", "the fuzz target of every parser", ["tools/fuzz $SEARCH_SECONDS"], needs=["setup"]),
    Part("timing", "bounds on pauses and rates, one scenario at a time; needs an idle machine", [
        f"{UNIT} sim runtime --only '{TIMED_TESTS}'",
        f"{CLUSTER} --timed --jobs 1",
    ], needs=["build", "build-tests", "lab"]),
    Part("soak", "an hour of churn on twelve nodes, and the large sizes of two scenarios with sites", [
        f"{CLUSTER} --area soak",
        f"{CLUSTER} --full sites_distant sites_recovery",
    ], needs=["build"]),
    Part("arm64", "cross-build the package for arm64, and run its codec and format tests under emulation", [
        "tools/package --arch arm64",
        "tools/build arm64 $NINJA_FLAGS format_tests",
        f"QEMU_CPU=neoverse-n1 {EMULATED} '^(base|wire|codec|formats_.*)$'",
        f"QEMU_CPU=max,sve256=on GTEST_FILTER='Erasure*' {EMULATED} '^codec$'",  # ISA-L has other code for SVE
    ], needs=["setup"]),
]
