"""The whole-product test; see README.md. It builds on the libraries of tests/cluster."""
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "cluster"))
