"""Find out, from a running node's own view, which losses its wallets would not survive.

A node hears only the digests of its peers' policies. A peer's policy therefore counts as known only if this node's
own policy or a ready one, adapted to that peer or rebuilt from its note, has exactly the digest that it reported.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace

from assent._device.policies.noted import notes_in
from assent._device.policies.policies import active_texts, policy_for
from assent._device.policies.profile_files import profile_of
from assent._device.policies.ready import built_in_policy_texts
from assent.events import Event
from assent.node import Node
from cluster.admin.control.status_replies import NodeStatus
from cluster.errors import ClusterError
from cluster.features.pairing.protocol.set_ups import every_ready_text, ready_policy
from cluster.features.pairing.protocol.tiers import tiers_in, with_tiers
from cluster.features.pairing.ready_policies import rebuilt
from cluster.protocol.members.copies import newest_roster, open_backup
from cluster.protocol.messages.changes.device_notes import DeviceNote
from cluster.protocol.messages.states import Stage
from cluster.protocol.roster.roster import NodeEntry, Roster
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.parties import membership_of
from cluster.signer.judge.profiles import Texts
from policy.linting.membership import Membership
from policy.profile.profile import Profile

__all__ = ["OnlyCoordinator", "WalletView", "recognise", "wallet_views"]


class OnlyCoordinator(Event, frozen=True):
    """The cluster has one coordinator, so every ordinary payment depends on it."""

    name: str

    def describe(self) -> str:
        """Return what is left if that coordinator is lost."""
        return (
            f"note: {self.name} is the only coordinator; if its device is lost, only the rescue pays until it is "
            "recovered (see `assent pages restore-a-device`)"
        )


@dataclass(frozen=True, slots=True)
class WalletView:
    """A wallet as one node knows it. `profile` is that node's own policy for the wallet."""

    name: str
    profile: Profile
    roster: Roster
    membership: Membership
    charter: Charter


def wallet_views(node: Node, status: NodeStatus, *, with_unheard: bool = True) -> Iterator[WalletView]:
    """Yield each complete wallet for which the running `node` has a policy. `status` is the node's status.

    `with_unheard`, a peer that has sent no heartbeat has the policy in its note, which may be outdated.
    """
    for wallet in status.wallets:
        if wallet.stage != Stage.COMPLETE or policy_for(wallet.name, status.policies) is None:
            continue
        backup, held = open_backup(file := node.backup(wallet.name).file.encode())
        roster, own = newest_roster(backup), profile_of(active_texts(node.datadir, wallet.name), "the policy")
        digests = {peer.name: (peer.policies or {}).get(wallet.name, "") for peer in status.heads.peers}
        known, notes = {}, notes_in(file, roster)
        for entry in roster.nodes:
            digest, noted = (
                digests.get(entry.name, ""),
                _noted(notes.get(entry.identity), held.wallet_id, roster),
            )
            is_current = noted is not None and (noted.digest.hex() == digest or (with_unheard and not digest))
            known[entry.name] = noted if is_current else recognise(digest, entry, roster, own)
        profiles = {name: profile for name, profile in known.items() if profile is not None} | {
            status.name: own
        }
        yield WalletView(
            wallet.name, own, roster, membership_of(roster, held.charter, profiles), held.charter
        )


def _noted(note: DeviceNote | None, wallet_id: bytes, roster: Roster) -> Profile | None:
    if note is None or wallet_id in dict(note.own_policies):
        return None
    ready = rebuilt(note, roster, built_in_policy_texts())
    return None if ready is None else ready.profile


def recognise(digest: str, peer: NodeEntry, roster: Roster, own: Profile) -> Profile | None:
    """Return the policy of `peer` that has this digest (in hex), or None if it is no ready one and not like `own`."""
    if not digest:
        return None
    return next(
        (profile for profile in _candidates(peer, roster, own) if profile.digest.hex() == digest), None
    )


def _candidates(peer: NodeEntry, roster: Roster, own: Profile) -> Iterator[Profile]:
    yield own
    yield replace(own, name=peer.name)
    rescue = own.rescue.to.words[0] if own.rescue is not None else ""
    for _, text in every_ready_text(with_tiers(built_in_policy_texts(), tiers_in(own))):
        for address in dict.fromkeys((rescue, "")):
            # The rescue destination may be a list's name, which no ready policy has.
            with suppress(ValueError, ClusterError):
                yield profile_of(Texts(ready_policy(text, peer.name, roster, address)), "a ready policy")
