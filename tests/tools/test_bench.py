"""bench/tables on made-up results, the wording of wins and losses, and the configuration of the peer CephFS."""
import configparser
import contextlib
import io
import os
import re
import runpy
import shutil
import sys
import tempfile
import unittest
from collections import Counter
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "bench"))
import cephfs  # noqa: E402
import report  # noqa: E402

TABLES = runpy.run_path(str(ROOT / "bench/tables"))["main"].__globals__
OUTPUT_OF = TABLES["output_of"]
PAGES = ["README.md", "docs/performance.md", "docs/sizing.md", "docs/comparison.md"]
BLOCK = re.compile(r"<!-- bench/run: ([^\n]+) -->\n(.*?)<!-- end -->", re.S)
TITLES = {"claudefs": "ClaudeFS", "moosefs+fsync": "MooseFS", "cephfs": "CephFS", "local": "local ext4"}
WRITE = "write a big file, fsync, MB/s, 1 thread"


def compared(rounds=3, **series):
    """Every rate is 100, except in `series`: by target, a row's value in each round."""
    rows = list(report.HEADLINES)
    rows += {row for changed in series.values() for row in changed}
    samples = {name: [{row: series.get(name, {}).get(row, [100] * rounds)[n] for row in rows} for n in range(rounds)]
               for name in TITLES}
    return {"version": "claudefs 9.9.9", "cores": 2, "processor": "some", "runs": rounds, "sizes": "--files 1",
            "titles": TITLES, "versions": {"moosefs+fsync": "3.0.1", "cephfs": "16.2.1"}, "failures": [],
            "samples": samples, "medians": {name: report.medians(runs) for name, runs in samples.items()}}


def compared_shared(rounds=3):
    """As `compare --shared`: only ClaudeFS has counters."""
    rows = {"parallel hard write, MB/s": 111, "parallel hard create, files/s": 222, "cold find with stat, files/s": 333}
    ours = rows | {f"{row}: {cost}": value for row in rows for cost, value in zip(report.COSTS, (5, 0), strict=True)}
    medians = {"claudefs": ours, **dict.fromkeys(report.PEERS, rows)}
    return compared(rounds) | {"medians": medians, "samples": {name: [rows] * rounds for name, rows in medians.items()},
                               "round_trip_ms": 1.2}


def made_up(command, value):
    """What the benchmark of `command` prints, with `value` as its figures."""
    def row(keys):
        return dict.fromkeys(keys.split(), value)

    scale = BLOCK.findall((ROOT / "docs/performance.md").read_text())
    counts = re.findall(r"(?m)^\| (\S.*?) \|", dict(scale)["counts at scale"])
    runs = next((int(word.removeprefix("--runs=")) for word in command if word.startswith("--runs=")), 1)
    return {"compare": compared_shared(runs) if "--shared" in command else compared(runs),
            "cost": {"streams": {"write random": row("flushes")}},
            "page-cache": {"small": row("all readers")},
            "restart": {"pause, ms": row("this base ratio")},
            "reduction": [{"input": "media", **row("written stored metadata restic restic_max zstd")}],
            "scale": dict.fromkeys(counts, value),
            "serial-part": {"version": "claudefs 9.9.9", "units": {"write": "GB"}, "reactors": 16, "mounts": 3,
                            "processes": 16, "rows": {"node: write": row("thread shared cpu cpu_ratio ceiling")}},
            "claudefs-sim": row("servers clients idle_alone idle_with_clients per_file")}[Path(command[0]).name]


