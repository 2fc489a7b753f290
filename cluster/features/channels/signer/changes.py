"""What a member of channel wallets adds to a change of nodes: it says where channels must close first."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated

from msgspec import Meta

from cluster.features.channels.protocol.kept import keep_shares
from cluster.features.channels.signer.fellows import Fellow, Fellows
from cluster.features.channels.signer.handler import ChannelHandler
from cluster.features.channels.signer.member import Member
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.attempt import Attempt
from cluster.protocol.members.channel_changes import (
    CLOSE_FIRST,
    UNFINISHED,
    change_obstacle,
    holders_obstacle,
    is_handed_over,
    is_made,
)
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from lightning.log.returning import sure_members
from lightning.log.state import RULES, Stage
from lightning.log.steps import Retirement
from lightning.values import MAX_MEMBERS, Refusal, Value

REPEAT_MS = 10_000


class ChannelChanges:
    """Judges changes of nodes for a node's channel wallets, and keeps their shares in the epochs of their logs."""

    def __init__(self, roster_store: RosterStore, channels: ChannelHandler) -> None:
        self._roster_store, self._members = roster_store, channels.members
        self.has_channels = channels.has_channels
        self._relay = RetirementRelay(channels.members, channels.fellows)

    def follow(self, wallet_id: bytes) -> None:
        """Change shares in the same commit as the certified state that demands it."""
        self._members[wallet_id].follower.listeners.append(lambda before, entry, turn: self._keep(turn))

    def tick(self, turn: Turn) -> None:
        """Store the share epoch of each wallet's log where that matters, and pass on a change that is under way."""
        self._keep(turn)
        self._relay.tick(turn)

    def _keep(self, turn: Turn) -> None:
        for wallet_id, member in self._members.items():
            keep_shares(self._roster_store, wallet_id, member.membership.state, turn)

    def obstacle(self, wallet_id: bytes) -> str:
        """Return why a wallet's members cannot change now in any way, as far as only a member knows, or ""."""
        if wallet_id not in self._members:
            return ""
        membership = self._members[wallet_id].membership
        if not is_handed_over(self._roster_store, membership.wallet.first_charter):
            return UNFINISHED
        group, state = membership.group, membership.state
        if not state.height and membership.channels:
            return "this member has lost its records, and may need `assent channel recover`"
        if not state.height:
            return "this member knows of no channel that it has ever had"
        if state.rules < RULES:
            return "the channel log has yet to take its upgrade (start the host and the members)"
        usable = (each for each in state.channels if each.stage is Stage.FUNDED and not each.must_close)
        if any(len(sure_members(group, state, channel)) < group.w for channel in usable):
            return "a restored member cannot vouch for a channel before a payment has gone through it"
        return ""

    def is_unsafe(self, attempt: Attempt) -> bool:
        """Return True if this node must not deal a channel wallet's key to these holders."""
        roster_store, target = self._roster_store, attempt.target
        if (wallet_id := target.origin.wallet_id) not in self._members:
            return False
        # Only the roster link shows how each holder has left.
        if not attempt.is_linked or self.obstacle(wallet_id):
            return True
        first, nodes = roster_store.charters[wallet_id], roster_store.history.current.nodes
        return bool(holders_obstacle(roster_store, first, nodes, target.holders, target.t))

    def check(self, edits: Edits) -> None:
        """Raise ValueError if a change deals a channel wallet unsafely, or takes a working member from its channels."""
        working = set(edits.removed).difference(edits.lost, edits.stolen)
        for wallet_id, member in self._members.items():
            charter = member.membership.wallet.charter
            is_named = any(wallet.origin.wallet_id == wallet_id for wallet in edits.wallets)
            if is_named and is_made(self._roster_store, edits):
                continue
            # Nothing may delay the report of a loss or a theft, which other wallets need. The dealers hold back.
            is_deserted = charter.participants(working) and self.has_channels(wallet_id)
            if not is_deserted and (not is_named or edits.lost or edits.stolen):
                continue
            why = change_obstacle(
                self._roster_store, self._roster_store.charters[wallet_id], edits
            ) or self.obstacle(wallet_id)
            if why or not is_named:
                why = why or "the change does not deal its key, as one that a member of it proposes would"
                raise ValueError(
                    f"the members of wallet {charter.name} cannot change, because {why}; {CLOSE_FIRST}"
                )


# Joins the old and the new members of a channel wallet without a coordinator, and passes on their retirements.
#
# A host could show the certificate of `members` to some only, so that neither the old shares nor the new ones have t
# holders. So the members of all epochs that are in the roster are guests, with whom states are exchanged.


class Retired(Value, frozen=True, tag="retired"):
    """The retirements that a member holds, for an old member that does not reach the host."""

    retirements: Annotated[tuple[Retirement, ...], Meta(max_length=MAX_MEMBERS)]


class RetirementRelay:
    """Serves the wallets of `members`. It sends only between their `members` step and `resume`."""

    def __init__(self, members: Mapping[bytes, Member], fellows: Fellows) -> None:
        self._members, self._fellows = members, fellows
        self._repeat_at_ms = 0
        fellows.guests_of = self._guests_of
        fellows.on(Retired, self._take, per_s=1, from_guests=True)

    def _guests_of(self, wallet_id: bytes) -> set[bytes]:
        if wallet_id not in self._members:
            return set()
        group = self._members[wallet_id].membership.group
        ever = {key for each in group.sharings for key in each.members}
        return set(filter(self._fellows.is_node, ever.difference(group.members)))

    def tick(self, turn: Turn) -> None:
        """Send the retirements of each change that is under way to the fellows."""
        now_ms = turn.now.monotonic_ms
        for wallet_id, member in self._members.items() if now_ms >= self._repeat_at_ms else ():
            if member.membership.state.retiring is not None and (held := member.retiring.retirements()):
                for fellow in self._fellows.connected(wallet_id, now_ms):
                    self._fellows.send(fellow, turn, Retired(held))
                    self._repeat_at_ms = now_ms + REPEAT_MS

    def _take(self, sender: Fellow, told: Retired, turn: Turn) -> None:
        with suppress(Refusal):  # either may be at another stage of the change
            self._members[sender.wallet_id].retiring.take_retirements(told.retirements)
