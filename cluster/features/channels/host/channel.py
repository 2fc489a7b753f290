"""Decides the next thing to do for one channel, from what is stored and what the connection has said.

Nothing else is remembered, so a restart, a reconnection and a lost message are one case.
"""

from __future__ import annotations

from functools import partial

from cluster.features.channels.host.closing import close_status, closing, exits, rival_closes
from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.opening import opening
from cluster.features.channels.host.opening.negotiation import interrupted
from cluster.features.channels.host.opening.offers import tell_book_lost
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.recovery.rollback import RollbackWatch
from cluster.features.channels.host.troubles import Trouble, Violation, shown
from cluster.features.channels.host.updating import sending, updates
from cluster.features.channels.host.updating.htlc_facts import htlc_facts
from cluster.features.channels.protocol.members.orders import AskAbandon, Judged
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.log.state import Channel, Stage
from lightning.log.steps import Drop, Fact, FactKind, Seen
from lightning.values import Refusal
from lightning.wire import messages as wire
from lightning.wire.fields import Message

_FACTS = {
    Stage.FUNDING: (FactKind.CLOSED, FactKind.FUNDED, FactKind.ABANDONED),
    Stage.FUNDED: (FactKind.CLOSED,),
    Stage.ABANDONED: (FactKind.CLOSED, FactKind.RESOLVED),
    Stage.CLOSED: (FactKind.RESOLVED,),
}
"""The facts that can move a channel on from each stage."""


class ChannelWorkers:
    """The work on one channel. The exit and the publishing never wait for the log or the peer."""

    def __init__(self, hosted: Hosted, first: Action | None = None) -> None:
        self.hosted = hosted
        self._first = first
        self.main = Worker(self._choose)
        self.exit = Worker(partial(exits.exit_due, hosted))
        self.publish = Worker(partial(exits.publish_due, hosted))
        self.rollback = RollbackWatch(hosted)
        rivals = Worker(partial(closing.rivals_due, hosted))
        self.all = self.main, self.exit, self.publish, rivals, self.rollback.worker

    def keep_note(self) -> None:
        """Store what has changed by itself: the members' view, the expiry of requests, and the channel's end."""
        hosted = self.hosted
        note, channel, wallet = hosted.note, hosted.logged, hosted.wallet
        if channel is None:
            if hosted.id in wallet.records.notes and not note.opening and not note.ended:
                view = note.view
                was_funded = view is not None and view.ending is not None and not view.is_wrong_coin
                ended = ChannelPhase.CLOSED if was_funded else ChannelPhase.FAILED
                hosted.amend(
                    ended=ended,
                    exit_nonces=(),
                    closing=None,
                    forcing=None,
                    rivals=(),
                    mutual_tx=b"",
                    exit_tx=b"",
                )
                if not (was_funded or note.we_fund):
                    tell_book_lost(wallet, note)
            return
        funding = None if channel.terms is None else (channel.terms.txid, channel.terms.vout)
        hosted.amend(view=wallet.members.view(hosted.id) or note.view, funding=funding, ended=None)
        close_status.note_signed(hosted)
        for request in note.closes:
            if wallet.context.turn.now.wall_ms > request.until_ms:
                expired = Refusal(
                    Trouble.EXPIRED,
                    "the request to close expired unanswered",
                    "run `assent channel close` again",
                )
                rival_closes.drop(hosted, request, expired)

    def _choose(self) -> Action | None:
        hosted = self.hosted
        if self._first is not None:
            first, self._first = self._first, None
            return first
        channel, log = hosted.logged, hosted.wallet.log
        if hosted.note.opening is not None:
            return self._resume_opening()
        if channel is None or not log.is_working:
            return None
        if not channel.ours:
            return partial(_drop, hosted)
        if (action := updates.lingering_due(hosted) or _fact_due(hosted, channel)) is not None:
            return action
        if not hosted.needs_peer or hosted.is_exiting or hosted.is_outdated or not channel.theirs:
            return None
        talk = hosted.talk
        if (action := closing.approval_due(hosted)) or talk is None:
            return action
        if talk.trouble is not None:
            return closing.retry_due(hosted, talk) or updates.reconnect_due(hosted, talk)
        action = sending.owed(hosted, talk) or closing.early_shutdown_due(hosted, talk)
        action = action or updates.revocation_due(hosted, talk) or _reading_due(hosted, talk)
        action = action or closing.close_due(hosted, talk)
        return updates.reconnect_due(hosted, talk) if action is None else partial(_talking, talk, action)

    def _resume_opening(self) -> Action | None:
        hosted = self.hosted
        if not hosted.wallet.log.is_current and hosted.wallet.records.pending is not None:
            return None  # the entry from before the start may be this channel's
        if (channel := hosted.logged) is not None and channel.ours:
            return partial(hosted.amend, opening=None)
        return partial(opening.open_channel, hosted)


