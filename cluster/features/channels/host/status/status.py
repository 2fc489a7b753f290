"""Tells clients where each channel stands, and why it does not proceed."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from cluster.features.channels.host.channel import ChannelWorkers
from cluster.features.channels.host.closing.close_status import chain_trouble, peer_trouble, progress_of
from cluster.features.channels.host.closing.closing import closes_by_itself, is_retried
from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.opening.book_space import shown_books
from cluster.features.channels.host.opening.opening import overdue_funding, unreachable
from cluster.features.channels.host.opening.proposals import most_bits
from cluster.features.channels.host.receiving.means import Means
from cluster.features.channels.host.records import Note
from cluster.features.channels.host.recovery.rollback import PROVEN, claim_warning
from cluster.features.channels.host.troubles import (
    MUST_CLOSE_ADVICE,
    MUST_CLOSE_REASON,
    WITH_FORCE,
    Trouble,
    bounded,
    shown,
)
from cluster.features.channels.host.updating.htlc_facts import lacking_views
from cluster.features.channels.protocol.clients.requests import (
    EXIT_HELD,
    MAX_BOOKS,
    MAX_ENDED,
    HostedChannel,
    Status,
)
from cluster.features.channels.protocol.members.exits import HELD_ADVICE, HELD_REASON
from cluster.features.channels.protocol.members.orders import Refused
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.log.closing_duty import RENEW, Reason
from lightning.log.fee_rates import excess
from lightning.log.state import Stage
from lightning.log.tags import Tag
from lightning.revocation import STATE_OLD
from lightning.values import MAX_CHANNELS, Refusal
from lightning.views import Ending
from lightning.wire.messages import keys_of

_WRONG_COIN = Refusal(
    Tag.FUNDED,
    "the funding coin has another script or amount than agreed, or is a coinbase",
    "the channel cannot open",
)

_NO_COINS = Refusal(
    Trouble.NO_COINS,
    "the wallet's confirmed coins could not pay for claiming a larger payment in this channel on chain",
    "send the channel wallet another coin to be paid more",
)

_RECENT_MS = 60_000
"""How long the refusal of a request is shown in place of any other trouble, for the client that waits for it."""


def status_of(wallet: WalletParts, channels: Mapping[bytes, ChannelWorkers], means: Means) -> Status:
    """Return the certified state, and the host's own account of everything else."""
    members, records, context = wallet.members, wallet.records, wallet.context
    uncovered = means.uncovered()
    funded = {each.id for each in records.state.channels if each.stage is Stage.FUNDED}
    listed = [
        _ended(note, note.ended) if note.ended else live_channel(channels[note.channel], uncovered)
        for note in _shown_notes(wallet, channels)
    ]
    reports = members.reports().items()
    return Status(
        node_id=context.node_id,
        state=records.state,
        certificate=records.certificate,
        listens=context.listens,
        graph_loading=context.graph.loading,
        tip=members.tip(),
        feerate=members.feerate(),
        exit_rate=members.exit_rate(),
        missing_sats=members.missing_sats(len(funded | means.bound)) or 0,
        book_bits=most_bits(wallet),
        reserved_books=tuple(wallet.reserved_books.open.values())[:MAX_BOOKS],
        dealers=members.dealers(),
        low_on_disk=tuple(map(members.name, members.low_on_disk())),
        false_locks=wallet.false_locks.names(wallet.suspended),
        awake=tuple(members.awake()),
        troubles=tuple((member, bounded(report.trouble)) for member, report in reports if report.trouble),
        lost_records=tuple(member for member, report in reports if report.has_lost_records),
        full_disks=tuple(member for member, report in reports if report.is_disk_full),
        books=shown_books(wallet),
        channels=tuple(listed),
    )


def _shown_notes(wallet: WalletParts, live: Collection[bytes]) -> list[Note]:
    """Return as many notes as a status holds. The oldest channels that have ended give way."""
    notes = [note for note in wallet.records.notes.values() if note.ended or note.channel in live]
    most = MAX_CHANNELS + MAX_ENDED
    left_out = {note.channel for note in sorted(notes, key=lambda note: not note.ended)[:-most]}
    return [note for note in notes if note.channel not in left_out]


