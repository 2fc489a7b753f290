"""Foresees whether a forward can succeed, so that a bad one costs no entry, and words the failure for its payer."""

from __future__ import annotations

from msgspec.structs import replace

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.log.rounds import Answers
from cluster.features.channels.host.receiving.receiving import Failure, Passing
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.members.forwards import (
    MAX_EXPIRY_BLOCKS,
    ForwardList,
    ForwardTerms,
    check_expiries,
    exposure_of,
)
from cluster.features.channels.protocol.members.orders import NOT_READY, Judged, Refused
from lightning.gossip.verifying import signed_update
from lightning.invoices import Hint
from lightning.log import capacity, forwarding
from lightning.log.forward_queries import has_place
from lightning.log.sessions import terms_of
from lightning.log.state import Channel, Forward, Stage, State
from lightning.log.tags import Tag
from lightning.onion.codes import UPDATE, Code
from lightning.onion.failures import seal_failure
from lightning.values import Refusal
from lightning.wire import messages as wire
from lightning.wire.features import chain_hash
from policy.judging.lightning.channel_tags import NO_ROUTING, ROUTING_IN_TIME
from policy.judging.lightning.forwards import Exposure, forward_violations
from policy.profile.routing import BalanceRange
from policy.profile.wording import msats

_ANY_FEE_MSAT = 2**64

_PRIVATE_UPDATE = 0b11
"""The message flags `must_be_one` and `dont_forward` (BOLT 7)."""


class Declined(Refusal):
    """A refusal with its own code and data of BOLT 4. Any other is a temporary failure of the outgoing channel."""

    def __init__(self, tag: str, reason: str, code: Code, data: bytes = b"") -> None:
        super().__init__(tag, reason)
        self.code, self.data = code, data


class NotYet(Refusal):
    """A refusal that may end in a moment."""


def screen(wallet: WalletParts, state: State, forward: Forward) -> None:
    """Raise Refusal unless w members would approve a forward, and both peers are there."""
    terms, w = _terms(wallet), wallet.group.w
    rules = [rule for it in terms.values() if all(map((rule := it.rule).range_of, forward.channels))]
    source, target = map(wallet.channels.get, forward.channels)
    if len(rules) < w or source is None or target is None:
        raise Declined(NO_ROUTING, unlisted(wallet, *forward.channels), Code.UNKNOWN_NEXT_PEER)
    if target.is_ending:
        raise Declined(
            Trouble.WRONG_PHASE, "the outgoing channel is not open", Code.PERMANENT_CHANNEL_FAILURE
        )
    if source.is_ending:
        raise Refusal(Trouble.WRONG_PHASE, "the incoming channel is closing")
    _check_amounts(forward, target.channel, sorted(it.least_fee_msat(forward.msat) for it in rules)[w - 1])
    _check_expiries(forward, wallet.members.tip())
    if state.forwarding(forward.id) is None:
        listed = {each.id for rule in rules for each in rule.channels}
        if not has_place(state, forward, listed):
            raise NotYet(Trouble.TOO_MANY, "unfinished forwards hold all places that these peers may use")
    _check_members(wallet, terms, exposure_of(state, forward))
    _check_means(wallet, state)
    _check_peers(source, target)


def obstacle(wallet: WalletParts, source: Channel, target: Channel) -> Refusal | None:
    """Return why the members would refuse even the smallest forward between two open channels, whatever its fee."""
    state, msat = wallet.records.state, least_msat(target)
    highest_msat = capacity.their_next_balances(source).ours_msat + msat
    lowest_msat = capacity.their_next_balances(target).ours_msat - msat
    smallest = Exposure(source.id, target.id, msat, _ANY_FEE_MSAT, highest_msat, lowest_msat, open_msat=msat)
    try:
        _check_members(wallet, _terms(wallet), smallest)
        _check_means(wallet, state)
    except Refusal as refusal:
        return refusal
    return None


def unlisted(wallet: WalletParts, *channels: bytes) -> str:
    """Say whose policy lacks one of the channels, and which members do not report."""
    terms, members, remedies = _terms(wallet), wallet.members, []
    for key in channels:
        if lacking := [i for i in members.reports() if i not in terms or not terms[i].rule.range_of(key)]:
            names = ", ".join(map(members.name, lacking))
            remedies.append(f"list channel {key.hex()[:12]} under channels.forward in the policy of {names}")
    if absent := [i for i in range(wallet.group.n) if i not in members.reports()]:
        remedies.append(f"start {', '.join(map(members.name, absent))}")
    return "; ".join(["too few members allow it" if terms else "forwarding is off", *remedies])


def forward_list(wallet: WalletParts) -> ForwardList:
    """Return the channels that w members list, or would if the absent ones do. No f members can add one."""
    group, listers = wallet.group, dict[bytes, dict[int, BalanceRange]]()
    for member, terms in sorted(_terms(wallet).items()):
        for limits in terms.rule.channels:
            listers.setdefault(limits.id, {}).setdefault(member, limits)
    absent = group.n - len(wallet.members.reports())
    least = max(group.f + 1, group.w - absent)
    return tuple(
        (
            key,
            tuple(
                member for member, limits in ranges.items() if _allows_a_forward(wallet.records.state, limits)
            ),
        )
        for key, ranges in listers.items()
        if len(ranges) >= least
    )


