"""Summarize a node's channels for its owner, and store the owner's approval of a forced close."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from cluster.admin.control.channel_replies import LoopDebts, MemberChannel, MemberOfChannels
from cluster.admin.control.channel_requests import ApproveExit
from cluster.admin.control.status_replies import Alarm
from cluster.errors import StateError, UsageError
from cluster.features.channels.admin.health import member_health
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.signer.chain.outlook import AT_RISK
from cluster.features.channels.signer.member import Member
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.machine.step import Now, Step
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.node import Node
from lightning.log.state import Channel
from lightning.values import Refusal
from policy.profile.channels import loop_out_rules

__all__ = ["approve_exit", "channel_alarms", "channel_wallets"]


def channel_wallets(node: Node, judge: Judge, now: Now) -> tuple[MemberOfChannels, ...]:
    """Return the state of each channel wallet at this node."""
    return tuple(
        replace(
            _wallet(it),
            health=member_health(node, judge, it, now),
            loop_outs=_debts(it, now),
            approved_sats=-(-it.payments.ends.approved_msat() // 1_000),
        )
        for it in _members(node)
    )


def channel_alarms(node: Node) -> Iterator[Alarm]:
    """Yield an alarm for each wallet with channels in which this node takes no part, and one for each warning."""
    name = node.roster.name_of(node.me)
    for wallet in map(_wallet, _members(node)):
        if wallet.channels and wallet.code not in {"", NOT_READY}:
            yield Alarm(wallet.code, name, f"wallet {wallet.wallet}: {wallet.trouble}")
        yield from (Alarm(AT_RISK, name, warning) for warning in wallet.warnings)


def approve_exit(node: Node, request: ApproveExit, now: Now, entropy: bytes) -> tuple[MemberChannel, Step]:
    """Store the owner's approval of a forced close. Raise ClusterError, with nothing changed, if it cannot count."""
    for member in _members(node):
        channel = member.membership.channel(request.channel)
        if channel is not None and request.wallet in {"", member.membership.wallet.charter.name}:
            break
    else:
        raise UsageError(
            "this node has no channel with that id; `assent status` lists them", code="unknown-id"
        )
    try:
        member.exits.check_possible(channel.id)
    except Refusal as refusal:
        text = f"this node cannot take part in a forced close: {refusal.reason}"
        raise StateError(text, code="command-not-applicable") from None
    step = node.visited(lambda turn: member.exits.approve(request.channel, turn), now, entropy)
    return _channel(member, channel), step


def _debts(member: Member, now: Now) -> LoopDebts | None:
    debts, profile = member.loans.debts(now), member.loans.profile
    if not debts.owed_sats and not (profile and loop_out_rules(profile.channel_rules)):
        return None
    return LoopDebts(debts.owed_sats, debts.is_incomplete, *member.loans.left(now))


def _members(node: Node) -> Iterable[Member]:
    channels = channels_of(node)
    return () if channels is None else channels.members.values()


def _wallet(member: Member) -> MemberOfChannels:
    membership, fault = member.membership, member.membership.fault()
    return MemberOfChannels(
        wallet=membership.wallet.charter.name,
        height=membership.state.height,
        code="" if fault is None else fault.tag,
        trouble="" if fault is None else fault.reason,
        channels=tuple(_channel(member, channel) for channel in membership.state.channels),
        warnings=tuple(map(str, member.warnings)),
    )


def _channel(member: Member, channel: Channel) -> MemberChannel:
    membership, view = member.membership, member.claiming.view(channel.id)
    approved = "approved" if channel.id in membership.exits_approved else ""
    return MemberChannel(
        id=channel.id.hex(),
        peer=channel.proposal.peer.hex(),
        sats=channel.proposal.sats,
        ours_sats=channel.ours[-1].balances.ours_msat // 1000 if channel.ours else 0,
        stage=channel.stage.value,
        exit="opened" if membership.opened(channel.id) else approved,
        is_close_signed=channel.id in membership.promises.closing,
        must_close=channel.must_close,
        waiting_sats=0 if view is None else view.waiting_sats,
    )
