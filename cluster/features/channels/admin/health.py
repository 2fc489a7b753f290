"""Works out a channel wallet's figures and findings from what one member knows. None of it needs the host."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import takewhile

from msgspec.structs import replace

from cluster.admin.control.channel_replies import (
    ChannelDeadline,
    ChannelFinding,
    ChannelHealth,
    LateDuty,
    MemberHeard,
)
from cluster.features.channels.admin.figures import (
    books_of,
    exit_height,
    late_duty,
    missing_sats,
    nearest,
    spare,
    spare_for_updates,
    spare_with_room,
)
from cluster.features.channels.admin.findings import (
    CRITICAL,
    HANDED_OVER,
    INFO,
    NEAR_BLOCKS,
    UNKNOWN,
    WARNING,
    loss,
    low_disks,
    standstill,
    unplaced,
    upgrade_waits,
    with_findings,
)
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.signer.addresses import Link, LinkState
from cluster.features.channels.signer.chain.outlook import Outlook
from cluster.features.channels.signer.handler import ChannelHandler
from cluster.features.channels.signer.member import Member
from cluster.features.channels.signer.part import channels_of
from cluster.features.channels.signer.storing.disk import Disk
from cluster.protocol.machine.step import Now
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.node import Node
from cluster.signer.peers.heartbeats import HIDDEN_AFTER_MS
from lightning.claim_fees import Pricing
from lightning.htlc_deadlines import without_payments
from lightning.log.capacity import is_small
from lightning.log.state import RULES, Channel, State
from lightning.views import ClaimKind
from policy.judging.lightning.exit_coins import exit_rate

__all__ = ["member_health"]

STARTING_MS = 120_000
"""For this long after a start, what has not been heard yet is unknown instead of missing."""

SILENT_AFTER_MS = 150_000
"""Idle members exchange their states once a minute."""

STILL_MINUTES, STILL_BLOCKS = 90, NEAR_BLOCKS + 24
"""The age of the newest block that is a warning this near to a deadline. By chance it comes once in two months.

A later deadline can wait for the four hours, or 24 blocks, after which the backend counts as stalled.
"""

_JUSTICE = {ClaimKind.JUSTICE, ClaimKind.SECOND_JUSTICE}
_OF_ANY_AMOUNT = {ClaimKind.ANCHOR, ClaimKind.JUSTICE}


def member_health(node: Node, judge: Judge, member: Member, now: Now) -> ChannelHealth:
    """Return the figures and findings of one of the node's channel wallets."""
    channels = channels_of(node)
    assert channels is not None  # it holds the member
    membership, gate, addresses = member.membership, member.judging.gate, channels.addresses
    if _has_left(member):
        name, group = membership.wallet.charter.name, membership.group
        return ChannelHealth(name, group.t, group.w, 0, findings=(HANDED_OVER,))
    group, outlook, hearing = (
        membership.group,
        member.claiming.look(),
        _Hearing(node, channels, member, now),
    )
    live = [channel for channel in membership.channels if _is_at_stake(member, outlook, channel)]
    watched = (
        [] if outlook is None else [_Watched(member, outlook, it) for it in live if outlook.covers(it.id)]
    )
    exits = [channel for channel in live if gate.needs_exit(channel)]
    unspent = [it for it in exits if not ((view := member.claiming.view(it.id)) and view.closing_height)]
    has_view = member.claiming.fresh_sight(now) is not None and not any(
        channel.terms and outlook and not outlook.covers(channel.id) for channel in live
    )
    members, cases = hearing.members(), gate.exit_coins().cases(unspent)
    profile = judge.profiles.profile_for(membership.wallet_id)
    health = ChannelHealth(
        membership.wallet.charter.name,
        group.t,
        group.w,
        len(live),
        members=members,
        spare_for_updates=spare_for_updates(members, group, membership.state, unspent),
        spare_for_exits=spare(members, group.t),
        deadlines=nearest(deadline for each in watched for deadline in each.deadlines()),
        late=tuple(late for each in watched for late in each.late()),
        exit_coins_missing_sats=None
        if gate.on_chain is None
        else max((missing_sats(membership.state, *case, exit_rate(profile)) for case in cases), default=0),
        books=books_of(
            unspent, gate.tip, {it.id: member.closes.paces.locks_a_day(it, gate.tip) for it in unspent}
        ),
        has_host=hearing.unless_starting(hearing.has_host()),
        needs_host=addresses.standing(membership.wallet_id).advice(node.roster.name_of),
        cannot_listen="" if addresses.own is None else addresses.own.trouble,
        has_view=hearing.unless_starting(has_view),
        by_oracles=member.chain is not None and member.chain.follower is not None,
        view_concerns=() if member.chain is None else tuple(member.chain.concerns()),
        is_handing_over=membership.state.retiring is not None,
        warnings=member.warnings,
        forwards_msat=tuple(held.forward.msat for held in membership.state.forwards),
    )
    lacks_policy = not (profile and profile.channel_rules)
    # A host that had the log would have passed it on at once.
    lacks_log = membership.certificate is None and bool(member.hosts.kept.notes) and hearing.has_host()
    also = (
        *_coin_findings(member, live),
        *_disk_findings(membership.disk, hearing.fellows_low_on_disk(), has_coins=bool(live)),
        *_standstill(member, judge, health, now),
        *_upgrade_waits(member, health),
    )
    health = with_findings(health, lacks_policy=lacks_policy, lacks_log=lacks_log, also=also)
    return replace(health, spare_for_updates=spare_with_room(health, hearing.low_on_disk()))


