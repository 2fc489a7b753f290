"""A member's verdicts on forwards. Each is judged anew, by the certified state, the present policy and its own view."""

from __future__ import annotations

from collections.abc import Callable

from cluster.features.channels.protocol.members.addresses import Standing
from cluster.features.channels.protocol.members.forwards import (
    AskForward,
    ForwardTerms,
    check_expiries,
    exposure_of,
)
from cluster.features.channels.protocol.members.orders import BEHIND, NOT_READY, Judged
from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.judging import Judging
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.revocations import check_current
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.types import Concern
from cluster.signer.judge.judgement import Judge
from lightning.log.certificates import sign_verdict
from lightning.log.closing_duty import reason_to_close
from lightning.log.forwarding import open_in, waiting
from lightning.log.receiving import active_channel
from lightning.log.state import Channel
from lightning.log.tags import Tag
from lightning.sightings import Sight
from lightning.values import Refusal
from policy.judging.lightning import channel_tags as tags
from policy.judging.lightning.forwards import forward_violations, joint_rule, stop_violations
from policy.profile.profile import Profile

_NO_WITNESSES = (
    "a preimage on the chain could be kept from this member",
    "give it Bitcoin nodes or Bitcoin Core with `assent chain use URL --node`",
)


class Forwards:
    """Judges one wallet's forwards. It asks no owner, and books nothing, since more comes in than goes out."""

    def __init__(
        self,
        membership: Membership,
        judge: Judge,
        judging: Judging,
        claiming: Claiming,
        is_exiting: Callable[[bytes], bool],
        standing: Callable[[], Standing],
    ) -> None:
        self._membership, self._judge, self._claiming = membership, judge, claiming
        self._gate, self._decisions = judging.gate, judging.decisions
        self._is_exiting, self._standing = is_exiting, standing

    @property
    def _profile(self) -> Profile | None:
        return self._judge.profiles.profile_for(self._membership.wallet_id)

    def terms(self, now: Now) -> ForwardTerms | None:
        """Return what the host needs in order to foresee this member's verdicts, or None if forwarding is off."""
        if (rule := joint_rule(self._profile)) is None:
            return None
        stopped = None
        try:
            self._check_wallet()
            self._verified_sight(now)
        except Refusal as refusal:
            stopped = str(refusal.tag), refusal.reason[:500]
        return ForwardTerms(rule.channels, rule.open_sats, rule.fee_sats, rule.fee_share, stopped)

    def ask(self, order: AskForward, turn: Turn) -> Judged:
        """Approve a forward, or raise Refusal."""
        membership, state = self._membership, self._membership.state
        if state.forwarding(order.forward) is None:
            raise Refusal(BEHIND, "this member's certified state has no such forward")
        forward = waiting(state, order.forward).forward
        for tag, text in forward_violations(joint_rule(self._profile), exposure_of(state, forward)):
            raise Refusal(tag, text)
        self._check_wallet()
        sight = self._verified_sight(turn.now)
        check_expiries(forward, sight.tip)
        for key in forward.channels:
            self._check_channel(active_channel(state, key), sight)
        if shortage := self._gate.shortage_for_forwards():
            raise Refusal(tags.ROUTING_IN_TIME, shortage)
        self._decisions.note_approved(forward, turn)
        return Judged(sign_verdict(membership.group, forward, membership.index, membership.sign))

    def check_may_sign(self, channel_id: bytes) -> None:
        """Raise Refusal for a commitment with a forward after an exit, so that kept verdicts cannot serve too late."""
        if open_in(self._membership.state, channel_id) and self._claiming.has_commitment(channel_id):
            raise Refusal(Tag.NOT_CLOSED, "the channel is being closed, so its forwards end on chain")

    def warnings(self) -> tuple[Concern, ...]:
        """Return a line for the owner if this member may have approved a forward whose preimage it could now miss."""
        lacking = (held.forward for held in self._membership.state.forwards if held.preimage is None)
        outlook = self._claiming.look() if any(map(self._decisions.may_have_approved, lacking)) else None
        is_safe = outlook is None or outlook.sight.checks_witnesses
        why, advice = _NO_WITNESSES
        return () if is_safe else (Concern(f"a forward is open, and {why}", advice),)

    def _check_wallet(self) -> None:
        membership, group = self._membership, self._membership.group
        for tag, text in stop_violations(self._profile, self._judge.frozen(membership.wallet_id)):
            raise Refusal(tag, text)
        # Some t members could exit with a commitment that settles ours, and t others would lack its preimage.
        if 2 * group.t <= group.n:
            reason = f"forwarding needs a threshold above half the members, and this wallet is {group.t}-of-{group.n}"
            raise Refusal(tags.NO_ROUTING, reason)
        # The step `members` waits for forwards, so new ones could keep the old members in place.
        if group.sharings and group.sharings[-1].epoch != group.epoch:
            raise Refusal(
                tags.NO_ROUTING, "the wallet's members are being changed", "wait until that has ended"
            )
        for key in group.members:  # this member cannot choose with whose verdicts its own is used
            self._check_trusted(key)
        if group.network == "mainnet" and not (standing := self._standing()).can_do_without_host:
            reason = f"on mainnet, nothing is forwarded while {standing.advice(membership.roster.name_of)}"
            raise Refusal(tags.LINKS, reason)

    def _check_trusted(self, key: bytes) -> None:
        if self._judge.suspensions.fault(key, self._membership.wallet_id):
            name = self._membership.roster.name_of(key)
            raise Refusal(
                tags.NO_ROUTING, f"`{name}`, a member or a channel's dealer, is suspended or removed"
            )

    def _verified_sight(self, now: Now) -> Sight:
        sight = self._claiming.fresh_sight(now)
        if sight is None or self._gate.on_chain is None:
            raise Refusal(NOT_READY, "this member has no fresh view of the chain", "see `assent status`")
        needs_backend = self._membership.group.network == "mainnet"
        if not sight.checks_witnesses or (needs_backend and not self._claiming.backend_checks_witnesses):
            raise Refusal(tags.ROUTING_WITNESSES, *_NO_WITNESSES)
        return sight

    def _check_channel(self, channel: Channel, sight: Sight) -> None:
        membership, trace, name = self._membership, sight.traces.get(channel.id), channel.id.hex()[:16]
        check_current(membership, channel.id)
        # A hostile dealer can take its channel, and forwards would fill that from the others.
        self._check_trusted(channel.proposal.book.dealer)
        if trace is None or trace.watch.terms != channel.terms:
            raise Refusal(NOT_READY, f"this member has not yet scanned the chain for channel {name}")
        if trace.has_gap or trace.funding is None or trace.closing is not None:
            raise Refusal(
                tags.ROUTING_IN_TIME, f"this member does not see the coin of channel {name} unspent"
            )
        if self._is_exiting(channel.id) or reason_to_close(membership.group, membership.state, channel):
            raise Refusal(tags.ROUTING_IN_TIME, f"channel {name} is about to close")
