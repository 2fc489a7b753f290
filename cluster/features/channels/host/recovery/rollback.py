"""Handles a peer that says it has a later state than ours, as after all machines were restored from one copy.

A true secret of ours proves it (BOLT 2). The members then get the proof, and the peer is asked to close.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from msgspec.structs import replace

from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.records import PeerAhead
from cluster.features.channels.protocol.clients.requests import PEER_AHEAD
from cluster.features.channels.protocol.members.orders import ShowRevocation
from lightning.book import Purpose
from lightning.log.sessions import terms_of
from lightning.log.state import Channel
from lightning.revocation import STATE_OLD, RevocationProof, check_proof
from lightning.values import Refusal
from lightning.wire import messages as wire

ERROR_AFTER_MS = 5_000
"""The pause before `error`. lnd closes on `channel_reestablish` alone, and must have read that first."""

ASK_AGAIN_MS = 600_000
PLEASE_CLOSE = b"this node has lost its state; please close the channel"

SHOW_EVERY_MS = 5_000
"""Members get the proof again and again, since one may wake, join or be restored at any time."""

PROVEN = (
    "the peer has proved that our state of the channel is revoked, and publishing it would lose the whole balance",
    "do not use --force, and keep the host and all members running until they find a later state or the peer closes",
)
_CLAIMED = (
    "the peer claims a later state of the channel than ours, and if that is true, a forced close loses the whole "
    "balance"
)


def stateless_reestablish(talk: Talk, funding_txid: bytes, key: bytes) -> wire.ChannelReestablish:
    """Return the message with commitment number 0, which makes a peer publish its commitment (BOLT 2)."""
    # lnd reads it only with a point and a nonce, for which any public key serves.
    return wire.ChannelReestablish(talk.channel_id, 0, 0, bytes(32), key, ((funding_txid, key * 2),))


def claim_warning(hosted: Hosted) -> Refusal | None:
    """Return the warning against a forced close, if the peer has claimed to be ahead of our newest commitment."""
    ahead = hosted.ahead
    if ahead is None or ahead.of_number != hosted.channel.ours[-1].number or hosted.is_talking:
        return None
    upload = "" if hosted.has_book else ", or upload the channel's book so that the host can check the claim"
    advice = "do not use --force if any machine was restored from a copy, but ask the peer's owner to close"
    return Refusal(PEER_AHEAD, _CLAIMED, advice + upload)


def check_current(hosted: Hosted) -> None:
    """Raise Refusal if the peer has proved that our newest commitment is revoked."""
    if hosted.is_outdated:
        raise Refusal(STATE_OLD, *PROVEN)


class RollbackWatch:
    """Judges what one channel's peer says of its state. It works also while the channel is halted or exits."""

    def __init__(self, hosted: Hosted) -> None:
        self._hosted = hosted
        self.worker = Worker(self._choose)
        self._judged: wire.ChannelReestablish | None = None
        self._show_at_ms: dict[int, int] = {}
        self._asked: tuple[Talk, int] | None = None
        """Where and when the peer was last asked to close."""

    def follow(self) -> None:
        """Store a new claim or proof, and show members the proof. Call it before the channel's workers run."""
        hosted, channel = self._hosted, self._hosted.logged
        if channel is None:
            if hosted.ahead is not None:
                hosted.wallet.peers_ahead.drop(hosted.id)
            return
        hosted.is_new |= not channel.ours
        if hosted.greeting and hosted.greeting is not self._judged and channel.ours and channel.theirs:
            self._judge(channel, hosted.greeting)
        if hosted.proof is not None and hosted.is_outdated:
            self._show(hosted.proof)

    def _judge(self, channel: Channel, greeting: wire.ChannelReestablish) -> None:
        hosted, number = self._hosted, channel.ours[-1].number
        if greeting.next_revocation <= number and greeting.next_commitment <= channel.theirs[-1].number + 1:
            self._judged = greeting
            return
        ahead = PeerAhead(number, hosted.proof)
        if hosted.has_book:
            self._judged = greeting
            with suppress(Refusal):
                lock = hosted.book().proven(Purpose.SECRET, greeting.next_revocation - 1)
                proof = RevocationProof(hosted.id, greeting.your_last_secret, lock)
                check_proof(hosted.wallet.group.key, channel, proof)
                if proof.number >= number and (ahead.proof is None or proof.number > ahead.proof.number):
                    ahead, self._show_at_ms = replace(ahead, proof=proof), {}
        if ahead != hosted.ahead:
            hosted.wallet.peers_ahead.put(ahead, hosted.id, is_open=True)
        if hosted.note.exit_tx and hosted.is_revoked(hosted.note.exit_tx):
            hosted.amend(exit_tx=b"")

    def _show(self, proof: RevocationProof) -> None:
        wallet, context = self._hosted.wallet, self._hosted.wallet.context
        for member in wallet.members.reachable():
            if context.now_ms >= self._show_at_ms.get(member, 0):
                self._show_at_ms[member] = context.now_ms + SHOW_EVERY_MS
                wallet.rounds.tell((member,), ShowRevocation(proof))

    def _choose(self) -> Action | None:
        hosted = self._hosted
        if not hosted.is_outdated or not hosted.needs_peer or not hosted.wallet.log.is_working:
            return None
        if (talk := hosted.talk) is None:
            return None
        if self._asked is None or self._asked[0] is not talk:
            return partial(self._ask_to_close, talk)
        is_late = hosted.wallet.context.now_ms - self._asked[1] >= ASK_AGAIN_MS
        return talk.connection.hang_up if is_late else None

    def _ask_to_close(self, talk: Talk) -> Job[None]:
        """Ask the peer to publish its commitment, unless a member has a later state than the host had."""
        hosted, wallet = self._hosted, self._hosted.wallet
        logs = yield from wallet.log.gather()
        if len(logs) < wallet.group.w:
            raise wallet.members.too_few(wallet.group.w, logs)
        if hosted.is_outdated:
            talk.halt(Refusal(STATE_OLD, *PROVEN))
            if not talk.has_greeted:
                talk.send(stateless_reestablish(talk, terms_of(hosted.channel).txid, wallet.group.key))
                talk.has_greeted = True
        if (yield from wallet.context.wait(lambda: not hosted.is_outdated, ERROR_AFTER_MS)):
            talk.connection.hang_up()
        else:
            talk.send(wire.Error(talk.channel_id, PLEASE_CLOSE))
            self._asked = talk, wallet.context.now_ms