def _talking(talk: Talk, action: Action) -> Job[None]:
    """Run an action of a talk. After a violation the peer is warned, and nothing more is said until it reconnects."""
    try:
        yield from action() or ()
    except Violation as violation:
        talk.refuse(violation)


def _reading_due(hosted: Hosted, talk: Talk) -> Action | None:
    if not talk.inbox or (isinstance(talk.inbox[0], wire.CommitmentSigned) and hosted.awaited):
        return None
    return None if updates.is_paced(hosted, talk) else partial(_read, hosted, talk, talk.inbox[0])


def _read(hosted: Hosted, talk: Talk, message: Message) -> Job[None]:
    """Handle the peer's next message. It stays in the inbox if members fail, so that it is tried again."""
    match message:
        case wire.ChannelReestablish():
            updates.take_reestablish(hosted, talk, message)
        case wire.ChannelReady():
            updates.take_ready(hosted, talk, message)
        case wire.Shutdown():
            closing.take_shutdown(hosted, talk, message)
        case _ if not talk.is_live:
            raise Violation(f"the peer sent {type(message).__name__} before the channel was ready")
        case wire.UpdateAddHtlc():
            updates.take_update(talk, message)
            closing.note_added(hosted, talk)
        case wire.UpdateFee():
            updates.take_update(talk, message)
        case wire.UpdateFulfillHtlc() | wire.UpdateFailHtlc() | wire.UpdateFailMalformedHtlc():
            updates.take_removal(hosted, talk, message)
        case wire.CommitmentSigned():
            yield from updates.take_commitment(hosted, talk, message)
        case wire.RevokeAndAck():
            updates.take_revocation(hosted, talk, message)
        case wire.ClosingComplete():
            yield from closing.take_offer(hosted, talk, message)
        case wire.ClosingSig():
            closing.take_signature(hosted, talk, message)
        case _:
            raise Violation(f"the peer sent {type(message).__name__}, which fits nothing that we sent")
    if talk.inbox:  # the peer's `error` empties it
        talk.inbox.popleft()


def _drop(hosted: Hosted) -> Job[None]:
    """Remove a channel whose opening has failed. Nobody signs a funding before our commitment 0."""
    hosted.amend(trouble=hosted.note.trouble or shown(interrupted("the host restarted")))
    return hosted.wallet.log.commit(Drop(hosted.id))


def _fact_due(hosted: Hosted, channel: Channel) -> Action | None:
    wallet = hosted.wallet
    for kind in _FACTS.get(channel.stage, ()):
        fact = Fact(hosted.id, kind)
        # Once the channel is resolved, its open HTLCs count as sent, and their preimages find no payment.
        if kind is FactKind.RESOLVED and (
            wallet.preimages.unlogged or htlc_facts(wallet, wallet.records.state)
        ):
            continue
        if len(verdicts := wallet.members.verdicts(fact)) >= wallet.group.w:
            return partial(_see, hosted, Seen(fact, verdicts))
    return partial(_abandon, hosted) if hosted.note.is_cancelled and channel.stage is Stage.FUNDING else None


def _see(hosted: Hosted, seen: Seen) -> Job[None]:
    if seen.fact.kind is FactKind.FUNDED:
        hosted.amend(is_cancelled=False, trouble=None)
    return hosted.wallet.log.commit(seen)


def _abandon(hosted: Hosted) -> Job[None]:
    """Get w members' promises that they never sign our funding transaction."""
    wallet, fact = hosted.wallet, Fact(hosted.id, FactKind.ABANDONED)
    w = wallet.group.w
    answers = yield from wallet.rounds.ask(
        AskAbandon(hosted.id),
        Judged,
        need=w,
        is_valid=lambda member, judged: wallet.members.is_verdict(member, fact, judged.verdict),
    )
    if len(answers.good) >= w:
        verdicts = tuple(judged.verdict for _, judged in sorted(answers.good.items()))
        yield from wallet.log.commit(Seen(fact, verdicts))
        if (talk := hosted.talk) is not None:
            talk.send(wire.Error(talk.channel_id, b"the channel will not be funded"))
    elif wallet.rounds.is_refused(answers, w):
        hosted.amend(is_cancelled=False, trouble=shown(wallet.rounds.failure(answers, w)))
    else:
        raise wallet.rounds.failure(answers, w)
