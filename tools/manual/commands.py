"""The commands of processes with their options, followed from main() through the functions that add them."""
from dataclasses import dataclass, field
from pathlib import Path

from manual.sources import ROOT, Call, Token, call_at, closing, relative, split, tokens_of

APP = ROOT / "src/app"
GENERATED = APP / "operation_commands.cpp"  # docs/commands.md has these
ADDS = {"add_option", "add_flag", "add_flag_callback"}
LINKS = ("->", ".")


@dataclass
class Command:
    operands: set[str] = field(default_factory=set)
    options: set[str] = field(default_factory=set)


@dataclass
class Function:
    file: Path
    parameters: list[str]
    body: list[Token]


class Registration:
    """Runs the functions add_...() in thought. A variable holds a text, or the words of a command: "trash list"."""

    def __init__(self) -> None:
        self.commands: dict[str, Command] = {"": Command(options={"--help", "-h"})}  # CLI11 adds these to all
        self.problems: list[str] = []
        self.callers: list[str] = []
        self.seen: set[tuple[Path, int]] = set()
        self.functions: dict[tuple[Path, str], Function] = {}
        self.public: dict[str, Function] = {}
        self.files = [*sorted(APP.glob("commands/*.cpp")), APP / "cli.cpp", APP / "cli.h", APP / "main.cpp"]
        for file in self.files:
            self.find_functions(file)
        self.run(self.public["main"], {})
        self.problems += self.unseen()

    def find_functions(self, file: Path) -> None:
        tokens = tokens_of(file)
        for at, token in enumerate(tokens):
            if not (token.text.startswith("add_") or token.text == "main") or not (call := call_at(tokens, at)):
                continue
            begin = closing(tokens, at + 1) + 1
            if tokens[begin].text != "{":
                continue
            names = [["", *(t.text for t in parameter if t.kind == "name")][-1] for parameter in call.arguments]
            function = Function(file, names, tokens[begin:closing(tokens, begin)])
            self.functions[file, token.text] = self.public[token.text] = function

    def run(self, function: Function, values: dict[str, str]) -> str:
        body, values = function.body, {"root": "", **values}
        result = ""
        for at, token in enumerate(body):
            if token.text == "return" and body[at + 2].text == ";":
                result = values.get(body[at + 1].text, "")
            if call := call_at(body, at):
                made = self.call(function.file, body, call, values)
                begin = at
                while body[begin - 1].text in LINKS:
                    begin -= 2
                if made is not None and body[begin - 1].text == "=":
                    values[body[begin - 2].text] = made
                elif made is not None and body[begin - 1].text == "return":
                    result = made
        return result

    def call(self, file: Path, body: list[Token], call: Call, values: dict[str, str]) -> str | None:
        arguments = [value_of(argument, values) for argument in call.arguments]
        if body[call.at - 1].text not in LINKS:
            function = self.functions.get((file, call.name)) or self.public.get(call.name)
            if function is None:
                return None
            self.callers.append(f"{relative(file)}:{body[call.at].line}")
            made = self.run(function, dict(zip(function.parameters, arguments)))
            self.callers.pop()
            return made
        owner = values.get(body[call.at - 2].text)
        if call.name == "set_version_flag":
            self.commands[""].options.update(arguments[0].split(","))
        if call.name not in ADDS | {"add_subcommand"}:
            return None
        self.seen.add((file, body[call.at].line))
        if owner is None or not arguments[0]:
            place = self.callers[-1] if file.name == "cli.h" else f"{relative(file)}:{body[call.at].line}"
            self.problems.append(f"{place}: tools/manual/commands.py does not see what this adds, and to which "
                                 "command: call it on a variable, with a literal")
            return None
        if call.name == "add_subcommand":
            words = f"{owner} {arguments[0]}".strip()
            self.commands[words] = Command()
            return words
        names = set(arguments[0].split(","))
        command = self.commands[owner]
        (command.options if arguments[0].startswith("-") else command.operands).update(names)
        return None

    def unseen(self) -> list[str]:
        """Calls that add something and were not reached from main()."""
        return [f"{relative(file)}:{token.line}: tools/manual/commands.py does not see when this runs: "
                "call it from a function add_...()"
                for file in sorted(APP.rglob("*.cpp")) if "tests" not in file.parts and file != GENERATED
                for before, token in zip(tokens_of(file), tokens_of(file)[1:])
                if token.text in ADDS | {"add_subcommand"} and before.text in LINKS
                and (file, token.line) not in self.seen]


def value_of(argument: list[Token], values: dict[str, str]) -> str:
    """What a text made of literals and variables stands for; empty if it is something else."""
    out = ""
    for part in split(argument, "+"):
        text = part[0].text if len(part) == 1 else ""
        if text and part[0].kind != "string":
            text = values.get(text, "")
        if not text:
            return ""
        out += text
    return out
