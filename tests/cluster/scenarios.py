"""Finds the scenarios. Each test_NAME.py declares itself with a literal `SCENARIO = {...}`; see README.md."""
import ast
import re
from dataclasses import dataclass
from pathlib import Path

AREAS = ("client", "nodes", "disks", "space", "nfs", "smb", "sites", "store", "admin", "kubernetes", "slurm", "soak")


@dataclass(frozen=True)
class Scenario:
    name: str
    summary: str
    area: str
    limit: int  # seconds, at the quick and default sizes
    gate: bool | list[str]  # whether ./check runs it, or which of its steps

    def uses(self, name: str) -> bool:
        """Whether its file, or a file of steps that it imports, imports this name from lib."""
        path = Path(__file__).with_name(f"test_{self.name}.py")
        modules = re.findall(r"^(?:from|import) (?!test_)(\w+)", path.read_text(), re.M)
        files = [path, *(path.with_name(f"{module}.py") for module in modules)]
        pattern = re.compile(rf"^from lib import (\([^)]*|.*)\b{name}\b", re.M)
        return any(pattern.search(file.read_text()) for file in files if file.exists())


def load(path: Path) -> Scenario:
    """Does not import the file: its code runs only in the scenario's own process."""
    module = ast.parse(path.read_text(), path.name)
    summary = re.split(r"\.(?: |$)", " ".join((ast.get_docstring(module) or "").split()))[0]
    for statement in module.body:
        if isinstance(statement, ast.Assign) and ast.unparse(statement.targets[0]) == "SCENARIO":
            fields = ast.literal_eval(statement.value)
            if set(fields) == {"area", "limit", "gate"} and fields["area"] in AREAS:
                return Scenario(path.stem.removeprefix("test_"), summary, **fields)
    raise SystemExit(f'{path.name} needs a line such as SCENARIO = {{"area": "nfs", "limit": 120, "gate": False}}; '
                     f'the areas are {", ".join(AREAS)}')


def find(names: list[str]) -> list[Scenario]:
    """Returns the named scenarios, or all if none is named."""
    paths = {path.stem.removeprefix("test_"): path for path in sorted(Path(__file__).parent.glob("test_*.py"))}
    for name in names:
        if name not in paths:
            raise SystemExit(f"run: there is no scenario {name}; there are: {', '.join(paths)}")
    return [load(paths[name]) for name in names or paths]