def _coin_findings(member: Member, live: list[Channel]) -> Iterator[ChannelFinding]:
    """Yield the findings about coins that are lost, or that this member cannot account for."""
    is_lost, coins = member.membership.continuity.is_lost, member.judging.gate.on_chain
    yield from (loss(*each) for each in member.stakes.lost_sats().items())
    for channel in live:
        if not is_small(1_000 * (unplaced_sats := member.stakes.unplaced_sats(channel))):
            yield unplaced(channel.id, unplaced_sats, is_lost=is_lost)
    # A wallet with a channel keeps coins for its exit, and paying out is how an owner gives up a wallet.
    if is_lost and not live and (coins is None or not is_small(1_000 * coins.balance_sats)):
        yield UNKNOWN


def _disk_findings(disk: Disk, low_fellows: list[str], *, has_coins: bool) -> Iterator[ChannelFinding]:
    if low_fellows:
        yield low_disks(", ".join(low_fellows), has_coins=has_coins)
    if not disk.is_low:
        return
    effect = "it only closes channels and claims coins" if disk.is_full else "no new payment can count on it"
    yield ChannelFinding(
        "channel-disk-low",
        INFO if not has_coins else CRITICAL if disk.is_full else WARNING,
        f"this node's disk has {disk.free_mib:,} MiB free, so {effect}",
        f"free at least {disk.wanted_mib - disk.free_mib:,} MiB more, but delete nothing in its data directory; "
        "if its channel history fills the disk, shorten `keep_channel_history` in config.yaml and restart it",
    )


def _standstill(member: Member, judge: Judge, health: ChannelHealth, now: Now) -> Iterator[ChannelFinding]:
    """Yield a warning if blocks may be passing unseen. Members that share a backend cannot tell each other."""
    report = member.judging.gate.proven or judge.chain_report
    if report is None or member.membership.group.network == "regtest":  # its blocks are mined on demand
        return
    minutes = (now.wall_ms - report.tip_ms) // 60_000
    if minutes >= STILL_MINUTES and any(deadline.blocks <= STILL_BLOCKS for deadline in health.deadlines):
        yield standstill(minutes)


def _upgrade_waits(member: Member, health: ChannelHealth) -> Iterator[ChannelFinding]:
    membership = member.membership
    if membership.state.rules < RULES and membership.is_ready:
        yield upgrade_waits(has_coins=health.channels > 0)


