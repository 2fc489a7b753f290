"""Stores what is ours in each channel, so that the balance and the export need neither keys nor the host."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from msgspec.structs import replace

from assent._client.payment_state.channel_accounts import (
    ExitTerms,
    read_accounts,
    write_accounts,
    write_exit_terms,
)
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import unbooked_loops
from cluster.features.channels.protocol.accounts import ChannelDates, Settlement, as_it_stands, held_msat
from cluster.features.channels.protocol.clients.requests import HostedChannel, Status
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.channel_accounts import (
    AccountStage,
    ChannelAccountRecord,
    MovementRecord,
)
from cluster.protocol.records.client.payments import InvoicePaidRecord
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.forward_duties import undecided
from lightning.log.state import Channel, Stage, State
from lightning.views import Ending

__all__ = ["store_accounts"]

_ENDING = frozenset({ChannelPhase.CLOSING, ChannelPhase.FORCE_CLOSING, ChannelPhase.CLOSED})


def store_accounts(ledger: Ledger, status: Status, asked_ms: int | None = None) -> None:
    """Store the figures of a verified status. They include each receipt that was booked when it was asked for."""
    if status.refused is None and ledger.party is not None:
        known, now_ms = read_accounts(ledger), asked_ms or ledger.now_ms()
        status = replace(status, state=_with_booked(ledger, status.state, now_ms))
        accounts = _dated(_accounts(status, known), status, known, now_ms)
        write_accounts(ledger, accounts, known)
        write_exit_terms(ledger, _exit_terms(status))
        _note_loop_outs(ledger, status.state)
        _note_forwards(ledger, status, now_ms)


def _exit_terms(status: Status) -> ExitTerms:
    state = status.state
    heights = {
        it.channel: it.view.closing_height for it in status.channels if it.view and it.view.closing_height
    }
    heights |= {channel.id: 0 for channel in state.channels if channel.stage is Stage.CLOSED}
    outgoing = sum(len(payment.parts) for payment in state.payments) + len(undecided(state))
    return ExitTerms(status.exit_rate, outgoing, frozenset(channel.id for channel in state.channels), heights)


def _note_forwards(ledger: Ledger, status: Status, now_ms: int) -> None:
    """Store what the accounts include for the forwards in the host's list, and for those that are open."""
    if (said := status.forwards) is not None:
        msat = said.end.msat + sum(as_it_stands(held, said.missed).msat for held in status.state.forwards)
        with ledger.book.writing() as db:
            db.execute("REPLACE INTO forward_status VALUES (1, ?, ?, ?)", (said.host, msat, now_ms))
    elif ledger.book.rows("SELECT 1 FROM forward_status"):
        with ledger.book.writing() as db:
            db.execute("DELETE FROM forward_status")


def _note_loop_outs(ledger: Ledger, state: State) -> None:
    """Store which loop outs' payments the accounts no longer include."""
    for loop in unbooked_loops(ledger.book, has_left=False):
        unpaid = (held.payment.payment_hash for held in state.payments if not held.preimage)
        if (loop.claims or loop.ended_ms) and loop.offer.payment_hash not in unpaid:
            with ledger.book.writing() as db:
                db.execute("UPDATE loop_out SET has_left = 1 WHERE payment = ?", (loop.payment,))


def _with_booked(ledger: Ledger, state: State, until_ms: int) -> State:
    """Add the preimages of booked receipts, since the host sends one before the log has it."""
    accepted = list(state.accepted)
    for place, each in enumerate(accepted):
        booked = None if each.preimage else _receipt(ledger, each.invoice.payment_hash)
        if booked and booked.at_ms <= until_ms:
            accepted[place] = replace(each, preimage=booked.preimage)
    return replace(state, accepted=tuple(accepted))


def _receipt(ledger: Ledger, payment_hash: bytes) -> InvoicePaidRecord | MovementRecord | None:
    if (stored := ledger.index.invoices.with_hash(payment_hash)) is not None:
        return stored.paid
    listed = ledger.book.rows("SELECT body FROM movement WHERE id = ? AND msat > 0", payment_hash)
    return next((decode(body, MovementRecord) for (body,) in listed), None)


def _accounts(status: Status, known: Mapping[bytes, ChannelAccountRecord]) -> Iterator[ChannelAccountRecord]:
    state, used = status.state, set(status.state.used_ids)
    listed = {hosted.channel: hosted for hosted in status.channels if hosted.channel in used}
    settlements = {settlement.channel: settlement for settlement in status.settlements}
    for channel_id in dict.fromkeys((*known, *listed, *(channel.id for channel in state.channels))):
        account, hosted, settlement = (
            known.get(channel_id),
            listed.get(channel_id),
            settlements.get(channel_id),
        )
        if account is not None and account.stage is AccountStage.RESOLVED:
            continue  # no host can rewrite it later
        if (channel := state.channel(channel_id)) is not None:
            account = _certified(status, channel, account, hosted, settlement)
        elif channel_id in used:
            account = _resolved(account, hosted, settlement)
        elif account is not None and account.stage in {AccountStage.OPEN, AccountStage.CLOSING}:
            account = replace(account, stage=AccountStage.LOST)
        if account is not None:
            yield _with_view(account, hosted)


