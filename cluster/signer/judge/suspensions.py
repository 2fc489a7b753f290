"""Tracks whose requests and approvals count at a node: members of the wallet that its owner has not suspended."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import Resumed, Suspended
from cluster.protocol.requests.bad_request import NOT_A_MEMBER, SUSPENDED
from cluster.protocol.roster.roster import Roster


class Suspensions:
    """The parties that one node's owner has suspended, by identity key."""

    def __init__(self, roster: Roster) -> None:
        self._roster = roster
        self.keys: set[bytes] = set()

    def apply(self, entry: Body) -> None:
        """Update the suspensions from a new or replayed record."""
        if isinstance(entry, Suspended):
            self.keys.add(entry.member)
        elif isinstance(entry, Resumed):
            self.keys.discard(entry.member)

    def fault(self, identity: bytes, wallet_id: bytes = NO_WALLET) -> str:
        """Return the code for why a party's word is void in a wallet, or "". `NO_WALLET` stands for all wallets."""
        if not self._roster.standing(identity, wallet_id).may_act:
            return NOT_A_MEMBER
        return SUSPENDED if identity in self.keys else ""

    def heeded(self, identities: Iterable[bytes], wallet_id: bytes) -> frozenset[bytes]:
        """Return the parties whose objections count in a wallet."""
        return frozenset(self._roster.acting(identities, wallet_id)) - self.keys

    def counted(self, identities: Iterable[bytes], wallet_id: bytes = NO_WALLET) -> frozenset[bytes]:
        """Return the parties whose consents count in a wallet. A retiring node's have passed to its successor."""
        consenting = (key for key in identities if self._roster.standing(key, wallet_id).may_consent)
        return frozenset(consenting) - self.keys