def phase_of(hosted: Hosted) -> ChannelPhase:
    """Return where a channel stands."""
    note, channel, view = hosted.note, hosted.logged, hosted.note.view
    if channel is None or not channel.ours:
        if note.ended or note.trouble:
            return note.ended or ChannelPhase.FAILED
        return ChannelPhase.NEEDS_FUNDING if hosted.accepted and not hosted.fund else ChannelPhase.NEGOTIATING
    if view is not None and view.ending is not None:
        if view.closing_height and not view.waiting_sats:
            return ChannelPhase.CLOSED
        if view.ending is not Ending.MUTUAL:
            return ChannelPhase.FORCE_CLOSING
        return ChannelPhase.CLOSED if view.closing_height else ChannelPhase.CLOSING
    if note.exit_tx:
        return ChannelPhase.FORCE_CLOSING
    if channel.stage is Stage.FUNDED:
        is_approved = note.closing is not None and note.closing.is_approved
        return ChannelPhase.CLOSING if note.is_shut_down or is_approved else ChannelPhase.OPEN
    return {Stage.CLOSED: ChannelPhase.CLOSED, Stage.ABANDONED: ChannelPhase.FAILED}.get(
        channel.stage, ChannelPhase.PENDING
    )


def _ended(note: Note, phase: ChannelPhase) -> HostedChannel:
    return HostedChannel(
        *(note.channel, note.peer),
        sats=note.sats,
        we_fund=note.we_fund,
        phase=phase,
        address=note.address,
        funding=note.funding,
        view=note.view,
        trouble=_failure(note) if phase is ChannelPhase.FAILED else None,
    )


def live_channel(workers: ChannelWorkers, uncovered: Collection[bytes]) -> HostedChannel:
    """Return the account of a channel that has not ended, without its facts."""
    hosted = workers.hosted
    note, phase = hosted.note, phase_of(hosted)
    terms = None if hosted.logged is None else hosted.logged.terms
    their_keys = terms.theirs.keys if terms else keys_of(hosted.accepted) if hosted.accepted else None
    return HostedChannel(
        *(note.channel, note.peer),
        sats=note.sats,
        we_fund=note.we_fund,
        phase=phase,
        address=note.address,
        is_connected=hosted.connection is not None,
        their_keys=their_keys,
        funding=None if terms is None else (terms.txid, terms.vout),
        view=note.view,
        trouble=_trouble(workers, phase, uncovered),
        close=progress_of(hosted),
    )


def _failure(note: Note) -> Refused:
    if note.trouble is not None:
        return note.trouble
    if note.is_cancelled:
        return shown(Refusal(Trouble.CANCELLED, "the channel was cancelled before it was funded"))
    if note.view is not None and note.view.is_wrong_coin:
        return shown(_WRONG_COIN)
    return shown(Refusal(Trouble.EXPIRED, "the funding transaction never confirmed"))


def _trouble(workers: ChannelWorkers, phase: ChannelPhase, uncovered: Collection[bytes]) -> Refused | None:
    hosted = workers.hosted
    if phase is ChannelPhase.FAILED:
        return _failure(hosted.note)
    if phase in {ChannelPhase.NEGOTIATING, ChannelPhase.NEEDS_FUNDING}:
        is_stalled = hosted.wallet.context.is_settled and not hosted.wallet.log.is_working
        return shown(hosted.wallet.log.obstacle()) if is_stalled and hosted.wallet.log.leads else None
    if phase is ChannelPhase.CLOSED:
        return None
    if hosted.note.view is not None and hosted.note.view.is_wrong_coin:
        return shown(_WRONG_COIN)
    if hosted.is_outdated and hosted.needs_peer:
        return shown(Refusal(STATE_OLD, *PROVEN))
    if hosted.is_exiting or phase is ChannelPhase.FORCE_CLOSING:
        is_unpublished = hosted.note.exit_tx and not hosted.published
        refusal = workers.publish.trouble if is_unpublished else None
        refusal = refusal or (
            chain_trouble(hosted) if phase is ChannelPhase.FORCE_CLOSING else workers.exit.trouble
        )
        return None if refusal is None else shown(refusal)
    at_ms, now_ms = hosted.troubled_at_ms, hosted.wallet.context.now_ms
    is_recent = hosted.note.trouble is not None and at_ms is not None and now_ms - at_ms < _RECENT_MS
    if is_recent:
        return hosted.note.trouble
    refusal = lasting_trouble(workers, phase, uncovered) if hosted.wallet.log.leads else _held_exit(hosted)
    return hosted.note.trouble if refusal is None else shown(refusal)


