"""Closes a channel by force, and hands signed closes to the members, who broadcast them.

An exit needs t members and the certified state, which any of them can supply. It needs no book, entry or peer.
"""

from __future__ import annotations

from functools import partial

from cluster.features.channels.host.closing import rival_closes
from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Action, Job
from cluster.features.channels.host.log.rounds import Answers
from cluster.features.channels.host.records import Closing
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.members.exits import complete_exit, latest_take
from cluster.features.channels.protocol.members.orders import AskExit, Done, ExitOpening, Publish
from lightning.log.state import Stage
from lightning.log.steps import Entry
from lightning.revocation import STATE_OLD
from lightning.values import Refusal

GREETING_WAIT_MS = 10_000
"""How long an exit waits for a peer that was not heard since the start. Members leave it to the host for longer."""


def exit_due(hosted: Hosted) -> Action | None:
    """Return the action that exits, if a client has asked for it or a member waits for it."""
    note, channel = hosted.note, hosted.logged
    if channel is None or not channel.ours or note.exit_tx or _is_spent(hosted) or hosted.is_outdated:
        return None
    height, reports = hosted.wallet.records.state.height, hosted.wallet.members.reports().values()
    # A member that is behind may see an HTLC as overdue that was settled while it slept. It is caught up first.
    is_awaited = any(hosted.id in report.exiting and report.height >= height for report in reports)
    asked = note.forced_closes
    if not (asked or is_awaited) or _awaits_peer(hosted):
        return None
    return partial(rival_closes.try_each, hosted, asked, _exit) if asked else partial(_exit, hosted, None)


def _awaits_peer(hosted: Hosted) -> bool:
    """Return True while the peer may yet prove our state old. A restored copy may have an HTLC that is long overdue."""
    wallet, is_heard = hosted.wallet, hosted.greeting is not None or hosted.is_new
    is_away = hosted.note.peer in wallet.peers.failures
    if is_heard or is_away or not wallet.log.leads:
        return False
    if hosted.exit_due_ms is None:
        hosted.exit_due_ms = wallet.context.now_ms
    return wallet.context.now_ms < hosted.exit_due_ms + GREETING_WAIT_MS


def publish_due(hosted: Hosted) -> Action | None:
    """Return the action that sends the newest signed close to the members who have not confirmed it."""
    tx = hosted.note.exit_tx or hosted.note.mutual_tx
    if not tx or hosted.logged is None or _is_spent(hosted):
        return None
    lacking = [member for member in hosted.wallet.members.reachable() if hosted.published.get(member) != tx]
    return partial(_publish, hosted, tx, lacking) if lacking else None


def _is_spent(hosted: Hosted) -> bool:
    view = hosted.note.view
    return hosted.channel.stage is Stage.CLOSED or (view is not None and view.closing_height > 0)


def _publish(hosted: Hosted, tx: bytes, members: list[int]) -> Job[None]:
    rounds = hosted.wallet.rounds
    answers = yield from rounds.ask(Publish(hosted.id, tx), Done, need=len(members), members=members)
    hosted.published.update(dict.fromkeys(answers.good, tx))
    if len(answers.good) < len(members):
        raise rounds.failure(answers, len(members))


def _exit(hosted: Hosted, forcing: Closing | None) -> Job[None]:
    wallet, t = hosted.wallet, hosted.wallet.group.t
    answers = yield from _ask(hosted, forcing, latest_take(hosted.id, [wallet.records.pending]))
    has_sleeper = any(refused.tag == STATE_OLD for refused in answers.refused.values())
    if not hosted.note.exit_tx and (has_sleeper or len(answers.good) >= (1 if forcing else t)):
        # Members who differ over the last entry open different locks, until all are shown the later one.
        logs = yield from wallet.log.gather()
        answers = yield from _ask(
            hosted, forcing, latest_take(hosted.id, wallet.log.held_entries(logs.values()))
        )
    if hosted.note.exit_tx:
        return
    if len(answers.good) >= t:
        raise Refusal(
            Trouble.MEMBER_FAULT, "a member's opening of the exit lock is wrong", "wake another member"
        )
    if forcing is None or not wallet.rounds.is_refused(answers, t):
        raise wallet.rounds.failure(answers, t)
    rival_closes.drop(hosted, forcing, wallet.rounds.failure(answers, t))


def _ask(hosted: Hosted, forcing: Closing | None, entry: Entry | None) -> Job[Answers[ExitOpening]]:
    """Ask all members for openings, and store the signed commitment as soon as t of them complete one."""
    tried = set[int]()

    def is_enough(answers: Answers[ExitOpening]) -> bool:
        channel = None if len(answers.good) in tried else hosted.logged
        tx = complete_exit(hosted.wallet.group, channel, answers.good) if channel else None
        if tx is not None and not hosted.is_revoked(tx):
            hosted.amend(exit_tx=tx, forcing=None, closing=None, rivals=(), trouble=None)
        tried.add(len(answers.good))
        return bool(hosted.note.exit_tx)

    order = AskExit(hosted.id, forcing.request if forcing else None, entry)
    return hosted.wallet.rounds.ask(order, ExitOpening, need=hosted.wallet.group.t, is_enough=is_enough)
