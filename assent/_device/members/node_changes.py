"""Turns the arguments of `assent member remove` and `assent wallet refresh` into a change of nodes."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from msgspec.structs import replace

from assent._device.members.devices import node_named
from assent._device.members.voters import NodeVoter, Voter
from cluster.admin.control.member_replies import MembersShown
from cluster.admin.members.member_checks import removal, spare_keys
from cluster.admin.members.node_changes import dealers_left
from cluster.errors import UsageError
from cluster.process.device_connection import now
from cluster.process.party import own_identity_beside
from cluster.protocol.members.channel_changes import change_obstacle
from cluster.protocol.members.device_members import beside
from cluster.protocol.members.node_edits import node_edits
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits, Member, NodeEdits, Resharing
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.origin import Origin, resharing_obstacle

__all__ = ["Cluster", "exit_of", "refreshment", "removal_of"]


@dataclass(frozen=True, slots=True)
class Cluster:
    """What a proposer knows: its roster store, the view of it, and the wallets that can be dealt again."""

    roster_store: RosterStore
    shown: MembersShown
    origins: tuple[Origin, ...]
    wall_ms: int
    writer: bytes = b""
    """The identity of the client on the proposer's device, which pays or is a standby, if there is one."""

    @classmethod
    def at(cls, voter: Voter) -> Cluster:
        """Ask a node or an approver's device. A new node also names the wallets that are still being dealt to it."""
        roster_store = voter.roster_store()
        awaited = (
            target.origin
            for target in roster_store.history.current.targets.values()
            if roster_store.me in target.holders and target.origin.wallet_id not in roster_store.charters
        )
        return cls(
            roster_store, voter.shown(), (*voter.origins(), *awaited), now().wall_ms, _writer_beside(voter)
        )

    def holders(self, origin: Origin) -> tuple[bytes, ...]:
        """Return the nodes whose shares of a key count."""
        chain = self.roster_store.history.shares.get(origin.key_id)
        return origin.members if chain is None else chain.current.target.holders

    def companions(self, node: bytes, way: Exit = Exit.RETIRED) -> tuple[Member, ...]:
        """Return the present clients and coordinators on a node's device.

        A client that the proposer has, or can take over, survives that device, but its thief has the key.
        """
        moved = b"" if way is Exit.STOLEN or node == self.roster_store.me else self.writer
        present = self.roster_store.history.current.members.keys() - {moved}
        return tuple(member for member in beside(self.roster_store, node) if member.identity in present)

    def dealable(self, leaving: Mapping[bytes, Exit], code: str) -> tuple[Origin, ...]:
        """Return the wallets of which enough holders could still deal. Raise UsageError if that excludes them all."""
        gone = [key for key, way in leaving.items() if way >= Exit.LOST]
        counts = {origin: dealers_left(self.roster_store, origin, gone) for origin in self.origins}
        able = tuple(origin for origin, (left, t) in counts.items() if left >= t)
        if counts and not able:
            origin, (left, t) = next(iter(counts.items()))
            raise UsageError(
                f"{t} nodes must deal the key of wallet {origin.name}, and only {left} would be left; recover a lost "
                "one from its seed phrase (`assent recover`), then run `assent member replace NAME --new-words`, or "
                "after a theft `assent wallet move`",
                code=code,
            )
        return able

    def check_trusted(self, origins: Collection[Origin]) -> None:
        """Raise UsageError if a node that would get new shares is suspended here, since none would be dealt."""
        targets = self.roster_store.history.current.targets
        holders = {
            key for o in origins for key in (targets[o.key_id].holders if o.key_id in targets else o.members)
        }
        for member in self.shown.members:
            if member.suspended and bytes.fromhex(member.identity) in holders:
                raise UsageError(
                    f"{member.name} is suspended here, and every holder must receive a new share; first run "
                    f"`assent member resume {member.name}`, or replace or remove it with --lost or --stolen",
                    code="holder-suspended",
                )