def lasting_trouble(
    workers: ChannelWorkers, phase: ChannelPhase, uncovered: Collection[bytes]
) -> Refusal | None:
    """Return what hinders a channel that has commitments, whatever became of the last request for it."""
    hosted = workers.hosted
    return (
        claim_warning(hosted)
        or _held_exit(hosted)
        or overdue_funding(hosted)
        or _obstacle(workers)
        or lacking_views(hosted.wallet, hosted.channel)
        or _advice(hosted, phase, uncovered)
    )


def _held_exit(hosted: Hosted) -> Refusal | None:
    is_held = hosted.id in hosted.wallet.members.held_exits()
    return Refusal(EXIT_HELD, f"{HELD_REASON}", f"{HELD_ADVICE}") if is_held else None


def _obstacle(workers: ChannelWorkers) -> Refusal | None:
    """Return what keeps the host from talking with the peer now."""
    hosted = workers.hosted
    wallet, talk = hosted.wallet, hosted.talk
    if not wallet.log.is_working:
        return wallet.log.obstacle() if wallet.context.is_settled else None
    if hosted.note.mutual_tx and hosted.note.closing is None:
        return chain_trouble(hosted) if hosted.published else workers.publish.trouble
    if talk is None or hosted.is_peer_silent:
        is_known = talk is not None or hosted.note.peer in wallet.peers.failures or not hosted.note.address
        return unreachable(hosted) if is_known else None
    if is_retried(hosted, talk) and hosted.close_errors <= 1:
        return None
    # One failure is usually mended by other signers within a second.
    failure = workers.main.trouble if workers.main.failures > 1 else None
    return talk.trouble or failure or _above_cap(hosted) or peer_trouble(hosted, talk) or talk.warning


def _above_cap(hosted: Hosted) -> Refusal | None:
    if (refusal := excess(hosted.channel)) is None:
        return None
    return Refusal(Trouble.FEE_CAP, f"{refusal.reason}, so the channel waits for a lower rate")


def _advice(hosted: Hosted, phase: ChannelPhase, uncovered: Collection[bytes]) -> Refusal | None:
    channel, reason = hosted.channel, hosted.reason_to_close
    if reason is not None:
        tag = Tag.BOOK_USED_UP if reason is Reason.BOOK_LOW else Trouble.MUST_CLOSE
        if closes_by_itself(hosted):
            return Refusal(tag, f"the channel closes by itself because {reason}", f"{RENEW}")
        return Refusal(tag, f"the channel must close because {reason}", f"close it, if need be {WITH_FORCE}")
    if channel.must_close:
        return Refusal(Trouble.MUST_CLOSE, MUST_CLOSE_REASON, MUST_CLOSE_ADVICE)
    if phase is ChannelPhase.CLOSING:
        return None
    if not hosted.has_book:
        return Refusal(
            Trouble.NO_BOOK, "the host has lost the channel's book, so it takes no updates", "close it"
        )
    if awaited := hosted.awaited:
        names = ", ".join(map(hosted.wallet.members.name, awaited))
        return Refusal(
            Trouble.MEMBERS_ASLEEP, "a restored member may not yet vouch here", f"start or unlock {names}"
        )
    return _NO_COINS if hosted.id in uncovered else None
