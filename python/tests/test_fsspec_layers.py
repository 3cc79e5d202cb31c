"""Text and compression layers, and fsspec.open(), keep a replacement atomic."""
import contextlib
import os

import fsspec
import pytest

fs = fsspec.filesystem("claudefs")
layers = pytest.mark.parametrize(("mode", "compression"), [("wb", None), ("w", None), ("wb", "gzip"), ("wt", "xz")])
openers = pytest.mark.parametrize("opener", [fs.open, fsspec.open], ids=["fs.open", "fsspec.open"])


@layers
@openers
def test_only_a_complete_block_replaces_the_file(url, mounted, opener, mode, compression):
    def save(text, error=None):
        with opener(url + "/ckpt", mode, compression=compression) as file:
            file.write(text.encode() if "b" in mode else text)
            if error:
                raise error

    save("old")
    with pytest.raises(KeyError):
        save("half", KeyError)
    with fs.open(url + "/ckpt", "rb", compression=compression) as file:
        assert file.read() == b"old"
    assert os.listdir(mounted) == ["ckpt"]


@openers
def test_an_exception_elsewhere_discards_nothing(url, mounted, opener):
    with contextlib.ExitStack() as later:
        log = later.enter_context(opener(url + "/log", "w"))
        try:
            raise KeyError
        except KeyError:
            log.write("failed")
            later.close()
    assert (mounted / "log").read_text() == "failed"
