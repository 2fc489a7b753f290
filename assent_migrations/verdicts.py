"""Reads the verdicts of release 15 and earlier, whose codes held facts as well as reasons.

Of a signed verdict's report, only the warnings are kept. What it says of who must still act is outdated, since a
node judges again when it starts.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Any

from msgspec import msgpack

from assent_migrations.sentences import kind_of_wait
from cluster.protocol.messages.spending.signing import (
    MAX_TOLD_OUTPUTS,
    MAX_TOLD_REFUSALS,
    PayeeRefused,
    Report,
    SignerWait,
)

_WAIT = r"(waited|reported)-([0-9]{1,10})s-of-([0-9]{1,10})s"
_REFUSED = r"refused-([0-9]{1,4})-([0-9]{1,4})-([0-9]{1,10})-([0-9]{1,16})-([0-9a-f]{16})"
_FACT = re.compile(
    r"(waited|reported|people|delay-until|approval-lasts|refused|payee-removed|output|used-up|once-approved)-[0-9].*"
    r"|(repeat-of|suspended)-[0-9a-f]{8,}|needs-person-.+|needs-owner|catching-up|as-rescue"
)


def todays_verdict(old: list[Any]) -> list[Any]:
    """Return today's fields of a signed verdict."""
    decision, codes, *others = old
    if not isinstance(codes, list):
        raise TypeError("the codes are no array")
    forbidden = [int(index) for (index,) in _facts(r"output-([0-9]{1,4})", codes)]
    refusals = [
        PayeeRefused(int(output), int(more), int(at_s), int(sats), bytes.fromhex(party))
        for output, more, at_s, sats, party in _facts(_REFUSED, codes)
    ]
    report = Report(
        forbidden=tuple(forbidden[:MAX_TOLD_OUTPUTS]), refusals=tuple(refusals[:MAX_TOLD_REFUSALS])
    )
    return [decision, _reasons(codes), *others, _wait(codes), "as-rescue" in codes, report]


def todays_answers(old: list[Any]) -> list[Any]:
    """Return today's fields of the answers in a client's record."""
    ref, seen_ms, answers, is_delayed = old
    return [ref, seen_ms, [_answer(*answer) for answer in answers], is_delayed]


def answers_in_column(stored: bytes) -> tuple[Any, ...]:
    """Return today's answers from a wallet's database, which stored each as a map."""
    return tuple(_answer(**answer) for answer in msgpack.decode(stored))


def _answer(
    node: str,
    reach: str,
    decision: str | None,
    codes: Sequence[str],
    approver: bool = False,
    waits_for: Sequence[str] = (),
    wait_kinds: Sequence[str] = (),
) -> tuple[object, ...]:
    kinds = tuple(wait_kinds or map(kind_of_wait, waits_for))
    wait = _wait(codes)
    ends_ms = next((int(end_s) * 1000 for (end_s,) in _facts(r"delay-until-([0-9]{1,10})", codes)), None)
    return (
        node,
        reach,
        decision,
        _reasons(codes),
        approver,
        tuple(waits_for),
        kinds,
        wait and wait.left_s,
        ends_ms,
    )


def _reasons(codes: Iterable[str]) -> tuple[str, ...]:
    return tuple(code for code in codes if not _FACT.fullmatch(code))


def _wait(codes: Iterable[str]) -> SignerWait | None:
    waits = (SignerWait(int(age), int(delay), how == "reported") for how, age, delay in _facts(_WAIT, codes))
    return next(waits, None)


def _facts(pattern: str, codes: Iterable[str]) -> list[tuple[str, ...]]:
    return [match.groups() for code in codes if (match := re.fullmatch(pattern, code))]
