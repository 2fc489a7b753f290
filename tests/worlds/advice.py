"""Finds the commands that a text tells its reader to run, and knows which of them work on each kind of device."""

from __future__ import annotations

import re

from assent.cli.command_table import COMMANDS

_GROUPS = {"policy", "member", "offline", "wallet", "clock", "node", "service", "chain", "quarantine"}
_EVERYWHERE = {"pending", "pages", "member list"}
_VOTES = {"approve", "refuse"}

WORKS = {
    "approver": {
        *_EVERYWHERE, *_VOTES, "explain", "requests", "payments", "freeze",
        "policy changes", "policy consent", "policy cancel", "policy allow", "member approve", "member refuse",
    },
    "node": {
        *_EVERYWHERE, *_VOTES, "explain", "payments", "cancel", "pay", "history", "status", "doctor", "freeze", "run",
        "policy changes", "policy consent", "policy cancel", "policy allow", "member approve", "member refuse",
    },
    "client": {*_EVERYWHERE, "explain", "payments", "cancel", "bump", "label", "pay", "history", "status", "doctor"},
    "signer": {*_EVERYWHERE, *_VOTES, "run", "offline", "offline sign", "offline backup"},
}  # fmt: skip
"""The commands that everyday advice may name. `node` has no client. `tests/e2e/test_inbox.py` runs them."""

_COMMAND = re.compile(r"\bassent ([a-z]+)(?: ([a-z]+))?")
_ELSEWHERE = re.compile(
    r"\bthere\b|\b(?:they|to) run\b|\bowners? (?:\w+ )?run\b|\ban online device and run\b"
    r"|\bon (?:the first device|a node|an online|their|each|\{)"
)


def advised(text: str) -> set[str]:
    """Return the commands that `text` names, except in a clause that sends the reader to another device."""
    clauses = (clause for clause in re.split(r"[;\n]|\. ", text) if not _ELSEWHERE.search(clause))
    return {
        f"{name} {second}" if name in _GROUPS and second else name
        for clause in clauses
        for name, second in _COMMAND.findall(clause)
        if name in COMMANDS
    }
