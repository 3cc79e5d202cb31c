"""These tests need a cluster and a mount of it: tests/cluster/run libraries."""
import os
import pathlib
import uuid

import pytest

import claudefs


@pytest.fixture
def name():
    return "test-" + uuid.uuid4().hex[:8]


@pytest.fixture
def mounted(name):
    """The test's directory, through FUSE."""
    directory = pathlib.Path(os.environ["TEST_MOUNT"], name)
    directory.mkdir()
    return directory


@pytest.fixture
def client(name, mounted):
    with claudefs.Client(root=name) as connected:
        yield connected


@pytest.fixture
def url(name, mounted):
    return f"claudefs://default/{name}"