class Tables(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "docs").mkdir()
        for page in PAGES:
            shutil.copy(ROOT / page, self.root / page)
        for name in ("claudefs", "build/sim/bin/claudefs-sim"):
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text("#!/bin/sh\necho claudefs 9.9.9\n")
            (self.root / name).chmod(0o755)
        self.commands, self.failing, self.before = [], None, self.blocks()
        self.enterContext(mock.patch.dict(os.environ, CLAUDEFS_BIN=str(self.root / "claudefs")))
        self.enterContext(mock.patch.dict(TABLES, ROOT=self.root, output_of=self.output_of))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))

    def output_of(self, command):
        if self.failing in command:
            raise TABLES["Failed"]("as planned")
        self.commands.append(command)
        return made_up(command, (900, 1, 20)[(self.commands.count(command) - 1) % 3])

    def blocks(self, root=None):
        return {name: text for page in PAGES for name, text in BLOCK.findall(((root or self.root) / page).read_text())}

    def changed(self, root=None):
        return {name for name, text in self.blocks(root).items() if text != self.before[name]}

    def test_one_command_writes_every_block_from_three_rounds(self):
        TABLES["main"]([])
        self.assertEqual(self.changed(), set(self.before))
        self.assertIn("| pause, ms | 20 | 20 | 20 |", self.blocks()["restart"])
        for command, count in Counter(map(tuple, self.commands)).items():
            if command[0].endswith("compare"):
                self.assertLessEqual({"--strict", "--minutes=inf"}, set(command))
                self.assertTrue({"--runs=3", "--runs=5"} & set(command))
                self.assertIn("moosefs+fsync,cephfs", " ".join(command))
            elif not command[0].endswith("claudefs-sim"):
                self.assertEqual(count, 3, command)
        prose = [line for text in self.blocks().values() for line in re.sub(r"(?s)```.*?```", "", text).splitlines()]
        self.assertEqual([line for line in prose if len(line) > 120 and not line.startswith("|")], [])

    def test_rates_of_four_mounts_are_repeated_only_with_a_delay(self):
        TABLES["main"](["shared", "delayed"])
        shared, delayed = (self.blocks()[name] for name in ("shared", "delayed"))
        self.assertIn("| cold find with stat, files/s | 333 | 333 | 333 | 1 | 1 |", shared)
        self.assertIn("| hard write, per record | 5 | 0 |", shared)
        self.assertNotIn("222", shared)
        self.assertIn("| hard create, files/s | 222 | 222 | 222 | 1 | 1 | 5 | 0 |", delayed)

    def test_only_known_tables_are_written_by_hand(self):
        sections = re.split(r"(?m)^#+ ", BLOCK.sub("", (ROOT / "docs/performance.md").read_text()))
        self.assertEqual([text.splitlines()[0] for text in sections if "\n|---" in text],
                         ["Locks", "Crash recovery", "Soak test", "Other benchmarks"])

    def test_a_failed_part_keeps_its_tables_and_resumes_alone(self):
        self.failing = "--delay=1"
        with self.assertRaisesRegex(SystemExit, "old tables: delayed;"):
            TABLES["main"]([])
        self.assertEqual(self.changed(), set(self.before) - {"delayed"})
        self.failing, self.commands = None, []
        TABLES["main"](["--resume"])
        self.assertEqual(["--delay=1" in command for command in self.commands], [True])
        self.assertEqual(self.changed(), set(self.before))

    def test_results_that_fit_no_table_do_not_stop_the_other_parts(self):
        with mock.patch.object(report, "counts", side_effect=KeyError("flushes")):
            with self.assertRaisesRegex(SystemExit, "old tables: counts;"):
                TABLES["main"](["counts", "restart"])
        self.assertEqual(self.changed(), {"restart"})
        self.commands = []
        TABLES["main"](["counts", "--resume"])
        self.assertEqual((self.changed(), self.commands), ({"counts", "restart"}, []))

    def test_output_that_is_no_json_fails_its_part(self):
        with self.assertRaisesRegex(TABLES["Failed"], "echo printed no JSON"):
            OUTPUT_OF(["echo", "a warning"])

    def test_results_of_another_executable_are_not_resumed(self):
        TABLES["main"](["restart"])
        with open(self.root / "claudefs", "a") as file:
            file.write("# another build of the same version\n")
        TABLES["main"](["restart", "--resume"])
        self.assertEqual(len(self.commands), 6)

    def test_a_trial_leaves_the_manual_alone(self):
        TABLES["main"](["--trial", str(self.root / "copy"), "--rounds=1"])
        self.assertEqual(self.changed(), set())
        self.assertEqual(self.changed(self.root / "copy"),
                         set(self.before) - {"counts at scale", "projection", "projection of large files", "ceilings"})

    def test_bad_options_are_refused_before_anything_runs(self):
        for words in (["--rounds=2"], ["nothing"], ["--trial", str(self.root)], ["--previous", str(self.root)],
                      ["--simulator", str(self.root / "missing")], ["scale", "--trial", str(self.root / "copy")]):
            with self.subTest(words), self.assertRaises(SystemExit) as ended:
                TABLES["main"](words)
            self.assertEqual((ended.exception.code, self.commands), (2, []))


