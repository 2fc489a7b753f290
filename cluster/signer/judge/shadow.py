"""The shadow policy, a draft that is evaluated for every request alongside the active policy but has no effect.

Each differing decision is recorded, once per request and pair of outcomes, so that the owner can see what the
draft would do before activating it. An error in the draft is recorded as a note.
"""

from __future__ import annotations

from dataclasses import dataclass

from cluster.protocol.messages.kinds import MAX_CODES, Decision
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.signer.shadows import (
    ShadowDifference,
    ShadowEnded,
    ShadowListsRecord,
    ShadowRecord,
)
from cluster.signer.judge.profiles import ReadPolicy
from policy.judging.facts import Facts
from policy.judging.opening_hours import judge_open
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from policy.profile.profile import Profile

MAX_SHOWN = 1_000
"""How many recent disagreements between a draft (shadow) policy and the active one are kept in memory."""

FAILED = "shadow-failed"
"""The code recorded when evaluating a draft (shadow) policy raised an exception."""


@dataclass(frozen=True, slots=True)
class ShadowVerdict:
    """A draft policy's result for a request. `decision` is the draft's, and `said` is the active policy's."""

    decision: Decision
    said: Decision
    codes: tuple[str, ...]
    note: str = ""

    def entry(self, at_ms: int, request_id: bytes) -> ShadowDifference:
        """Return the log record of this disagreement between the draft and the active policy."""
        return ShadowDifference(at_ms, request_id, int(self.decision), int(self.said), self.codes, self.note)


@dataclass(frozen=True, slots=True)
class SetShadow:
    """The owner's command to evaluate a draft policy, without effect, beside the active one.

    Empty `text` removes the draft. With `NO_WALLET`, the draft applies to every wallet that has none of its
    own.
    """

    text: str
    base: str = ""
    wallet_id: bytes = NO_WALLET
    payees: PayeeLists = NO_PAYEES

    def entry(self, at_ms: int) -> ShadowRecord | ShadowEnded:
        """Return the log record that sets or removes the draft policy."""
        if not self.text:
            return ShadowEnded(at_ms)
        if self.payees:
            return ShadowListsRecord(at_ms, self.text, self.base, self.payees)
        return ShadowRecord(at_ms, self.text, self.base)


class Shadow:
    """A node's draft policies, which are tried on real requests without effect, and their differing verdicts."""

    def __init__(self, read: ReadPolicy) -> None:
        """Start with no draft policies. `read` parses a draft's text."""
        self._read = read
        self._records: dict[bytes, ShadowRecord] = {}
        self._parsed: dict[bytes, Profile] = {}
        self._recorded: dict[bytes, set[tuple[bytes, int, int]]] = {}
        self._differences: dict[bytes, list[ShadowDifference]] = {}

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the draft policies from one log record. Setting a draft clears the recorded differences."""
        match entry:
            case ShadowRecord():
                self._forget(wallet_id)
                self._records[wallet_id] = entry
            case ShadowEnded():
                self._forget(wallet_id)
            case ShadowDifference():
                key = self._key_for(wallet_id)
                if key is not None:
                    recorded = self._recorded.setdefault(key, set())
                    recorded.add((entry.request_id, entry.decision, entry.said))
                    differences = self._differences.setdefault(key, [])
                    differences.append(entry)
                    del differences[:-MAX_SHOWN]
            case _:
                pass

    def _forget(self, wallet_id: bytes) -> None:
        for table in (self._records, self._parsed, self._recorded, self._differences):
            table.pop(wallet_id, None)

    # Queries.

    @property
    def drafts(self) -> dict[bytes, ShadowRecord]:
        """The draft policies by wallet id. The default draft is under `NO_WALLET`."""
        return dict(self._records)

    def said(self, wallet_id: bytes) -> tuple[ShadowDifference, ...]:
        """Return the recent cases in which the wallet's draft and active policies disagreed, oldest first."""
        return tuple(self._differences.get(wallet_id, ()))

    def count(self, wallet_id: bytes) -> int:
        """Return how many decisions of this wallet id's draft policy have differed from the active policy's."""
        return len(self._recorded.get(wallet_id, ()))

    def _key_for(self, wallet_id: bytes) -> bytes | None:
        return next((key for key in (wallet_id, NO_WALLET) if key in self._records), None)

    # Judging.

    def look(
        self, request_id: bytes, wallet_id: bytes, active: Decision, facts: Facts, open_until_ms: int
    ) -> ShadowVerdict | None:
        """Try the draft policy on a request, and return its verdict if it fails or disagrees with `active`.

        `active` is the real decision. Return None if there is no draft or nothing new to record. Never raises.
        """
        key = self._key_for(wallet_id)
        if key is None:
            return None
        verdict = self._evaluate(key, active, facts, open_until_ms)
        if (request_id, int(verdict.decision), int(active)) in self._recorded.get(key, ()):
            return None
        return verdict if verdict.decision is not active or verdict.note else None

    def draft_for(self, wallet_id: bytes) -> Profile | None:
        """Return the draft policy that applies to a wallet, or None if there is none or it does not parse."""
        key = self._key_for(wallet_id)
        try:
            return None if key is None else self._draft(key)
        except ValueError:
            return None

    def _draft(self, key: bytes) -> Profile:
        if key not in self._parsed:
            record = self._records[key]
            lists = record.payees if isinstance(record, ShadowListsRecord) else NO_PAYEES
            self._parsed[key] = self._read(record.text, record.base, lists)
        return self._parsed[key]

    def _evaluate(self, key: bytes, active: Decision, facts: Facts, open_until_ms: int) -> ShadowVerdict:
        try:
            result = judge_open(self._draft(key), facts, open_until_ms)
            return ShadowVerdict(Decision(int(result.outcome)), active, result.codes[:MAX_CODES])
        except Exception as fault:
            # Record only the exception's type, since its text could contain anything.
            return ShadowVerdict(
                Decision.REFUSE, active, (FAILED,), f"the draft failed ({type(fault).__name__})"
            )