def _certified(
    status: Status,
    channel: Channel,
    known: ChannelAccountRecord | None,
    hosted: HostedChannel | None,
    settlement: Settlement | None,
) -> ChannelAccountRecord | None:
    proposal, terms = channel.proposal, channel.terms
    if terms is None or not channel.ours:
        return None
    state, missed = status.state, () if status.forwards is None else status.forwards.missed
    parts = [
        (held, part)
        for held in state.payments + state.forwards
        for part in held.parts
        if part.channel == channel.id
    ]
    claimed_msat = 0
    if channel.stage is Stage.CLOSED:
        claimed_msat = settlement.claimed_msat if settlement else known.claimed_msat if known else 0
    paid_msat = claimed_msat + sum(part.msat for held, part in parts if held.preimage)
    return replace(
        known or ChannelAccountRecord(0, channel.id, (terms.txid, terms.vout), terms.sats, terms.we_fund),
        stage=_stage(channel, hosted),
        closing_index=proposal.closing_index,
        push_msat=proposal.push_msat,
        owned_msat=max(0, held_msat(state, channel, missed) - paid_msat),
        claimed_msat=claimed_msat,
        in_flight_msat=sum(part.msat for held, part in parts if not held.preimage),
        has_forwards=any(channel.id in held.forward.channels for held in state.forwards),
    )


def _stage(channel: Channel, hosted: HostedChannel | None) -> AccountStage:
    phase, view = (None, None) if hosted is None else (hosted.phase, hosted.view)
    is_reorganised = hosted is not None and hosted.facts is not None and hosted.facts.reorganised is not None
    needs_block = channel.stage in {Stage.FUNDING, Stage.ABANDONED} or is_reorganised
    if needs_block and not (view and view.funding_height):
        return AccountStage.UNFUNDED
    # The host alone cannot write a channel off: the members certify its close, or the wallet sees the coins return.
    if phase is ChannelPhase.CLOSED and view and (channel.stage is Stage.CLOSED or view.returned_sats):
        return AccountStage.CLOSED
    if phase in _ENDING or channel.stage is Stage.CLOSED:
        return AccountStage.CLOSING
    return AccountStage.OPEN if channel.stage is Stage.FUNDED else AccountStage.OPENING


def _resolved(
    known: ChannelAccountRecord | None, hosted: HostedChannel | None, settlement: Settlement | None
) -> ChannelAccountRecord | None:
    """Return the account of a channel that has left the log, or None if it never had coins."""
    account, was_closed = known, hosted is not None and hosted.phase is ChannelPhase.CLOSED
    if account is None and hosted is not None and hosted.funding and was_closed:
        account = ChannelAccountRecord(0, hosted.channel, hosted.funding, hosted.sats, hosted.we_fund)
    if account is None:
        return None
    if account.stage in {AccountStage.UNFUNDED, AccountStage.OPENING} and not was_closed:
        return replace(account, stage=AccountStage.RESOLVED, push_msat=0, owned_msat=None)
    if account.stage is not AccountStage.CLOSED or account.in_flight_msat or account.has_forwards:
        account = replace(account, owned_msat=None, in_flight_msat=0, has_forwards=False)
        if settlement is not None and max(settlement.held_msat, settlement.push_msat) <= 1000 * account.sats:
            owned_msat = max(0, settlement.held_msat - settlement.claimed_msat)
            push_msat = settlement.push_msat if known is None else known.push_msat
            account = replace(account, owned_msat=owned_msat, push_msat=push_msat)
    return replace(account, stage=AccountStage.RESOLVED)


def _with_view(account: ChannelAccountRecord, hosted: HostedChannel | None) -> ChannelAccountRecord:
    if hosted is None or (view := hosted.view) is None:
        return account
    return replace(
        account,
        closing_txid=view.closing_txid or b"",
        returned_sats=view.returned_sats,
        is_punished=view.ending is Ending.REVOKED,
    )


def _dated(
    accounts: Iterable[ChannelAccountRecord],
    status: Status,
    known: Mapping[bytes, ChannelAccountRecord],
    now_ms: int,
) -> list[ChannelAccountRecord]:
    """Date a new funding or close by the host's account, within the time since the client last had the figures."""
    since_ms = max((account.at_ms for account in known.values()), default=0)
    hosts_dates, dated = {dates.channel: dates for dates in status.dates}, []

    def bounded(at_ms: int) -> int:
        return min(now_ms, max(since_ms, at_ms or now_ms))

    for account in accounts:
        dates = hosts_dates.get(account.channel) or ChannelDates(account.channel, 0)
        is_funded = account.stage is not AccountStage.UNFUNDED
        is_closed = account.stage in {AccountStage.CLOSED, AccountStage.RESOLVED}
        funded_ms = account.funded_ms or (bounded(dates.funded_ms) if is_funded else 0)
        closed_ms = account.closed_ms or (bounded(dates.closed_ms) if is_closed else 0)
        dated.append(replace(account, at_ms=now_ms, tip=status.tip, funded_ms=funded_ms, closed_ms=closed_ms))
    return dated