class Verdicts(unittest.TestCase):
    def test_a_loss_reads_like_a_win(self):
        for ours, expected in (([500, 400, 600], "5.0× faster"), ([20, 10, 30], "5.0× slower"),
                               ([500, 90, 600], "unclear"), ([20, 110, 30], "unclear"),
                               ([103, 102, 104], "unclear"), ([97, 98, 96], "unclear")):
            with self.subTest(ours):
                self.assertEqual(report.verdict(compared(claudefs={WRITE: ours}), WRITE, "cephfs"), expected)

    def test_the_readme_has_the_worst_rate_even_if_it_is_no_headline(self):
        results = compared(cephfs={"mkdir, ops/s": [800] * 3, "rmdir, ops/s": [200] * 3, WRITE: [50] * 3})
        text = report.summary(results)
        self.assertIn("| mkdir, ops/s | 100 | 100 | 800 | unclear | 8.0× slower |", text)
        self.assertNotIn("rmdir", text)
        self.assertIn("faster than CephFS in 1 and slower in 2", " ".join(text.split()))

    def test_the_comparison_names_every_loss(self):
        results = compared(cephfs={"mkdir, ops/s": [800] * 3, "parallel hard stat, files/s": [200] * 3,
                                   "git add of the tree, files/s": [300] * 3, WRITE: [50] * 3})
        self.assertCountEqual(re.findall(r"(?m)^- (.*)", report.standing(results, "cephfs")),
                              ["mkdir, ops/s: 8.0× slower", "git add, files/s: 3.0× slower",
                               "four mounts, one directory: stat, files/s: 2.0× slower"])
        self.assertTrue(report.standing(compared(), "cephfs").endswith(" 0."))


class Ceph(unittest.TestCase):
    def test_the_cluster_stays_on_loopback_and_in_its_directory(self):
        text = cephfs.configuration(Path("/work"), "id", [5000, 5001, 5002, 5003])
        (config := configparser.ConfigParser()).read_string(text)
        self.assertEqual(set(re.findall(r"\d+\.\d+\.\d+\.\d+", text)), {"127.0.0.1"})
        for kind in ("mgr", "mds", "osd"):
            self.assertEqual(config[kind]["public_addr"], "127.0.0.1")
        self.assertEqual([config["global"][key] for key in ("mon_host", "ms_bind_port_min", "ms_bind_port_max")],
                         ["[v2:127.0.0.1:5000]", "5001", "5003"])
        self.assertEqual(set(re.findall(r"= (/\w+)", text)), {"/work"})

    def test_it_is_ready_only_with_an_active_mds_and_all_groups_clean(self):
        def status(mds, groups):
            return {"fsmap": {"by_rank": [{"status": state} for state in mds]},
                    "pgmap": {"pgs_by_state": [{"state_name": name, "count": n} for name, n in groups.items()]}}

        self.assertTrue(cephfs.is_ready(status(["up:active"], {"active+clean": 64})))
        for mds, groups in ((["up:creating"], {"active+clean": 64}), ([], {}), (["up:active"], {"active+clean": 32}),
                            (["up:active"], {"active+clean": 64, "peering": 1})):
            self.assertFalse(cephfs.is_ready(status(mds, groups)))


if __name__ == "__main__":
    unittest.main()
