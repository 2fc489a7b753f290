"""Checks the successor of a move against what the node on a client's device knows, and the client does not.

A client hears of a theft only once the node's removal is in force, and sees only the digests of the policies.
"""

from __future__ import annotations

from typing import ClassVar

from assent._client.members.roster_stores import known_members, known_roster_store, node_beside
from assent._device.checks.losses import WalletView, wallet_views
from assent.events import Event, Level, Progress
from assent.node import Node
from cluster.admin.members.member_effects import harm_of
from cluster.errors import ClusterError, Refused, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.parties import membership_of

__all__ = ["SuccessorDoubted", "check_can_pay", "check_holders"]


class SuccessorDoubted(Event, frozen=True):
    """The move goes on, but the owners should check something before they approve its payments."""

    level: ClassVar[Level] = Level.WARNING
    text: str

    def describe(self) -> str:
        """Return the doubt."""
        return f"warning: {self.text}"


def check_holders(client: DataDir, new: Charter, progress: Progress) -> None:
    """Raise UsageError if a holder of the successor is suspended at this device's node.

    An open change that calls a holder stolen gives only a warning, since the thief could propose one too.
    """
    try:
        if (node := node_beside(client)) is None:
            return
        shown, roster_store = known_members(node), known_roster_store(node)
    except ClusterError as error:  # a broken node must not keep the coins from moving
        progress(
            SuccessorDoubted(f"cannot ask this device's node whether it has suspended a holder ({error})")
        )
        return
    holders = [m for m in shown.members if new.participant(bytes.fromhex(m.identity)) is not None]
    if suspended := [member.name for member in holders if member.suspended]:
        raise UsageError(
            f"{', '.join(suspended)} is suspended at {shown.me}, and would hold a key of wallet {new.name}; leave it "
            f"out with --exclude {suspended[0]} (and --start-over if the move has begun), or wait until it is replaced",
            code="invalid-successor",
        )
    for change in roster_store.open.values():
        for name in (m.name for m in holders if bytes.fromhex(m.identity) in change.body.edits.stolen):
            text = (
                f"{roster_store.roster.name_of(change.author)} has reported {name} as STOLEN, "
                "and it would hold a key of "
                f"wallet {new.name}; if that is true, stop here, and add --exclude {name} --start-over"
            )
            progress(SuccessorDoubted(text))


def check_can_pay(
    client: DataDir, old: Charter, new: Charter, progress: Progress, *, is_accepted: bool
) -> None:
    """Raise Refused if the policies need a node that the finished successor lacks, unless that `is_accepted`."""
    if {m.identity for m in old.members} == {m.identity for m in new.members} and old.t == new.t:
        return
    views = _views_beside(client)
    if (before := views.get(old.name)) is None:
        text = (
            f"wallet {new.name} has other nodes or another threshold, and this device cannot check that its policies "
            "still let it pay; run `assent doctor` on one of its nodes before you approve a payment to it"
        )
        progress(SuccessorDoubted(text))
        return
    # The peers may not have reported their policies for the successor yet. The move demands the same ones.
    signers = (signer for view in (before, views.get(new.name, before)) for signer in view.membership.nodes)
    after = membership_of(before.roster, new, {s.name: s.profile for s in signers if s.profile})
    if (harm := harm_of(before.membership, after, now().wall_ms)) is None:
        return
    cannot_pay, why = harm
    if cannot_pay and not is_accepted:
        raise Refused(
            f"wallet {new.name} {why}, so nothing was moved; change its policies, or choose other nodes with "
            "--start-over; --accept-policies goes on anyway",
            code="no-way-to-pay",
        )
    progress(SuccessorDoubted(f"wallet {new.name} {why}"))


def _views_beside(client: DataDir) -> dict[str, WalletView]:
    """Return the wallets of this device's node by name, or none if it cannot say."""
    try:
        if (place := node_beside(client)) is None:
            return {}
        node = Node(place)
        return {view.name: view for view in wallet_views(node, node.status())}
    except ClusterError:
        return {}
