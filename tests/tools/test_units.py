"""cmake/units.cmake keeps the compilers within the machine's memory, however many cores it has."""
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROJECT = f"""
cmake_minimum_required(VERSION 4.4)
set(CMAKE_CXX_COMPILER_WORKS ON)
project(small LANGUAGES CXX)
include("{ROOT}/cmake/units.cmake")
add_library(small STATIC small.cpp)
"""


class CompilerPool(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "CMakeLists.txt").write_text(PROJECT)
        (self.root / "small.cpp").touch()

    def configure(self, *options):
        return subprocess.run(["cmake", "-G", "Ninja", "-S", self.root, "-B", self.root / "build", *options],
                              capture_output=True, text=True)

    def compilers(self, *options):
        """How many Ninja runs at once, or None if only the cores limit them."""
        done = self.configure(*options)
        self.assertEqual(done.returncode, 0, done.stderr)
        pool = re.search(r"^  pool = (?!console)(\w+)", (self.root / "build/build.ninja").read_text(), re.M)
        rules = (self.root / "build/CMakeFiles/rules.ninja").read_text()
        return pool and int(re.search(rf"^pool {pool[1]}\n  depth = (\d+)", rules, re.M)[1])

    def test_each_compiler_of_a_unit_has_3_gib(self):
        memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        self.assertEqual(self.compilers(), max(1, memory // (3 << 30)))
        self.assertEqual(self.compilers("-DCLAUDEFS_BUILD_MEMORY=16"), 5)
        self.assertEqual(self.compilers("-DCLAUDEFS_BUILD_MEMORY=2"), 1)
        self.assertIsNone(self.compilers("-DCLAUDEFS_UNITY=OFF"))

    def test_a_size_with_a_suffix_is_refused(self):
        done = self.configure("-DCLAUDEFS_BUILD_MEMORY=8G")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("CLAUDEFS_BUILD_MEMORY is '8G'", done.stderr)