def _has_left(member: Member) -> bool:
    """Return True if the log has passed to later members. One that has lost records is in an earlier epoch."""
    state, group = member.membership.state, member.membership.group
    earlier = takewhile(lambda epoch: epoch != group.epoch, (each.epoch for each in group.sharings))
    # One that stays is rebuilt with its new share at once, and one that leaves is never shown `resume`.
    return state.epoch not in {group.epoch, *earlier}


def _is_at_stake(member: Member, outlook: Outlook | None, channel: Channel) -> bool:
    """Return True if a channel has coins of ours, or a payment whose preimage is still to come."""
    if member.stakes.holds_coins(channel):
        return True
    return outlook is not None and any(_accepted_expiries(member.membership.state, outlook, channel))


def _accepted_expiries(state: State, outlook: Outlook, channel: Channel) -> Iterator[int]:
    """Yield the expiry of each unspent output of an accepted or forwarded HTLC, which may have no duty yet."""
    outputs = outlook.htlcs(channel.id)
    if outputs is None or outputs.is_revoked:
        return
    forwarded = {held.forward.payment_hash for held in state.forwards_from(channel.id).values()}
    for clue in outputs.clues.values():
        is_open = outputs.trace.taker(clue.vout) is None and clue.expiry > outlook.sight.tip
        is_owed = not clue.is_ours and (
            clue.payment_hash in forwarded or state.accepted_for(clue.payment_hash)
        )
        if is_open and is_owed and not is_small(1_000 * outputs.tx.outputs[clue.vout].sats):
            yield clue.expiry


class _Hearing:
    """Whom a member hears, directly or through a coordinator."""

    def __init__(self, node: Node, channels: ChannelHandler, member: Member, now: Now) -> None:
        self._node, self._channels, self._member, self._now_ms = node, channels, member, now.monotonic_ms
        started_ms = node.beats.started_ms
        self._is_starting = started_ms is None or self._now_ms - started_ms < STARTING_MS

    def unless_starting(self, is_there: bool) -> bool | None:
        """Return None in place of False just after a start."""
        return None if self._is_starting and not is_there else is_there

    def has_host(self) -> bool:
        """Return True if the wallet's host has sent anything lately."""
        return any(map(self._member.hosts.is_host, self._coordinators()))

    def members(self) -> tuple[MemberHeard, ...]:
        """Return all members by participant index, this one included."""
        membership = self._member.membership
        links = {link.member: link for link in self._channels.addresses.links(membership.wallet_id)}
        return tuple(
            self._own()
            if key == self._node.me
            else self._fellow(links.get(key) or Link(key, "", LinkState.NONE))
            for key in membership.group.members
        )

    def fellows_low_on_disk(self) -> list[str]:
        """Return the names of the linked members that say they have little free disk."""
        heard = self._channels.exchanges[self._member.membership.wallet_id].heard.items()
        return [
            self._node.roster.name_of(key) for key, it in heard if it.is_low_on_disk and self._is_linked(key)
        ]

    def low_on_disk(self) -> list[str]:
        """Return the same with this member's name, if its own disk is low."""
        own = [self._node.roster.name_of(self._node.me)] if self._member.membership.disk.is_low else []
        return own + self.fellows_low_on_disk()

    def _own(self) -> MemberHeard:
        name, fault = self._node.roster.name_of(self._node.me), self._member.membership.fault()
        if fault is None or (fault.tag == NOT_READY and self._is_starting):
            return MemberHeard(name, True)
        is_returning = self._member.membership.continuity.asking is not None
        return MemberHeard(name, True, trouble=fault.reason, is_returning=is_returning)

    def _fellow(self, link: Link) -> MemberHeard:
        name, peer = self._node.roster.name_of(link.member), self._node.beats.peers.get(link.member)
        if self._is_linked(link.member):
            heard = self._channels.exchanges[self._member.membership.wallet_id].heard.get(link.member)
            trouble = "" if heard is None or heard.is_ready else "it says that it is not ready"
            return MemberHeard(name, True, LinkState.CONNECTED.value, heard.missed if heard else 0, trouble)
        if peer and self._is_recent(peer.fresh_ms, HIDDEN_AFTER_MS):
            return MemberHeard(name, True, "" if self._is_starting else link.state.value)
        # Two members that do not listen work together through one that does, and hear nothing of each other.
        has_listener = any(map(self._is_linked, self._member.membership.group.members))
        is_unknown = (
            link.state is LinkState.NONE
            and has_listener
            and not self._is_missed(peer.fresh_ms if peer else None)
        )
        return MemberHeard(name, None if is_unknown or self._is_starting else False, link.state.value)

    def _is_missed(self, fresh_ms: int | None) -> bool:
        """Return True if a coordinator has been there for long after a member's last heartbeat."""
        heard = self._node.members.sync.heard_ms()
        return any(
            fresh_ms is None or heard[key] - fresh_ms > HIDDEN_AFTER_MS for key in self._coordinators()
        )

    def _is_linked(self, identity: bytes) -> bool:
        return self._is_recent(self._channels.fellows.heard_ms(identity), SILENT_AFTER_MS)

    def _coordinators(self) -> list[bytes]:
        heard = self._node.members.sync.heard_ms().items()
        return [key for key, at_ms in heard if self._is_recent(at_ms, HIDDEN_AFTER_MS)]

    def _is_recent(self, at_ms: int | None, most_ms: int) -> bool:
        return at_ms is not None and self._now_ms - at_ms <= most_ms


