"""Finds the guards, which are the conditions that lead to a refusal, and compiles them with a switch."""

import ast
import re

PLACES = (
    "policy/judging",
    "cluster/signer",
    "cluster/features/*/signer",
    "cluster/features/airgap/device",
    "cluster/protocol/machine",
    "cluster/protocol/members",
    "cluster/protocol/messages/codec",
    "cluster/protocol/requests",
    "cluster/protocol/roster",
    "taproot/reading",
    "taproot/messages/message_*",
    "lightning/log",
)
OFF = 2
"""A guard's byte becomes 1 when its condition is true. With this value it counts as false."""

_REFUSES = re.compile(
    r"raise\b"
    r"|(yield|return|.*\.append\() ?[\[(]?(\w+\.)?"
    r"(Finding|Violation|Reason|Doubt|ChainUnknown|_?[rR]efus\w*|_unknown)\("
    r"|(yield|return) \[?\(?('\w+(-\w+)+'|tags\.[A-Z])"
    r"|(self\.)?(reply_gone|_send_unstored|_reply_fault|_busy|_fail|_?refuse\w*|_doubt)\("
)
_DROPS = re.compile(r"(return( None| False)?|continue)$")
_VITAL = re.compile(r"sender|author|signature|verif|expir|frozen|_sats|_msat|amount")
"""A condition that only drops its input is a guard if it is about one of these."""
_GIVES_REASON = re.compile(r"\w*(fault|obstacle|refusal)\w* (return|yield) (?!(None|False|''|\[\]|\(\))$)")


def _is_guard(branch, scope):
    statements = [ast.unparse(each) for each in branch.body if not hasattr(each, "body")]
    if any(_GIVES_REASON.match(f"{scope} {text}") for text in statements):
        return True
    is_vital = _VITAL.search(ast.unparse(branch.test))
    return any(_REFUSES.match(text) or (is_vital and _DROPS.match(text)) for text in statements)


def _branches(node, scope=""):
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.If) and _is_guard(child, scope):
            yield scope, child
        yield from _branches(child, child.name if isinstance(child, ast.FunctionDef) else scope)


def with_switches(tree, file, names):
    """Wrap each guard of a module, and add its name to `names`. Each side of an `or` is a guard of its own."""

    def switched(condition, scope):
        if isinstance(condition, ast.BoolOp) and isinstance(condition.op, ast.Or):
            condition.values = [switched(value, scope) for value in condition.values]
            return condition
        name = f"{file} {scope}: {ast.unparse(condition)}"
        while name in names:
            name = f"{name} (again)"
        byte = f"__reached__[{len(names)}]"
        switch = f"{byte} != {OFF} and not __reached__.__setitem__({len(names)}, 1)"
        names.append(name)
        switch = ast.increment_lineno(ast.parse(switch, mode="eval").body, condition.lineno - 1)
        return ast.copy_location(ast.BoolOp(ast.And(), [condition, switch]), condition)

    for scope, branch in list(_branches(tree)):
        branch.test = switched(branch.test, scope)
    return tree
