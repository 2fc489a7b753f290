"""Finds the policies that a restored node had, among what its own seed has sealed or signed."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from cluster.errors import ClusterError
from cluster.features.pairing.ready_policies import rebuilt
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.keys.seed import Keys
from cluster.protocol.messages.changes.device_notes import DeviceNote
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.members import NoteKept
from cluster.protocol.records.table import note
from cluster.protocol.roster.device_notes import Noted, newest_notes
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.backup_channels import Rules
from cluster.signer.judge.profiles import Profiles, Texts
from cluster.signer.node.recovery.kept_policies import KeptPolicies, unsealed_policies
from cluster.signer.node.vault import Vault

__all__ = ["Restorable", "note_records", "notes_of", "policy_records", "restorable"]


@dataclass(frozen=True, slots=True)
class Restorable:
    """A node's policies since `changed_ms`, by wallet id.

    Attributes:
        lacking: the ids of the wallets that had a policy of their own, which is not among `policies`.
        later_ms: the date of a later policy that cannot be rebuilt, or None.
    """

    changed_ms: int
    policies: Mapping[bytes, Texts]
    lacking: tuple[bytes, ...] = ()
    later_ms: int | None = None

    @property
    def is_whole(self) -> bool:
        """True if these are all the node's last known policies. Otherwise a wallet could get a looser one."""
        return not self.lacking and self.later_ms is None


def notes_of(backups: Iterable[Rules], roster: Roster) -> dict[bytes, Noted]:
    """Return each node's newest valid note in the backups."""
    return newest_notes((signed for rules in backups for signed in rules.notes), roster)


def note_records(notes: Iterable[Noted], at_ms: int) -> list[Record]:
    """Return the records that give a restored node the notes."""
    return [note(NoteKept(at_ms, noted.signed)) for noted in notes]


def restorable(
    backups: Sequence[Rules],
    keys: Keys,
    roster: Roster,
    ready_texts: Mapping[str, str],
) -> Restorable | None:
    """Return the newest policies that these keys have sealed or signed, or None if the backups have none."""
    vault = Vault(keys.secrets, keys.sealing_key())
    noted = notes_of(backups, roster).get(keys.identity().public)
    sealed = _newest_sealed(backups, vault, roster, keys.identity().public)
    if noted is None or (sealed is not None and _is_current(sealed, noted.note)):
        return None if sealed is None else Restorable(sealed[1].changed_ms, _texts(sealed[1]))
    own = noted.note
    if (ready := rebuilt(own, roster, ready_texts, is_own=True)) is None:
        return (
            None
            if sealed is None
            else Restorable(sealed[1].changed_ms, _texts(sealed[1]), (), own.changed_ms)
        )
    # A wallet whose backup was not given counts too, since the node can get it from its peers.
    lacking = tuple(wallet_id for wallet_id, _ in own.own_policies)
    return Restorable(own.changed_ms, {NO_WALLET: Texts(ready.text)}, lacking)


def policy_records(policies: Mapping[bytes, Texts], network: str, at_ms: int) -> list[Record]:
    """Return the records that activate all the policies, or none if this release cannot read one of them."""
    profiles = Profiles(profile_of_texts, network)
    try:
        return [
            note(profiles.adopt(texts, wallet_id, at_ms=at_ms, policy_ms=at_ms), wallet_id)
            for wallet_id, texts in policies.items()
        ]
    except (ValueError, ClusterError):
        return []


def _newest_sealed(
    backups: Sequence[Rules], vault: Vault, roster: Roster, me: bytes
) -> tuple[int, KeptPolicies] | None:
    """Return the newest sealed policies, with the latest date at which they are known to have applied."""
    opened = []
    for rules in backups:
        if (kept := unsealed_policies(vault, rules.policies)) is not None:
            beside = notes_of([rules], roster).get(me)
            is_noted = beside is not None and _agree(kept, beside.note)
            opened.append((beside.note.changed_ms if beside and is_noted else kept.changed_ms, kept))
    return max(opened, key=lambda pair: pair[0], default=None)


def _is_current(sealed: tuple[int, KeptPolicies], own: DeviceNote) -> bool:
    return sealed[0] >= own.changed_ms or _agree(sealed[1], own)


def _agree(kept: KeptPolicies, own: DeviceNote) -> bool:
    digests = {policy.wallet_id: policy.digest for policy in kept.policies}
    default = digests.pop(NO_WALLET, None)
    return (default, digests) == (own.policy and own.policy.digest, dict(own.own_policies))


def _texts(kept: KeptPolicies) -> dict[bytes, Texts]:
    return {policy.wallet_id: policy.texts for policy in kept.policies}
