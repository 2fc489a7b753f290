"""The code that speaks to one kind of device names only commands that work there."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest
from worlds.advice import WORKS, advised

ROOT = Path(__file__).parents[3] / "assent"

_ANSWERS = (
    "cli/entry_rows.py",
    "cli/explain.py",
    "cli/policy/shown.py",
    "cli/inbox/reply.py",
    "_device/inbox/found.py",
    "cli/inbox/rows.py",
)
SPEAKS_TO = {
    "approver": (
        *_ANSWERS,
        "_client/approver/*.py",
        "_device/inbox/at_approver.py",
        "_device/policies/reviewing.py",
        "cli/inbox/approver.py",
        "cli/member/answering.py",
        "cli/people.py",
        "cli/policy/person_changes.py",
        "cli/prompts.py",
    ),
    "node": (
        *_ANSWERS,
        "_client/relayed/*.py",
        "_device/inbox/at_node.py",
        "cli/inbox/node.py",
        "cli/money/relayed.py",
    ),
    "client": ("_device/inbox/at_client.py", "cli/inbox/client.py", "cli/money/payments.py"),
    "signer": (
        "_device/inbox/at_signer.py",
        "cli/inbox/signer.py",
        "cli/offline/prompts.py",
        "cli/policy/shown.py",
    ),
}


def sentences(file: Path) -> Iterator[str]:
    """Yield the strings of a module, without its docstrings."""
    nodes = list(ast.walk(ast.parse(file.read_text())))
    skipped = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
    skipped |= {id(part) for node in nodes if isinstance(node, ast.JoinedStr) for part in node.values}
    for node in nodes:
        is_text = isinstance(node, ast.JoinedStr) or (
            isinstance(node, ast.Constant) and isinstance(node.value, str)
        )
        if is_text and id(node) not in skipped:
            yield ast.unparse(node)


@pytest.mark.parametrize(
    ("device", "pattern"), [(kind, it) for kind, files in SPEAKS_TO.items() for it in files]
)
def test_advice_names_only_commands_that_work_on_the_readers_device(device: str, pattern: str) -> None:
    files = list(ROOT.glob(pattern))
    assert files
    for file in files:
        allowed = WORKS[device]
        assert [text for text in sentences(file) if advised(text) - allowed] == [], file


def test_a_command_for_another_device_counts_only_if_the_text_does_not_say_so() -> None:
    assert advised("see `assent policy set FILE`; then run `assent run` there") == {"policy set"}
