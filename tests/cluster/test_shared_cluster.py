"""The commands of "Running a shared cluster" work as they are printed. Each section is a step."""
import contextlib
import functools
from pathlib import Path
from typing import Any

import guides
from example_site import Site

SCENARIO = {"area": "admin", "limit": 400, "gate": True}


def follow(site: Site, reader: guides.Reader, blocks: list[guides.Block]) -> None:
    with contextlib.ExitStack() as running:
        @functools.cache
        def enter(machine: str) -> list[str]:
            return running.enter_context(site.boot(machine, "10.1.0.17", "/srv/image")) if machine else []

        reader.follow(blocks, enter)


def run(context: Any) -> None:
    with contextlib.closing(Site(context.work)) as site:
        directory = Path(context.work, "reader")
        directory.mkdir()
        reader = guides.Reader(directory, site.environment)
        for number, (heading, blocks) in enumerate(guides.sections("shared-cluster.md").items()):
            name = guides.step_name(heading)
            if number == 0 or not context.only or name in context.only:  # the first makes the volumes
                context.steps.run(name, follow, site, reader, blocks, limit=240)
