"""Takes each forward through the log: `forward`, the members' verdicts, our HTLC, and the failure if there is one.

The next step follows from the certified state and the stored onion, so a restart loses only verdicts and timers.

No list of past onions is kept. A peer that replays one offers its amount again, and may learn which route it takes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from cluster.features.channels.host.forwarding.forward_batches import Batches
from cluster.features.channels.host.forwarding.forward_screening import Declined, NotYet, failure_of, screen
from cluster.features.channels.host.forwarding.probes import burst_of
from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.host.log.rounds import RESEND_MS, Answers
from cluster.features.channels.host.receiving.hints import Hints
from cluster.features.channels.host.receiving.receiving import LOST_ONION, Failure, Passing, Receiver
from cluster.features.channels.host.troubles import Trouble, shown
from cluster.features.channels.host.updating.htlcs import Outgoing, Usable
from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.features.channels.protocol.members.orders import Judged, Refused
from cluster.protocol.machine.step import Notice
from lightning.log import forward_queries
from lightning.log.forwarding import open_in
from lightning.log.state import MAX_FORWARDS, Channel, Forward, ForwardStage, State
from lightning.log.steps import StartForward, Unforward, Verdict
from lightning.log.tags import Tag
from lightning.log.updates import irrevocable_incoming, live_ids
from lightning.onion.codes import Code
from lightning.onion.failures import passed_back, seal_failure
from lightning.terms import Htlc
from lightning.values import Refusal
from policy.judging.lightning.channel_tags import NO_ROUTING

ENTER_MS, ADD_MS = 10_000, 30_000
"""How long an HTLC may wait for its step `forward`, and a forward for our HTLC."""

TELL_EVERY_MS = 60_000
"""How often the owner is told of refusals with one tag."""

_MAX_TAGS = 32
_PASSING_TAGS = Trouble.ENTRY_FULL, Tag.HTLC_COUNT
_NO_ONION = Refusal(Trouble.INTERRUPTED, "this host lacks the onion")
_NOT_ADDED = NotYet(Trouble.EXPIRED, f"its HTLC could not be added within {ADD_MS // 1_000} s")

REGAIN_MS = 7 * 86_400_000
"""The time in which one channel's failed forwards may use a burst of another channel's book."""

_LOCKS = 2
"""The peer's commitments for one failed HTLC of ours."""


@dataclass(slots=True)
class _Waiting:
    passing: Passing | None
    until_ms: int
    ask_at_ms: int | None = 0
    verdicts: tuple[Verdict, ...] = ()
    refusal: Refusal = _NOT_ADDED