class _Watched:
    """One channel in a member's own view of the chain."""

    def __init__(self, member: Member, outlook: Outlook, channel: Channel) -> None:
        self._member, self._outlook, self._channel, self._tip = member, outlook, channel, outlook.sight.tip
        self._exit_height: int | None = None
        self._is_spent = outlook.sight.traces[channel.id].closing is not None
        if not self._is_spent:
            states = member.membership.possible
            if member.expiries.is_missed(channel.id):
                states = list(map(without_payments, states))
            versions = ((state, state.channel(channel.id)) for state in states)
            heights = (exit_height(state, version) for state, version in versions if version is not None)
            self._exit_height = min((height for height in heights if height is not None), default=None)

    def deadlines(self) -> Iterator[ChannelDeadline]:
        """Yield every deadline that is still open."""
        name = self._channel.id.hex()
        if self._exit_height is not None:
            yield ChannelDeadline(name, "exit", self._exit_height - self._tip)
        for duty in (pricing.duty for pricing in self._pricings()):
            if duty.deadline:
                yield ChannelDeadline(
                    name, "justice" if duty.kind in _JUSTICE else "claim", duty.deadline - self._tip
                )
        for expiry in _accepted_expiries(self._member.membership.state, self._outlook, self._channel):
            yield ChannelDeadline(name, "claim", expiry - self._tip)

    def _pricings(self) -> Iterator[Pricing]:
        """Yield the duties that are worth an alert. A small claim cannot pay a high fee, and nobody can change that."""
        for pricing in self._outlook.pricings(self._channel.id):
            if pricing.duty.kind in _OF_ANY_AMOUNT or not is_small(1_000 * pricing.duty.secured_sats):
                yield pricing

    def late(self) -> Iterator[LateDuty]:
        """Yield each exit and claim that blocks have passed over."""
        channel, tip = self._channel, self._tip
        held = self._member.claiming.chain_work().held.get(channel.id, ())
        # A close that was stored without a view of the chain has no height.
        undated = min(self._member.stakes.undated_exits.get(channel.id, tip), self._exit_height or tip)
        signed = [item.height or undated for item in held if item.kind is None]
        if not self._is_spent and signed and self._member.claiming.has_commitment(channel.id):
            yield from late_duty(channel, "exit", tip - max(signed), is_signed=True)
        elif self._exit_height is not None:
            yield from late_duty(channel, "exit", tip - self._exit_height, is_signed=False)
        for pricing in self._pricings() if self._is_spent else ():
            blocks, kind = tip + 1 - pricing.duty.first_height, pricing.duty.kind.value
            yield from late_duty(channel, kind, blocks, is_signed=pricing.held is not None)
