"""What ./check runs. A part is a list of shell commands; check.py sets the variables that they use."""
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
    "client": ["lab", "client-setup"], "nodes": [], "disks": ["lab"], "space": [], "nfs": ["lab"], "store": [],
    "admin": ["browser", "lab"], "smb": ["lab", "samba"], "sites": [], "soak": [], "kubernetes": ["kubernetes-setup"],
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
SANITIZED = f"--allow-skip 'needs tail calls' --exclude '{SLOW_TESTS}'"
# Long simulations, which the area `long` runs. The gate has shorter tests of the same capabilities.
LONG_TESTS = ":".join([
    SLOW_TESTS, "Seeds.mixed_load", "Growth.*maintenance*", "Growth.*rack*", "Growth.a_node_that_leaves*",
    "LargeCluster.space_is_reclaimed*", "Homes/DataDisks.a_server_goes_on_without_one/1", "ManySnapshots.ten_thousand*",
])
GATE_MUTANTS = ["invalidate_skipped", "client_relies_on_size_reply"]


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
        " | xargs -P 2 -n 200 clang-format-19 --dry-run -Werror",
    ], needs=["setup"]),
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
        f"{SIM} run --from 11 --seeds 8 --max-unjudged 0",  # the area `long` has some twenty more
        f"{SIM} run --seeds 4 --dense --max-unjudged 0",
        f"{SIM} run --seeds 2 --job-files",
        f"{SIM} crashes --ops 1 --sample 2",
        f"{SIM} damage --count 20 --each 10",
    ], needs=["build-tests"], background=True),
    Part("seeded-bugs", "the oracles find a few seeded bugs", [
        must_find_violation("run --seeds 1 --canary"),
        must_find_violation("crashes --ops 1 --sample 4 --mutant store_log_skips_flush"),
        *[f"{SIM} mutants kill {name}" for name in GATE_MUTANTS],
    ], needs=["build-tests"], background=True),
    Part("sanitizers", "AddressSanitizer on the tests of the core modules, and on the corpora of the fuzz targets", [
        "tools/build sim $NINJA_FLAGS sanitized",
        "build/sim/bin/replay_corpus tests/corpus",
        f"ASAN_OPTIONS=malloc_context_size=4 {UNIT} sim asan_client asan_meta asan_net asan_runtime",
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
        f"{UNIT} sim --exclude '*/CoreSimulationKills.*:{LONG_TESTS}'",  # the area `mutants` runs the former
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
    *[Part(area, "all cluster scenarios of this area", [f"{CLUSTER} --area {area}"],
           needs=["build", *needs]) for area, needs in CLUSTER_AREAS.items()],
    Part("package", "build the package, and run the gate's scenarios and the main job from it", [
        "tools/package",
        f"{WITHOUT_LAB} --package build/package/*.deb --gate",
        f"{CLUSTER} --package build/package/*.deb main_job",
    ], needs=["samba", "csi"]),
    Part("arm64", "cross-build the package for arm64, and run its codec and format tests under emulation", [
        "tools/package --arch arm64",
        "tools/build arm64 $NINJA_FLAGS format_tests",
        f"QEMU_CPU=neoverse-n1 {EMULATED} '^(base|wire|codec|formats_.*)$'",
        f"QEMU_CPU=max,sve256=on GTEST_FILTER='Erasure*' {EMULATED} '^codec$'",  # ISA-L has other code for SVE
    ], needs=["setup"]),
    Part("shards", "the gate's scenarios with 256 metadata shards, as installed; a large simulated cluster", [
        f"CLAUDEFS_PLAYGROUND_SHARDS=256 {WITHOUT_LAB} --gate",
        f"{SIM} scale --servers 30 --clients 100",
        f"{SIM} imports --clients 100",
    ], needs=["build", "build-tests", "samba", "csi"]),
    Part("long", "the long unit tests, with the seeds that once found bugs", [
        f"{UNIT} sim simulator cluster --only '{LONG_TESTS}'",
    ], needs=["build-tests"]),
    Part("seeds", "the simulator and the consensus search, from fresh seeds", [
        f"{SIM} run --from $SEED --minutes $((SEARCH_SECONDS / 90 + 1)) --max-unjudged 10",
        "CFS_SITE_SEEDS=$SEED-$((SEED + SEARCH_SECONDS / 20)) build/sim/bin/test_simulator --gtest_filter='SiteRuns.*'",
        f"{SIM} run --from $SEED --minutes $((SEARCH_SECONDS / 600 + 1)) --max-unjudged 10 --dense",
        f"{SIM} run --from $SEED --minutes $((SEARCH_SECONDS / 1200 + 1)) --max-unjudged 10 --job-files",
        "CFS_FAILOVER_FROM=$SEED build/sim/bin/test_access_fuse --gtest_brief=1 --gtest_filter='*FailoverRun*'",
        f"{SIM} probes",
        "CFS_RAFT_SEEDS=1200 build/sim/bin/test_raft --gtest_brief=1 --gtest_filter='-*Kills*'",
        "CFS_RAFT_FROM=$SEED CFS_RAFT_SEEDS=$((SEARCH_SECONDS * 5)) build/sim/bin/test_raft"
        " --gtest_filter='*ManyKindsOfTrouble'",
        "CFS_PROGRAMS=3000 build/sim/bin/test_client --gtest_filter='SameAnswers.*'",
    ], needs=["build-tests"]),
    Part("crashes", "power cuts and damage in the simulator, from fresh seeds", [
        f"{SIM} crashes --from $SEED --ops 1 --sample 8",
        f"{SIM} crashes --from $SEED --ops 2 --sample 5",
        f"{SIM} crashes --from $SEED --ops 1 --sample 1 --servers 3",
        f"{SIM} crashes --from $SEED --ops 1 --sample 3 --raw",
        f"{SIM} damage --from $SEED --count 120",
    ], needs=["build-tests"]),
    Part("mutants", "the tests find every seeded bug", [
        f"{SIM} mutants kill --all --minutes 20",
    ], needs=["build-tests"]),
    # Recording only four frames of each allocation saves time. Run a failed test alone to see more.
    Part("asan", "the unit tests with AddressSanitizer and most checks of undefined behaviour", [
        f"tools/build asan $NINJA_FLAGS unit_tests && ASAN_OPTIONS=malloc_context_size=4 {UNIT} asan {SANITIZED}",
    ], needs=["setup"]),
    Part("ubsan", "the unit tests with every check of undefined behaviour", [
        f"tools/build ubsan $NINJA_FLAGS unit_tests && {UNIT} ubsan --allow-skip 'needs tail calls'",
    ], needs=["setup"]),
    Part("tsan", "real clusters with ThreadSanitizer", [
        "tools/build tsan $NINJA_FLAGS claudefs"
        ' && tests/cluster/with-tsan --strict "$@" consistency --steps calm,shrinking,followed_log,protocols,faults'
        ' && tests/cluster/with-tsan --strict "$@" parallel concurrency failover',
        # These steps send SIGSEGV themselves.
        'TSAN_OPTIONS=handle_segv=0 tests/cluster/with-tsan --strict "$@" survival'
        " --steps open_state,shared_file,four_reactors,consistency,lifecycle",
    ], needs=["setup"]),
    Part("fuzz", "the fuzz target of every parser", ["tools/fuzz $((SEARCH_SECONDS / 6))"], needs=["setup"]),
    Part("tidy-all", "clang-tidy on all sources", ["tools/tidy --all"], needs=["build"]),
]