class Forwarder:
    """One wallet's forwards. `refusals` counts those refused since the start by tag, and `last_refusal` has a time."""

    def __init__(self, wallet: WalletParts, hints: Hints, receiver: Receiver) -> None:
        self._wallet, self._hints, self._receiver = wallet, hints, receiver
        self._failed, self.batches = FailedForwards(wallet), Batches(wallet, hints)
        self._waiting: dict[bytes, _Waiting] = {}
        self._rounds: list[Job[object]] = []
        self._pinged: list[Hosted] = []
        self._told_ms: dict[str, int] = {}
        self.refusals = Counter[str]()
        self.last_refusal: tuple[int, Refused] | None = None

    @property
    def is_busy(self) -> bool:
        """True while members are asked."""
        return bool(self._rounds)

    def would_add(self) -> bool:
        """Return True if a forward may be waiting for a peer's last revocation to enter the log."""
        return any(it.verdicts for it in self._waiting.values())

    def run(self, now_ms: int) -> None:
        """Ask for verdicts on the certified forwards, and read the replies."""
        asked = []
        for held in self._wallet.records.state.forwards:
            waiting = self._waiting.get(held.forward.id)
            if waiting and waiting.ask_at_ms is not None and waiting.ask_at_ms <= now_ms:
                waiting.ask_at_ms = None
                asked.append((held.forward, waiting))
        if asked:
            self._rounds.append(self._ask(asked))
        self._rounds = [job for job in self._rounds if next(job, True) is None]
        if not all(hosted.ping_if_quiet() for hosted in self._pinged):
            self._pinged = []
            self._wallet.log.wake()

    def _ask(self, asked: Sequence[tuple[Forward, _Waiting]]) -> Job[object]:
        wallet, w = self._wallet, self._wallet.group.w

        def conclude(index: int, answers: Answers[Judged]) -> None:
            waiting = asked[index][1]
            if len(answers.good) >= w:
                waiting.verdicts = tuple(it.verdict for _, it in sorted(answers.good.items()))[:w]
                waiting.refusal = _NOT_ADDED
            else:
                waiting.refusal = wallet.rounds.failure(answers, w)
                if wallet.rounds.is_refused(answers, w):
                    waiting.until_ms = 0
                else:
                    waiting.ask_at_ms = wallet.context.now_ms + RESEND_MS
            wallet.log.wake()

        return wallet.rounds.ask_each(
            [AskForward(forward.id) for forward, _ in asked],
            Judged,
            need=w,
            is_valid=lambda index, member, it: wallet.members.is_verdict(member, asked[index][0], it.verdict),
            on_end=conclude,
        )

    # The next entry.

    def advance(self, entry: NextEntry, usable: Usable) -> list[Outgoing]:
        """Return the HTLCs of the approved forwards, and `unforward` those that can get none."""
        state, now_ms, outgoing = entry.state, self._wallet.context.now_ms, []
        forwards = [held.forward for held in state.forwards if held.stage is ForwardStage.WAITING]
        self._waiting = {
            it.id: self._waiting.get(it.id) or _Waiting(self._reread(state, it), now_ms + ADD_MS)
            for it in forwards
        }
        for forward, waiting in zip(forwards, self._waiting.values(), strict=True):
            if waiting.passing is None or now_ms >= waiting.until_ms:
                self._unforward(entry, forward, waiting.refusal if waiting.passing else _NO_ONION)
            elif waiting.verdicts:
                try:
                    screen(self._wallet, entry.state, forward)
                    forward_queries.check_may_add(entry.state, forward)
                except Refusal as refusal:
                    waiting.refusal = refusal
                    if not _may_pass(refusal):
                        self._unforward(entry, forward, refusal)
                    continue
                if any(channel.id == forward.channel for channel in usable()):
                    htlc = forward.msat, forward.payment_hash, forward.expiry, waiting.passing.onward.onion
                    outgoing.append(Outgoing(forward.channel, forward.id, *htlc, waiting.verdicts))
        return outgoing

    def _unforward(self, entry: NextEntry, forward: Forward, refusal: Refusal) -> None:
        with suppress(Refusal):  # the entry is full
            entry.add(Unforward(forward.id))
            self._refuse(forward.incoming.channel, self._waiting[forward.id].passing, refusal)

    def start(self, entry: NextEntry) -> None:
        """Enter, hold or fail each HTLC that the receiver has found to be for another node."""
        now_ms, self._pinged = self._wallet.context.now_ms, []
        held_back = self.batches.held_back(entry.state, queue := self._receiver.passing())
        for passing in queue:
            must_wait = passing.key in held_back or len(entry.state.forwards) >= MAX_FORWARDS
            until_ms = passing.since_ms + ENTER_MS + self.batches.extra_ms(passing)
            if must_wait and passing.since_ms < now_ms < until_ms:
                continue  # it was screened when it came
            try:
                forward = self._screened(entry, passing)
                if passing.key not in held_back:
                    entry.add(StartForward(forward))
                    self._waiting[forward.id] = _Waiting(passing, now_ms + ADD_MS)
            except Refusal as refusal:
                if not _may_pass(refusal) or now_ms >= until_ms:
                    self._refuse(passing.key[0], passing, refusal)

    def _screened(self, entry: NextEntry, passing: Passing) -> Forward:
        (source, _), htlc, onward, _ = passing
        if onward.is_blinded:
            reason = "it is part of a blinded path; the payee must use a route hint"
            raise Declined(NO_ROUTING, reason, Code.INVALID_ONION_BLINDING, htlc.onion_hash)
        if (target := self._hints.channel_named(onward.scid)) is None or target == source:
            reason = f"no other channel has the short id {onward.scid}; give the payee a new route hint"
            raise Declined(Trouble.UNKNOWN, reason, Code.UNKNOWN_NEXT_PEER)
        forward = forward_queries.forward_of(entry.state, source, htlc, target, onward.msat, onward.expiry)
        screen(self._wallet, entry.state, forward)
        if not entry.may_accept:
            raise Refusal(NO_ROUTING, "the wallet's members are being changed")
        self._failed.check_allowance(forward)
        forward_queries.check_may_forward(entry.state, forward)
        # An HTLC for a peer that has gone could end only on chain.
        if (hosted := self._wallet.channels[target]).ping_if_quiet():
            self._pinged.append(hosted)
            raise NotYet(Trouble.PEER_UNREACHABLE, "the peer of the outgoing channel does not answer")
        return forward

    # Failures.

    def failed(self, channel_id: bytes, htlc: Htlc, reason: bytes, code: int) -> bool:
        """Store the peer's reason or code for the payer. Return False if the HTLC is not a forward's."""
        state = self._wallet.records.state
        held = open_in(state, channel_id).get(htlc.id)
        passing = None if held is None else self._reread(state, held.forward)
        if (
            held
            and passing
            and (back := passed_back(passing.onward.shared_secret, reason, code, htlc.onion_hash))
        ):
            self._failed.keep_reason(held.forward, back)
        return held is not None

    def failures(self, channel: Channel) -> dict[int, Failure]:
        """Return, by id, how to fail the incoming HTLCs whose forwards are gone."""
        return {
            htlc.id: self._failed.failure(channel.id, htlc.id) or self._unexplained(channel.id, htlc)
            for htlc in (irrevocable_incoming(channel) if channel.to_fail else ())
            if htlc.id in channel.to_fail
        }

    def certified(self, before: State) -> None:
        """Learn that the stored state has replaced `before`."""
        self._failed.follow(before)
        for held in self._wallet.records.state.forwards:
            if held.stage is not ForwardStage.WAITING:
                self._waiting.pop(held.forward.id, None)

    def _unexplained(self, channel_id: bytes, htlc: Htlc) -> Failure:
        """Return the failure of a forward that has ended on chain, or without a reason that the payer could read."""
        if (passing := self._receiver.reread(channel_id, htlc)) is None:
            return LOST_ONION
        target = self._wallet.channels.get(self._hints.channel_named(passing.onward.scid) or b"")
        if target is None or target.is_ending:
            return Failure(seal_failure(passing.onward.shared_secret, Code.PERMANENT_CHANNEL_FAILURE))
        return self._failure(passing, None)

    def _failure(self, passing: Passing, refusal: Refusal | None) -> Failure:
        wallet, key = self._wallet, self._hints.channel_named(passing.onward.scid) or b""
        return failure_of(
            wallet, passing, refusal, wallet.records.state.channel(key), self._hints.own_hop(key)
        )

    def _reread(self, state: State, forward: Forward) -> Passing | None:
        source = state.channel(forward.incoming.channel)
        htlcs = [it for it in irrevocable_incoming(source) if it.id == forward.incoming.id] if source else []
        return self._receiver.reread(forward.incoming.channel, htlcs[0]) if htlcs else None

    def _refuse(self, source: bytes, passing: Passing | None, refusal: Refusal) -> None:
        if passing is not None:
            self._receiver.fail(passing, self._failure(passing, refusal))
        context, wallet_id = self._wallet.context, self._wallet.group.wallet_id
        no = shown(
            Refusal(refusal.tag, f"refused a forward from channel {source.hex()[:12]}: {refusal.reason}")
        )
        self.last_refusal = context.turn.now.wall_ms, no
        if no.tag not in self.refusals and len(self.refusals) >= _MAX_TAGS:  # a member can make tags up
            return
        self.refusals[no.tag] += 1
        if context.now_ms - self._told_ms.get(no.tag, -TELL_EVERY_MS) >= TELL_EVERY_MS:
            self._told_ms[no.tag], name = context.now_ms, context.desk.wallet(wallet_id).charter.name
            context.turn.notify(
                Notice(wallet_id, name, f"{no.reason} [{no.tag}]", Trouble.NOT_FORWARDED.value)
            )


