"""The rows of the books that open and close channels, and all other changes of their balance but payments."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec.structs import replace

from assent._client.books.channels import Position, Positions, claim_transfers
from assent._client.books.rows import Row, RowKind, RowStatus
from assent._client.books.unexplained import Amount, Differences, differences, newer_receipts_msat
from assent._client.payment_state.channel_history import moved_amounts
from assent._client.payment_state.forwards import all_forwards, pending_forwards
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import Status
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.channel_accounts import AccountStage, ChannelSumRecord, ForwardRecord
from cluster.protocol.records.client.payments import AttemptRecord, PaymentKind, PaymentRecord
from policy.profile.wording import msats

__all__ = ["TITLES", "ChannelRows", "Transfer", "forward_row", "pending_forward_rows"]

TITLES: dict[str, str] = {
    RowKind.CHANNEL_OPEN: "moved into a channel",
    RowKind.CHANNEL_CLOSE: "moved back from a channel",
    RowKind.CHANNEL_FEE: "cost of closing a channel",
    RowKind.CHANNEL_GAIN: "gained in closing a channel",
    RowKind.LOOP_OUT: "moved out of a channel by a loop out",
    RowKind.LOOP_OUT_FEE: "cost of a loop out",
    RowKind.FORWARD_FEE: "earned by forwarding",
    RowKind.FORWARD_LOSS: "lost in forwarding",
    RowKind.FORWARD_PENDING: "forwards that are not booked yet",
    RowKind.PUSH: "given at a channel's opening",
    RowKind.UNEXPLAINED: "payments or closes of which this client has no record",
}

_SPENDS = """
SELECT a.txid, p.body, a.body FROM payment_attempt a CROSS JOIN tx USING (txid)
    CROSS JOIN payment_record p ON p.id = a.payment WHERE a.txid NOT IN uncounted
"""

_FUNDING_REFERENCE_BYTES = 41
"""The `reference` of a funding is the peer's key and the amount."""


class Transfer(NamedTuple):
    """What a transaction of the wallet does for a channel. `sats` come to the coins, and `channel` is "" if unknown."""

    kind: RowKind
    channel: str
    sats: int
    fee_sats: int | None = None
    payment: bytes = b""


