"""libclaudefs and the Python package beside a mount: the C API, fsspec's generic tests, Parquet, fork and kill -9."""
import glob
import hashlib
import os
import re
import shutil

from lib import ROOT, Playground, Skip, check, claudefs, clean_environment, must, noise

SCENARIO = {"area": "client", "limit": 400, "gate": True}
PYTHON = os.path.join(ROOT, "build/conda/bin/python")


def library_directory():
    return os.path.join(os.path.dirname(os.path.dirname(os.path.realpath(claudefs()))), "lib")


def environment(pg):
    return dict(clean_environment(pg.work), CLAUDEFS_CLUSTER=pg.cluster_file, TEST_MOUNT=pg.mount,
                PKG_CONFIG_PATH=library_directory() + "/../share/pkgconfig", PYTHONDONTWRITEBYTECODE="1",
                TEST_CLAUDEFS=claudefs(), CLAUDEFS_LIBRARY=os.path.join(library_directory(), "libclaudefs.so.1"))


def compile_c(pg, source):
    program = os.path.join(pg.work, os.path.basename(source).removesuffix(".c"))
    flags = must(["pkg-config", "--cflags", "--libs", "claudefs"], env=environment(pg)).out.split()
    must(["cc", "-std=c11", "-Wall", "-Wextra", "-Werror", "-pthread", os.path.join(ROOT, source), *flags,
          "-Wl,-rpath," + library_directory(), "-o", program])
    return program


def exports_only_its_header():
    with open(os.path.join(ROOT, "src/libclaudefs/claudefs.h")) as header:
        declared = set(re.findall(r"^\w[^(\n]* (claudefs_\w+)\(", header.read(), re.M))
    symbols = must(["nm", "-D", "--defined-only", os.path.join(library_directory(), "libclaudefs.so.1")]).out
    exported = set(re.findall(r"^\w+ [^A] (\S+)", symbols, re.M))
    check({re.sub(r"@@CLAUDEFS_\d+$", "", name) for name in exported} == declared and not exported & declared,
          "the library exports %s" % sorted(exported))
    return "%d versioned functions" % len(declared)


def c_api(pg):
    env = dict(environment(pg), CLAUDEFS_REACTORS="4")  # the Python tests have the default
    must([compile_c(pg, "tests/cluster/libclaudefs_test.c"), pg.mount], 120, env=env)
    data = noise("example", 17 * 2**20 + 5)
    with open(os.path.join(pg.mount, "example"), "wb") as file:
        file.write(data)
    digest = must(["sh", "-c", '"$0" example | sha256sum', compile_c(pg, "examples/parallel_cat.c")], 120,
                  env=env).out
    check(digest.split()[0] == hashlib.sha256(data).hexdigest(), "the example prints other bytes than the file has")


def python_package(pg, quick):
    if not os.path.exists(PYTHON):
        raise Skip("install micromamba, then run tools/setup")
    source, site = shutil.copytree(os.path.join(ROOT, "python"), pg.work + "/python"), pg.work + "/site"
    pip = [PYTHON, "-m", "pip", "--quiet", "--disable-pip-version-check"]
    must([*pip, "wheel", "--no-index", "--no-build-isolation", "--wheel-dir", pg.work, source], 120)
    must([*pip, "install", "--no-index", "--no-compile", "--target", site, *glob.glob(pg.work + "/*.whl")], 120)
    version = re.search(r"\d+\.\d+\.\d+", must([claudefs(), "--version"]).out)[0]
    check(os.path.exists(f"{site}/claudefs-{version}.dist-info"), f"set version {version} in python/pyproject.toml")
    check(os.path.exists(site + "/claudefs/py.typed"), "the wheel does not declare its types")
    selection = ["-k", "not (over_2_gib or glob_edge_cases)"] if quick else []
    done = must([PYTHON, "-m", "pytest", "-q", "--tb=short", *selection], 700,
                cwd=source + "/tests", env=dict(environment(pg), PYTHONPATH=site, TEST_SEEDS="15" if quick else "100"))
    return done.out.splitlines()[-1]


def run(context):
    pg = Playground(context.work).up()
    context.steps.run("exports", exports_only_its_header)
    context.steps.run("c_api", c_api, pg, limit=240)
    context.steps.run("python", python_package, pg, context.pick(True, False, False), limit=760)
    pg.fsck()
