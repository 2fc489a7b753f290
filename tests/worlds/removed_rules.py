"""Runs an attack against the product, and again with the rule of exactly one tag removed.

A rule is removed by compiling its functions without the statements that raise or yield its tag. So every other
check of the same function stays, and a tag that several layers enforce is gone from all of them.
"""

import ast
import re
from collections import defaultdict
from collections.abc import Callable
from copy import deepcopy
from functools import cache, reduce
from importlib import import_module
from inspect import unwrap
from pathlib import Path
from types import CodeType
from typing import NamedTuple

import pytest
from worlds.channel_log import tag_of

from policy.judging.lightning import payments
from taproot.lightning import invoices, offer_invoices

ROOT = Path(__file__).parents[2]
_MEMBERS_CODE = (
    "lightning/*.py",
    "lightning/log/*.py",
    "cluster/features/channels/signer/**/*.py",
    "policy/judging/lightning/channels.py",
    "policy/judging/lightning/exit_coins.py",
    "policy/judging/lightning/forwards.py",
    "cluster/features/channels/protocol/members/forwards.py",
    "taproot/lightning/offer_invoices.py",
)
_REFUSES = re.compile(r"raise (Refusal|NotProven)\(|yield (Violation|Reason|_refusal)\(")
ANY_TAG = "tag"
"""The name of the variable in a refusal whose tag comes from the caller."""


class Attack(NamedTuple):
    """`prepare` returns a function that raises Refusal if it is stopped, and else asserts what the attack gained.

    `remove` takes a MonkeyPatch. It is for a rule that lies in what members build, and not in a refusal.
    """

    tag: str
    prepare: Callable
    remove: Callable | None = None

    @property
    def name(self):
        return f"{self.tag}-{self.prepare.__name__}"


def whole(tag, attack, remove=None):
    """Return an attack that makes its own world each time."""

    def prepare():
        return attack

    prepare.__name__ = attack.__name__
    return Attack(tag, prepare, remove)


def each_of(attacks):
    return pytest.mark.parametrize("attack", attacks, ids=[attack.name for attack in attacks])


def check_only_its_rule_stops(attack):
    strike = attack.prepare()
    assert tag_of(strike) == attack.tag
    with pytest.MonkeyPatch.context() as patch:
        if attack.remove:
            attack.remove(patch)
        else:
            remove_rule(patch, attack.tag)
        strike()


def remove_rule(patch, tag):
    """Remove every refusal with this tag from the members' code."""
    checks = tuple(row for row in payments.CHECKS if row[0] != tag)
    assert tag in refusals() or checks != payments.CHECKS, f"no member refuses with {tag}"
    patch.setattr(payments, "CHECKS", checks)
    patch.setattr(invoices, "_read", cache(unwrap(invoices._read)))  # so that no false invoice stays cached
    for module, names, node in (*refusals().get(tag, ()), *refusals()[ANY_TAG]):
        function = unwrap(reduce(getattr, names, module))
        patch.setattr(getattr(function, "__func__", function), "__code__", _compiled(module, node, tag))


@cache
def refusals():
    """Return by tag the functions that refuse with it, each as its module, its names and its syntax tree."""
    found = defaultdict(list)
    for path in sorted(path for pattern in _MEMBERS_CODE for path in ROOT.glob(pattern)):
        if _REFUSES.search(text := path.read_text()):
            module = import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))
            for names, node in _functions(ast.parse(text)):
                for tag in {_tag_in(statement, module) for statement in ast.walk(node)} - {None}:
                    found[tag].append((module, names, node))
    return dict(found)


def _functions(parent, names=()):
    for node in parent.body:
        if isinstance(node, ast.FunctionDef):
            yield (*names, node.name), node
        elif isinstance(node, ast.ClassDef):
            yield from _functions(node, (*names, node.name))


def _tag_in(statement, module):
    match statement:
        case ast.Raise(exc=given) | ast.Expr(value=ast.Yield(value=given)) if given:
            named = given.args[0] if isinstance(given, ast.Call) and given.args else given
            if isinstance(named, ast.Name) and named.id == ANY_TAG:
                return ANY_TAG
            value = _value(named, module)
            tag = getattr(value, "tag", value)
            tag = f"policy-{tag}" if module is offer_invoices and str(tag).startswith("offer-") else tag
            return tag if isinstance(tag, str) and tag.startswith("policy-") else None
    return None


def _value(node, module):
    match node:
        case ast.Constant():
            return node.value
        case ast.Name():
            return vars(module).get(node.id)
        case ast.Attribute():
            return getattr(_value(node.value, module), node.attr, None)
    return None


class _Without(ast.NodeTransformer):
    def __init__(self, module, tag):
        self._module, self._tag = module, str(tag)

    def visit(self, node):
        if _tag_in(node, self._module) not in {self._tag, ANY_TAG}:
            return self.generic_visit(node)
        condition = f"{ANY_TAG} != {self._tag!r}" if _tag_in(node, self._module) == ANY_TAG else "False"
        return ast.If(ast.parse(condition, mode="eval").body, [node], [])


def _compiled(module, node, tag):
    tree = ast.Module([_Without(module, tag).visit(deepcopy(node))], [])
    tree.body[0].type_params = []  # they would wrap the function in another
    code = compile(ast.fix_missing_locations(tree), module.__file__, "exec")
    return next(each for each in code.co_consts if isinstance(each, CodeType) and each.co_name == node.name)
