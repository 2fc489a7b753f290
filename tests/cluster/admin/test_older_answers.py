"""A command reads what a running node of release 1 answers, and prints the same JSON.

`older_answers.jsonl` holds one answer of each shape, as a node of that release gave it.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from msgspec import to_builtins

from cluster.admin import requests

TYPES = requests.by_verb(
    requests.ListPending,
    requests.Find,
    requests.Decide,
    requests.ListChanges,
    requests.SetPolicy,
    requests.Explain,
    requests.GetBudgets,
    requests.Simulate,
    requests.GetShadowReport,
)
PRINTED = TYPES.keys() - {"find", "answer", "budgets"}
ANSWERS = [
    json.loads(line) for line in Path(__file__).with_name("older_answers.jsonl").read_bytes().splitlines()
]


@pytest.mark.parametrize(("do", "reply"), ANSWERS)
def test_an_older_answer_is_understood(do, reply):
    found = TYPES[do].parse_reply(reply)
    if do in PRINTED:
        assert json.dumps(found, default=to_builtins) == json.dumps(reply)
    if do == "budgets":
        assert to_builtins(found) == reply