class ChannelRows:
    """The channels' part of a channel wallet's books. `transfers` is by txid."""

    def __init__(self, ledger: Ledger) -> None:
        self._positions, self._book = Positions(ledger), ledger.book
        self._ledger = ledger
        self._as_of_ms = max((it.account.at_ms for it in self._positions.channels), default=0)
        self.transfers = dict(self._fundings(ledger))
        for txid, (tx, position) in self._positions.closing.items():
            channel = "" if position is None else position.account.channel.hex()
            if tx.change_sats > 0:
                self.transfers[txid] = Transfer(RowKind.CHANNEL_CLOSE, channel, tx.change_sats)
            elif position is not None:
                self.transfers[txid] = Transfer(RowKind.CHANNEL_FEE, channel, 0, -tx.change_sats)
        for loop, claim, sats in claim_transfers(ledger):
            channel, fee_sats = loop.offer.channel.hex(), max(claim.fee_sats, sats - claim.sats)
            self.transfers[claim.txid] = Transfer(RowKind.LOOP_OUT, channel, sats, fee_sats, loop.payment)

    def changes(self) -> list[Row]:
        """Return the pushes and the results of forwards and closes, oldest first."""
        forwards = map(forward_row, all_forwards(self._book))
        rows = (*self.pushes_and_closes(), *forwards, *pending_forward_rows(self._book))
        return sorted(rows, key=lambda row: row.time_s or 0)

    def pushes_and_closes(self) -> list[Row]:
        """Return the pushes and the results of closes, by channel."""
        return [row for position in self._positions.channels for row in _changes(position)]

    def unexplained(self, amounts: Iterable[Amount] | None = None) -> list[Row]:
        """Return the rows of what the channels hold beyond all other rows. `amounts` replaces `moved_amounts`.

        A difference that has no date yet comes last, with the time of the channels' figures.
        """
        dated, undated_msat, _ = self.differences(amounts)
        is_live = any(it.account.stage is not AccountStage.RESOLVED for it in self._positions.channels)
        if undated_msat and is_live:
            undated_msat += newer_receipts_msat(self._book, self._as_of_ms)
        amounts = (*dated, (self._as_of_ms, undated_msat))
        return [_row(RowKind.UNEXPLAINED, at_ms // 1000, "", msat) for at_ms, msat in amounts if msat]

    def differences(self, amounts: Iterable[Amount] | None = None) -> Differences:
        """Compare the Lightning payments, receipts and forwards with the channels' figures."""
        if not self._positions.channels:
            return Differences([], 0, is_ahead=False)
        amounts = moved_amounts(self._ledger) if amounts is None else amounts
        return differences(self._book, self._due_msat(), self._as_of_ms, amounts)

    def agrees_with_chain(self) -> bool:
        """Return True unless the wallet's view of the chain or the host's may still change what is unexplained."""
        positions = self._positions
        tip = max((it.account.tip for it in positions.channels), default=0)
        unplaced = (tx for tx, position in positions.closing.values() if position is None)
        return all(tx.height is not None and tx.height <= tip for tx in unplaced) and all(
            it.stage is it.account.stage is AccountStage.OPEN or self._book.height >= it.account.tip
            for it in positions.channels
        )

    def sum_to_store(self) -> ChannelSumRecord | None:
        """Return the record that dates a new difference, if there is one and only the host's news can remove it."""
        _, undated_msat, is_ahead = self.differences()
        if not undated_msat or is_ahead or not self.agrees_with_chain():
            return None
        due_msat = self._due_msat()
        return ChannelSumRecord(self._as_of_ms, due_msat) if abs(due_msat) < 2**63 else None

    def _due_msat(self) -> int:
        """Return what the Lightning payments, receipts and booked forwards must add up to."""
        funds = self._positions.funds()
        msat = 0 if funds is None else funds.total_msat
        msat += 1000 * sum(transfer.sats for transfer in self.transfers.values())
        msat -= sum(row.channel_change_msat for row in self.pushes_and_closes())
        return msat - pending_forwards(self._book)[0]

    def _fundings(self, ledger: Ledger) -> Iterator[tuple[bytes, Transfer]]:
        accounts = {position.account.funding: position.account for position in self._positions.channels}
        for txid, payment_body, attempt_body in ledger.book.rows(_SPENDS):
            payment = decode(payment_body, PaymentRecord)
            is_funding = (
                payment.kind is PaymentKind.PAY and len(payment.reference) == _FUNDING_REFERENCE_BYTES
            )
            payees = {output.script for output in payment.outputs}
            for vout, (script, sats) in enumerate(decode(attempt_body, AttemptRecord).outputs):
                account = accounts.get((txid, vout))
                if script in payees and (is_funding or (account is not None and account.we_fund)):
                    yield (
                        txid,
                        Transfer(RowKind.CHANNEL_OPEN, account.channel.hex() if account else "", -sats),
                    )


def forward_row(forward: ForwardRecord) -> Row:
    """Return the row of what a forward has earned or lost."""
    msat = forward.received_msat - forward.sent_msat
    kind = RowKind.FORWARD_LOSS if msat < 0 else RowKind.FORWARD_FEE
    note = f"{msats(forward.sent_msat)} out; {msats(forward.received_msat)} in from {forward.incoming.hex()[:12]}"
    return replace(
        _row(kind, forward.at_ms // 1000, forward.outgoing.hex(), msat), id=forward.id.hex(), note=note
    )


def pending_forward_rows(book: WalletDb) -> Iterator[Row]:
    """Yield the row of the forwards that are not booked yet, if there are any."""
    msat, time_s = pending_forwards(book)
    if msat:
        yield replace(_row(RowKind.FORWARD_PENDING, time_s, "", msat), status=RowStatus.UNCONFIRMED)


def _changes(position: Position) -> Iterator[Row]:
    account, channel = position.account, position.account.channel.hex()
    times_s = [tx.time_s for tx in position.txs]
    if account.push_msat and position.stage is not AccountStage.UNFUNDED:
        time_s = min([(account.funded_ms or account.at_ms) // 1000, *times_s])
        yield _row(
            RowKind.PUSH, time_s, channel, -account.push_msat if account.we_fund else account.push_msat
        )
    if cost_msat := position.cost_msat:
        time_s = max(times_s, default=account.closed_ms // 1000)
        if cost_msat > 0:
            yield _row(RowKind.CHANNEL_FEE, time_s, channel, 0, cost_msat)
        else:
            yield _row(RowKind.CHANNEL_GAIN, time_s, channel, -cost_msat)


def _row(kind: RowKind, time_s: int, channel: str, msat: int, fee_msat: int | None = None) -> Row:
    return Row(
        kind=kind,
        time_s=time_s,
        status=Status.CONFIRMED,
        note=TITLES[kind] if kind is RowKind.UNEXPLAINED else "",
        channel=channel,
        channel_msat=msat,
        channel_fee_msat=fee_msat,
    )
