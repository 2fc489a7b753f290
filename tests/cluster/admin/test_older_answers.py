"""A command reads what a running node of release 1 answers, and prints the same JSON.

`older_answers.jsonl` holds one answer of each shape, as a node of that release gave it.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from msgspec import to_builtins

from assent.cli.asking import understood
from cluster.admin.pending import AnswerTaken, ChangeShown, Matter, PolicySet
from cluster.admin.reports import DraftShown, Simulated, VerdictShown, WalletBudgets

TYPES = {
    "pending": dict[str, list[Matter]],
    "find": dict[str, list[Matter]],
    "answer": AnswerTaken,
    "changes": dict[str, list[ChangeShown]],
    "set-policy": PolicySet,
    "explain": dict[str, list[VerdictShown]],
    "budgets": dict[str, list[WalletBudgets]],
    "simulate": Simulated,
    "shadow-report": dict[str, list[DraftShown]],
}
PRINTED = TYPES.keys() - {"find", "answer", "budgets"}
ANSWERS = [
    json.loads(line) for line in Path(__file__).with_name("older_answers.jsonl").read_bytes().splitlines()
]


@pytest.mark.parametrize(("do", "reply"), ANSWERS)
def test_an_older_answer_is_understood(do, reply):
    found = understood(reply, TYPES[do])
    if do in PRINTED:
        assert json.dumps(found, default=to_builtins) == json.dumps(reply)
