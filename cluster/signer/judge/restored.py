"""The decisions of its owner that a restored node had lost, and has got back as holds."""

from __future__ import annotations

from cluster.protocol.messages.changes.holds import HoldKind
from cluster.protocol.records.journal import FrozenRecord, ThawedRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import Resumed, Suspended
from cluster.protocol.records.signer.holds import HoldRestored, HoldSettled

POLICY_OUTDATED = "policy-outdated"
"""The alarm code for a restored node that lacks a policy which its owner has set."""

HOLD_RESTORED = "hold-restored"
"""The code for a freeze, suspension or revocation that a restored node has applied again."""


class RestoredHolds:
    """The restored holds, by id. Each stays until its subject is next frozen, thawed, suspended, resumed or set."""

    def __init__(self) -> None:
        self.by_id: dict[bytes, HoldRestored] = {}

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        match entry:
            case HoldRestored():
                self.by_id[entry.hold_id] = entry
            case HoldSettled():
                self.by_id.pop(entry.hold_id, None)
            case FrozenRecord() | ThawedRecord():
                self._forget(HoldKind.FREEZE, wallet_id)
            case Suspended() | Resumed():
                self._forget(HoldKind.SUSPENSION, entry.member)

    def on(self, kind: HoldKind, subject: bytes) -> list[HoldRestored]:
        """Return the restored holds of a kind on a subject."""
        return [each for each in self.by_id.values() if each.hold.kind is kind and each.subject == subject]

    def missed_policies(self, wallet_id: bytes) -> list[HoldRestored]:
        """Return the holds of a wallet's policies that this node lacks. Its own may be copied from the default."""
        return [*self.on(HoldKind.POLICY, NO_WALLET), *self.on(HoldKind.POLICY, wallet_id)]

    def _forget(self, kind: HoldKind, subject: bytes) -> None:
        for restored in self.on(kind, subject):
            del self.by_id[restored.hold_id]