def _may_pass(refusal: Refusal) -> bool:
    return isinstance(refusal, NotYet) or refusal.tag in _PASSING_TAGS


# What the host stores about forwards that fail beyond us: the reason for the payer, and the locks that they cost.


class FailedForwards:
    """Each pair of channels has its own allowance, so that one peer's failures stop no other's forwards."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet = wallet
        self._reasons = wallet.shelves.add("forward-reasons", bytes)
        self._full_at_ms = wallet.shelves.add("forward-bursts", int)
        """By pair of channels, the wall time at which its allowance is whole again."""

    def keep_reason(self, forward: Forward, reason: bytes) -> None:
        """Store the first reason for the incoming HTLC. The peer does not repeat it once we have revoked."""
        if (key := forward.incoming.channel + forward.incoming.id.to_bytes(8)) not in self._reasons.open:
            self._reasons.put(reason, key, is_open=True)

    def failure(self, channel_id: bytes, htlc_id: int) -> Failure | None:
        """Return the stored failure of an incoming HTLC."""
        reason = self._reasons.open.get(channel_id + htlc_id.to_bytes(8))
        return None if reason is None else Failure(reason)

    def check_allowance(self, forward: Forward) -> None:
        """Raise Refusal if too many forwards have failed between these two channels."""
        if (wait_ms := self._used_ms(forward) + self._cost_ms(forward) - REGAIN_MS) > 0:
            reason = (
                "too many forwards from this channel have failed, and each uses the outgoing channel's book"
            )
            raise Refusal(Trouble.TOO_MANY, f"{reason}", f"the next may go in {-(-wait_ms // 60_000):,} min")

    def follow(self, before: State) -> None:
        """Count the forwards of `before` that have failed, and drop what the certified state does not need."""
        state, wall_ms = self._wallet.records.state, self._wallet.context.turn.now.wall_ms
        for forward in (held.forward for held in before.forwards if held.parts and not held.preimage):
            if state.forwarding(forward.id) is None:
                full_at_ms = wall_ms + self._used_ms(forward) + self._cost_ms(forward)
                self._full_at_ms.put(full_at_ms, b"".join(forward.channels), is_open=True)
        if whole := [key for key, at_ms in self._full_at_ms.open.items() if at_ms <= wall_ms]:
            self._full_at_ms.drop(*whole)
        if done := [key for key in self._reasons.open if not _is_live(state, key)]:
            self._reasons.drop(*done)

    def _used_ms(self, forward: Forward) -> int:
        full_at_ms = self._full_at_ms.open.get(b"".join(forward.channels), 0)
        return max(0, full_at_ms - self._wallet.context.turn.now.wall_ms)

    def _cost_ms(self, forward: Forward) -> int:
        target = self._wallet.records.state.channel(forward.channel)
        return 0 if target is None else _LOCKS * REGAIN_MS // burst_of(target)


def _is_live(state: State, key: bytes) -> bool:
    channel = state.channel(key[:32])
    return channel is not None and int.from_bytes(key[32:]) in live_ids(channel, is_ours=False)
