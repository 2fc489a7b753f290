"""Tracks which wallets are frozen (blocked from spending) at a node.

A freeze by the node's owner or a policy rule is open-ended; one by another node or an approver is timed. All
state comes from records and uses the policy clock, so neither a restart nor advancing the wall clock ends a
freeze early.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from cluster.protocol.records.journal import FrozenRecord, ThawedRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.freezes import FreezeMoved, FreezeReceived
from cluster.protocol.roster.roster import Roster
from policy.profile.wording import remaining

ONCE_IN_MS = 30 * 86_400_000
"""How long a node or approver that froze a wallet must wait before freezing the same wallet again."""


@dataclass(frozen=True, slots=True)
class Hold:
    """A temporary block on a wallet's spending, requested by another node or an approver (`issuer`).

    `sure` is True if peers had confirmed this node's clock when the freeze arrived. If they had not, a later
    forward correction of the clock does not bring the end of the freeze closer.
    """

    freeze_id: bytes
    issuer: bytes
    heard_ms: int
    until_ms: int
    sure: bool

    def left_ms(self, policy_ms: int) -> int:
        """Return the time left until the freeze ends."""
        return max(0, self.until_ms - policy_ms)


class Holds:
    """The spending freezes on each wallet at one node, whether set locally or by other nodes and approvers."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster
        self._own: dict[bytes, FrozenRecord] = {}
        self._frozen_ms: dict[bytes, list[int]] = {}
        self._by_others: dict[bytes, dict[tuple[bytes, bytes], Hold]] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the freeze state from one log record, live or during replay. Other records are ignored."""
        match entry:
            case FrozenRecord():
                self._own[wallet_id] = entry
                self._frozen_ms.setdefault(wallet_id, []).append(entry.at_ms)
            case ThawedRecord():
                self._own.pop(wallet_id, None)
            case FreezeReceived():
                hold = Hold(entry.freeze_id, entry.issuer, entry.heard_ms, entry.until_ms, entry.sure)
                self._by_others.setdefault(wallet_id, {})[entry.issuer, entry.freeze_id] = hold
                self._frozen_ms.setdefault(wallet_id, []).append(entry.at_ms)
            case FreezeMoved():
                key = entry.issuer, entry.freeze_id
                old = self._by_others[wallet_id][key]
                moved = replace(old, heard_ms=entry.heard_ms, until_ms=entry.until_ms, sure=entry.sure)
                self._by_others[wallet_id][key] = moved
            case _:
                pass

    def own(self, wallet_id: bytes) -> str:
        """Return why this node's owner or a rule froze the wallet, or "" if neither did."""
        return self._own[wallet_id].why if wallet_id in self._own else ""

    @property
    def own_wallets(self) -> tuple[bytes, ...]:
        """The ids of the wallets that this node's owner or a rule has frozen."""
        return tuple(self._own)

    def is_by_rule(self, wallet_id: bytes) -> bool:
        """Return True if a rule of this node's policy has frozen the wallet."""
        return wallet_id in self._own and self._own[wallet_id].by_rule

    def count(self, wallet_id: bytes) -> int:
        """Return how often the wallet has been frozen, by anyone."""
        return len(self._frozen_ms.get(wallet_id, []))

    def count_at(self, wallet_id: bytes, wall_ms: int) -> int:
        """Return how many times the wallet had been frozen before the wall time `wall_ms`."""
        return sum(at_ms < wall_ms for at_ms in self._frozen_ms.get(wallet_id, []))

    def of(self, wallet_id: bytes) -> tuple[Hold, ...]:
        """Return every freeze of the wallet ever received from others, oldest first."""
        return tuple(self._by_others.get(wallet_id, {}).values())

    def find(self, wallet_id: bytes, issuer: bytes, freeze_id: bytes) -> Hold | None:
        """Return this issuer's freeze with this id, or None. Freeze ids are unique only per issuer."""
        return self._by_others.get(wallet_id, {}).get((issuer, freeze_id))

    def last_by(self, wallet_id: bytes, issuer: bytes) -> Hold | None:
        """Return this issuer's latest freeze of the wallet, or None."""
        mine = [hold for hold in self.of(wallet_id) if hold.issuer == issuer]
        return max(mine, key=lambda hold: hold.heard_ms, default=None)

    def lasting(self, policy_ms: int) -> tuple[tuple[bytes, Hold], ...]:
        """Return (wallet id, freeze) for each timed freeze that is still active or began in the last 30 days."""
        return tuple(
            (wallet_id, hold)
            for wallet_id, holds in self._by_others.items()
            for hold in holds.values()
            if max(hold.until_ms, hold.heard_ms + ONCE_IN_MS) > policy_ms
        )

    def why(self, wallet_id: bytes, policy_ms: int | None) -> str:
        """Return the reasons why the wallet is frozen at `policy_ms`, or "" if it is not.

        If the time is unknown (None), every freeze counts as active.
        """
        parts = [self.own(wallet_id)]
        parts += [
            self._describe(hold, policy_ms)
            for hold in self.of(wallet_id)
            if policy_ms is None or hold.until_ms > policy_ms
        ]
        return "; ".join(part for part in parts if part)

    def _describe(self, hold: Hold, policy_ms: int | None) -> str:
        left = "" if policy_ms is None else f" for {remaining(hold.left_ms(policy_ms))} more"
        return f"{self._roster.name_of(hold.issuer)} froze it{left}"