def exit_of(*, lost: bool, stolen: bool) -> Exit:
    """Return how the options say that a node has left. Raise UsageError if they say two things."""
    if lost and stolen:
        raise UsageError(
            "say in one way how the node has left; if somebody else may have it, that is --stolen",
            code="conflicting-options",
        )
    if stolen:
        return Exit.STOLEN
    return Exit.LOST if lost else Exit.RETIRED


def removal_of(
    cluster: Cluster, names: Sequence[str], way: Exit = Exit.RETIRED, t: int = 0, spares: Sequence[str] = ()
) -> Edits:
    """Return the edits that remove any members. A lost or stolen node takes the others on its device with it."""
    roster_store = cluster.roster_store
    nodes = {name: node for name in names if (node := node_named(roster_store, name))}
    others = removal(cluster.shown, [name for name in names if name not in nodes], spares)
    if not nodes:
        if t:
            raise UsageError("--threshold is only for a change of nodes", code="conflicting-options")
        return others
    leaving = {node.identity: way for node in nodes.values()}
    _check_leaving(cluster, leaving)
    gone = (m.identity for key in leaving if way >= Exit.LOST for m in cluster.companions(key, way))
    others = Edits(removed=(*others.removed, *gone), spares=others.spares)
    origins = cluster.dealable(leaving, "node-not-removable")
    edits = node_edits(roster_store, cluster.wall_ms, origins, leaving=leaving, t=t, others=others)
    try:
        roster_store.check(edits)
    except RosterError as error:
        raise UsageError(str(error), code="node-not-removable") from None
    return edits


def _check_leaving(cluster: Cluster, leaving: Mapping[bytes, Exit]) -> None:
    nodes = cluster.roster_store.history.current.nodes
    for key, way in leaving.items():
        if key in nodes.departed and way <= nodes.departed[key].exit:
            raise UsageError(
                f"{nodes.departed[key].entry.name} has already been removed", code="member-removed"
            )
        if key == cluster.roster_store.me and way >= Exit.LOST:
            raise UsageError(
                f"{cluster.shown.me} is this node; report its loss or theft on another device",
                code="own-node",
            )


def refreshment(cluster: Cluster, wallet: str = "", t: int = 0, spares: Sequence[str] = ()) -> NodeEdits:
    """Return the edits that deal new shares of one wallet, or of all that allow it, to the present nodes."""
    origins = [
        origin for origin in cluster.dealable({}, "wallet-not-reshareable") if wallet in {"", origin.name}
    ]
    others = Edits(spares=spare_keys(cluster.shown, spares))
    edits = node_edits(cluster.roster_store, cluster.wall_ms, origins, t=t, others=others)
    if not edits.wallets:
        raise _no_wallet(
            cluster.roster_store, wallet, replace(edits, wallets=tuple(Resharing(o, t) for o in origins))
        )
    cluster.check_trusted([each.origin for each in edits.wallets])
    return edits


def _no_wallet(roster_store: RosterStore, wallet: str, wanted: Edits) -> UsageError:
    for first in roster_store.charters.values():
        if wallet in {"", first.name}:
            why = resharing_obstacle(first) or "its set-up is unfinished, or too few of its holders are left"
            way = "use `assent wallet move`"
            if is_channel_wallet(first):
                why = change_obstacle(roster_store, first, wanted) or (
                    "a successor or the threshold does not allow it, or this node is no member of it"
                )
                way = "close its channels first, empty it, and make another with `assent channel setup --name NAME`"
            return UsageError(
                f"wallet {first.name} cannot get new shares, because {why}; {way}",
                code="wallet-not-reshareable",
            )
    return UsageError(
        f"this device has no wallet{f' {wallet}' if wallet else ''}; `assent wallets` lists them",
        code="unknown-wallet",
    )


def _writer_beside(voter: Voter) -> bytes:
    if not isinstance(voter, NodeVoter):
        return b""
    return own_identity_beside(voter.node.datadir.beside("client").database)
