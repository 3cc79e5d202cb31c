"""./check on small parts in a temporary repository, and the rules that its real parts follow."""
import os
import re
import runpy
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))
import check  # noqa: E402
from check_parts import FULL, GATE, NIGHTLY  # noqa: E402

# A part notes that it has run, runs build/NAME.sh if that exists, and fails if that does.
SMALL_PARTS = """
def part(name, **more):
    return Part(name, "", [f"echo {name} >>build/ran; [ ! -e build/{name}.sh ] || . build/{name}.sh"], **more)

GATE = [part("build"), part("lint", background=True), part("unit", needs=["build"])]
FULL = [part("package"), part("scenarios", needs=["package"])]
AREAS = [part("nfs", needs=["build"])]
NIGHTLY = [part("seeds", needs=["build"])]
"""
WHOLE_GATE = {"build", "lint", "unit"}
EVERYTHING = WHOLE_GATE | {"package", "scenarios"}


class Runner(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.env = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
        self.env |= {"GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
        for directory in ("tools", "build"):
            (self.root / directory).mkdir()
        for path in (ROOT / "tools").glob("check*.py"):
            shutil.copy(path, self.root / "tools")
        # Background parts would starve on a busy machine.
        runner = self.root / "tools/check.py"
        runner.write_text(runner.read_text().replace(check.LOWER_PRIORITY, ""))
        with open(self.root / "tools/check_parts.py", "a") as file:
            file.write(SMALL_PARTS)
        (self.root / ".gitignore").write_text("/build/\n")
        self.git("init")
        self.commit()

    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.org", *words], cwd=self.root,
                       env=self.env, check=True, capture_output=True)

    def commit(self):
        self.git("add", ".")
        self.git("commit", "--allow-empty", "--message=change")

    def script(self, part, text):
        (self.root / f"build/{part}.sh").write_text(text)

    def check(self, *arguments, status=0):
        """Returns the parts that ran."""
        ran = self.root / "build/ran"
        ran.write_text("")
        done = subprocess.run([sys.executable, "-B", "tools/check.py", *arguments], cwd=self.root, env=self.env,
                              capture_output=True, text=True)
        self.output = done.stdout + done.stderr
        self.assertEqual(done.returncode, status, self.output)
        return set(ran.read_text().split())

    def test_the_gate_always_runs_whole(self):
        self.check("full")
        self.assertEqual(self.check(), WHOLE_GATE)
        self.assertTrue(self.output.endswith("\ncheck: 3 passed, 0 failed\n"), self.output)

    def test_a_failure_fails_the_gate(self):
        self.script("lint", "false")
        self.assertEqual(self.check("-k", status=1), WHOLE_GATE)
        self.assertIn("to continue: ./check lint\ncheck: 2 passed, 1 failed\n", self.output)

    def test_the_gate_needs_no_repository_and_ignores_a_torn_record(self):
        self.check()
        shutil.rmtree(self.root / ".git")
        with open(self.root / "build/check/results.jsonl", "a") as file:
            file.write('{"part": "un')
        self.assertEqual(self.check(), WHOLE_GATE)

    def test_selection(self):
        self.assertEqual(self.check("full", "nfs"), {"build", "nfs"})
        self.assertEqual(self.check("nightly"), {"build", "seeds"})
        self.assertEqual(self.check("unit", "--executable", "other"), {"unit"})
        self.assertEqual(self.check("full", "-n"), set())
        self.assertEqual(self.check("unknown", status=1), set())

    def test_full_resumes_with_what_failed_and_its_builds(self):
        self.script("scenarios", "false")
        self.assertEqual(self.check("full", "-k", status=1), EVERYTHING)
        self.check("--results", status=1)
        self.assertRegex(self.output, r"\d+ s  scenarios +FAILED +[0-9a-f]{12} (.|\n)*lacks: scenarios\n")
        self.script("scenarios", "true")
        self.assertEqual(self.check("full"), {"package", "scenarios"})
        self.assertIn("check: 5 passed, 0 failed", self.output)
        self.check("--results")
        self.assertEqual(self.check("full", "--again"), EVERYTHING)

    def test_a_later_failure_replaces_a_pass(self):
        self.check("full")
        self.script("unit", "false")
        self.check("unit", status=1)
        self.assertEqual(self.check("full", status=1), {"build", "unit"})

    def test_results_of_other_sources_do_not_count(self):
        self.check("full")
        (self.root / "new").touch()
        for _ in range(2):
            self.assertEqual(self.check("full"), EVERYTHING)
        self.check("--results", status=1)
        self.commit()
        self.assertEqual(self.check("full"), EVERYTHING)

    def test_results_after_an_edit_do_not_count_even_if_it_is_undone(self):
        self.script("package", "touch new")
        self.script("scenarios", "rm new")
        self.check("full")
        self.assertLessEqual({"package", "scenarios"}, self.check("full"))

    def test_results_of_other_executables_or_with_more_skips_do_not_count(self):
        for options in (("--executable", "other"), ("--allow-skip", "loop")):
            self.check("full", "--again", *options)
            self.assertEqual(self.check("full"), EVERYTHING)

    def test_progress_within_a_part_is_kept_only_for_the_same_commit(self):
        self.script("scenarios", 'echo one >>"$PASSED"; false')
        for expected in ("one\n", "one\none\n"):
            self.check("full", "-k", status=1)
            self.assertEqual((self.root / "build/check/scenarios.passed").read_text(), expected)
        self.commit()
        self.check("full", "-k", status=1)
        self.assertEqual((self.root / "build/check/scenarios.passed").read_text(), "one\n")


class Parts(unittest.TestCase):
    def test_each_part_follows_those_that_it_needs(self):
        self.assertEqual(len(check.PARTS), len(GATE + FULL + check.AREAS + NIGHTLY), "two parts have one name")
        names = list(check.PARTS)
        for place, part in enumerate(check.PARTS.values()):
            self.assertLessEqual(set(part.needs), set(names[:place]), part.name)

    def test_verification_does_not_search(self):
        for part in GATE + FULL + check.AREAS:
            for command in part.commands:
                self.assertNotRegex(command, r"\$\{?SEED|SEARCH_SECONDS|--timed|run .*--minutes|tools/fuzz ")

    def test_every_area_of_scenarios_runs(self):
        areas = runpy.run_path(str(ROOT / "tests/cluster/scenarios.py"))["AREAS"]
        commands = " ".join(command for part in FULL + NIGHTLY for command in part.commands)
        self.assertCountEqual(re.findall(r"--area (\w+)", commands), areas)

    def test_the_workflow_schedules_every_nightly_part(self):
        listed = re.search(r"part: \[(.*)\]", (ROOT / ".github/workflows/nightly.yml").read_text())[1]
        self.assertEqual(listed.split(", "), [part.name for part in NIGHTLY])


class UnitTestTimeout(unittest.TestCase):
    def run_program(self, begins_tests):
        """Each look at the clock takes over half of the timeout. After the third, the program ends."""
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        run_program = runpy.run_path(str(ROOT / "tools/unit-tests"))["run_program"]
        times = iter(range(0, 10**6, run_program.__globals__["TIMEOUT"] * 2 // 3))

        def monotonic():
            now = next(times)
            if begins_tests:
                with open(directory / "log", "a") as log:
                    log.write("[ RUN      ] A.test\n")
                if now > run_program.__globals__["TIMEOUT"]:
                    (directory / "end").touch()
            return now

        with mock.patch.dict(run_program.__globals__, time=SimpleNamespace(monotonic=monotonic)):
            return run_program(["sh", "-c", "until [ -e end ]; do sleep 0.1; done"], os.environ, directory / "log")

    def test_a_hung_test_is_killed(self):
        self.assertEqual(self.run_program(begins_tests=False), -9)

    def test_many_tests_may_take_longer_than_one(self):
        self.assertEqual(self.run_program(begins_tests=True), 0)