def _allows_a_forward(state: State, limits: BalanceRange) -> bool:
    """Return False if a funded channel's range and balances allow no forward in either direction."""
    channel = next((it for it in state.channels if it.id == limits.id and it.stage is Stage.FUNDED), None)
    if channel is None:
        return True
    balances = capacity.their_next_balances(channel)
    rise_msat = min(balances.theirs_msat, 1_000 * limits.max_sats - balances.ours_msat)
    fall_msat = balances.ours_msat - 1_000 * limits.min_sats
    return rise_msat >= 1_000 * capacity.SMALL_HTLC_SATS or fall_msat >= least_msat(channel)


def _terms(wallet: WalletParts) -> dict[int, ForwardTerms]:
    return {member: it.forward_terms for member, it in wallet.members.reports().items() if it.forward_terms}


def least_msat(channel: Channel) -> int:
    """Return the smallest HTLC that we forward into a funded channel."""
    return max(1_000 * capacity.SMALL_HTLC_SATS, terms_of(channel).theirs.limits.htlc_min_msat)


def _check_amounts(forward: Forward, target: Channel, fee_msat: int) -> None:
    if forward.msat < least_msat(target):
        reason = f"it sends {msats(forward.msat)}, and the least is {msats(least_msat(target))}"
        raise Declined(Tag.ROUTING_BALANCED, reason, Code.AMOUNT_BELOW_MINIMUM, forward.msat.to_bytes(8))
    if forward.fee_msat < fee_msat:
        earned = msats(max(0, forward.fee_msat))
        reason = f"it earns {earned}, and must earn {msats(fee_msat)}; give the payee a new route hint"
        raise Declined(NO_ROUTING, reason, Code.FEE_INSUFFICIENT, forward.incoming.msat.to_bytes(8))


def _check_expiries(forward: Forward, tip: int) -> None:
    try:
        forwarding.check_delta(forward)
    except Refusal as short:
        raise Declined(
            short.tag, short.reason, Code.INCORRECT_CLTV_EXPIRY, forward.expiry.to_bytes(4)
        ) from None
    if not tip:
        raise NotYet(ROUTING_IN_TIME, "too few members see the chain; check their chain backends")
    # The log has no tip. If a forward entered it after our expiry, members would close the outgoing channel.
    try:
        check_expiries(forward, tip)
    except Refusal as refusal:
        is_far = forward.incoming.expiry > tip + MAX_EXPIRY_BLOCKS
        raise Declined(
            refusal.tag, refusal.reason, Code.EXPIRY_TOO_FAR if is_far else Code.EXPIRY_TOO_SOON
        ) from None


def _check_members(wallet: WalletParts, terms: dict[int, ForwardTerms], exposure: Exposure) -> None:
    w = wallet.group.w
    refused = {member: no for member, it in terms.items() if (no := _foreseen(it, exposure))}
    if len(terms) - len(refused) >= w:
        return
    refusers = Answers[Judged](set(), refused=refused).commonest_refusal()
    alone = (_foreseen(it, replace(exposure, open_msat=exposure.msat)) for it in terms.values())
    kind = NotYet if sum(no is None or no.tag == NOT_READY for no in alone) >= w else Refusal
    first = refused[refusers[0]]
    raise kind(first.tag, f"{first.reason} ({', '.join(map(wallet.members.name, refusers))})")


def _foreseen(terms: ForwardTerms, exposure: Exposure) -> Refused | None:
    found = next(iter(forward_violations(terms.rule, exposure)), terms.stopped)
    return None if found is None else Refused(*found)


def _check_means(wallet: WalletParts, state: State) -> None:
    if refusal := wallet.members.lacking_room():
        raise refusal
    covered, count = wallet.members.channels_covered(), sum(it.stage is Stage.FUNDED for it in state.channels)
    if covered is not None and covered < count:
        reason = f"forwarding needs coins for the exit of every channel; {wallet.members.coins_advice(count)}"
        raise Refusal(ROUTING_IN_TIME, reason)


def _check_peers(source: Hosted, target: Hosted) -> None:
    if target.is_peer_silent or (target.connection is None and target.wallet.context.is_settled):
        raise Refusal(Trouble.PEER_UNREACHABLE, "the peer of the outgoing channel is offline")
    for hosted in (source, target):
        if not hosted.takes_htlcs:
            name = hosted.id.hex()[:12]
            raise NotYet(
                Trouble.WRONG_PHASE, f"a channel takes no HTLC now; see `assent channel show {name}`"
            )


def failure_of(
    wallet: WalletParts, passing: Passing, refusal: Refusal | None, target: Channel | None, hop: Hint | None
) -> Failure:
    """Return our failure of a forward into `target`, for which we name the terms `hop`."""
    code, data = Code.TEMPORARY_CHANNEL_FAILURE, b""
    if isinstance(refusal, Declined):
        code, data = refusal.code, refusal.data
    if code & UPDATE:
        # lnd cannot read most of these codes without an update.
        update = _update(wallet, target, hop, passing.onward.scid) if target and target.terms and hop else b""
        data += len(update).to_bytes(2) + update
    return Failure(seal_failure(passing.onward.shared_secret, code, data))


def _update(wallet: WalletParts, target: Channel, hop: Hint, scid: int) -> bytes:
    key, now_s = wallet.context.key, wallet.context.turn.now.wall_ms // 1_000
    assert key is not None
    head = bytes(64), chain_hash(wallet.group.network), scid, now_s
    flags = _PRIVATE_UPDATE, int(key.node_id > target.proposal.peer)
    terms = hop.delta, least_msat(target), hop.base_msat, hop.ppm, 1_000 * target.proposal.sats
    return signed_update(key.sign, wire.ChannelUpdate(*head, *flags, *terms))
