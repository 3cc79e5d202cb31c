"""The coverage rule: each operation and volume policy of the table has a rule in the model, or a stated reason.

The rules are read from the sources, so they cannot be claimed without being used: an operation has one if a call such
as world.admin(site, "NAME", ...) runs it, and a policy if a string begins with "KEY=".
"""
import ast
import json
import re
from pathlib import Path

from lib import claudefs, must

from product.reasons import REASONS

CALLS = ("admin", "ask", "attempt")  # not `refused`: a refusal is no rule for what the operation does


def modelled():
    """Returns (operations, policies)."""
    here, operations, policies = Path(__file__).parent, set(), set()
    for path in set(here.rglob("*.py")) - {here / "reasons.py"}:
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and getattr(node.func, "attr", "") in CALLS and len(node.args) > 1:
                operations |= {each.value for each in ast.walk(node.args[1]) if isinstance(each, ast.Constant)}
            elif isinstance(node, ast.Constant) and (policy := re.match(r"[a-z-]+=", str(node.value))):
                policies.add(policy[0])
    return operations, policies


def table():
    """The names of its commands, of its routes that have no command, and of its policies, which end in `=`."""
    described = json.loads(must([claudefs(), "reference", "--json"]).out)
    return {each["command"] or f"{each['method']} {each['path']}" for each in described["operations"]} | {
        each["key"] + "=" for each in described["policies"]}


def excused():
    return {name for names in REASONS.values() for name in names}


def gaps():
    names, rules, reasons = table(), set.union(*modelled()), excused()
    return [f"`{name}` has neither a rule in tests/product/features/ nor a reason in tests/product/reasons.py"
            for name in sorted(names - rules - reasons)] + [
        f"`{name}` has a rule, so remove its reason" for name in sorted(rules & reasons)] + [
        f"`{name}` has a reason, but is not in the table" for name in sorted(reasons - names)]


def summary():
    names = table()
    return f"{len(names - excused())} of {len(names)} operations and policies have a rule, and the others a reason"
