"""The rows of the books that open and close channels, and all other changes of their balance but payments."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from msgspec import msgpack
from msgspec.structs import replace

from assent._client.books.channels import Position, Positions
from assent._client.books.loop_outs import claim_transfers
from assent._client.books.rows import Row, RowKind, RowStatus
from assent._client.payment_state.channel_history import LightningEntry
from assent._client.payment_state.forwards import all_forwards, pending_forwards
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.model import Status
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.channel_accounts import AccountStage, ForwardRecord
from cluster.protocol.records.payments import AttemptRecord, InvoicePaidRecord, PaymentKind, PaymentRecord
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

    def unexplained(self, entries: Iterable[LightningEntry]) -> list[Row]:
        """Return a row for what the channels hold beyond the transfers, changes and `entries`, unless that is 0."""
        return self.unexplained_by((entry.time, entry.change_msat) for entry in entries)

    def unexplained_by(self, entries: Iterable[tuple[int, int]]) -> list[Row]:
        """Return `unexplained` for entries of which only the Unix time and `change_msat` are given."""
        if (funds := self._positions.funds()) is None:
            return []
        missing_msat = funds.total_msat + 1000 * sum(transfer.sats for transfer in self.transfers.values())
        missing_msat -= sum(row.channel_change_msat for row in self.pushes_and_closes())
        missing_msat -= self._book.scalar("SELECT coalesce(sum(msat), 0) FROM forward")
        missing_msat -= pending_forwards(self._book)[0]
        for time_s, change_msat in entries:
            if not missing_msat and time_s >= funds.as_of_ms // 1000:
                return []  # all is explained, and the other entries are newer than the channels' figures
            missing_msat -= change_msat
        if missing_msat and any(
            it.account.stage is not AccountStage.RESOLVED for it in self._positions.channels
        ):
            # The channels' next figures will include these receipts.
            newer = self._book.rows("SELECT paid FROM own_invoice WHERE moved_ms > ?", funds.as_of_ms)
            missing_msat += sum(
                msgpack.decode(paid, type=InvoicePaidRecord).received_msat for (paid,) in newer
            )
        return [_row(RowKind.UNEXPLAINED, funds.as_of_ms // 1000, "", missing_msat)] if missing_msat else []

    def _fundings(self, ledger: Ledger) -> Iterator[tuple[bytes, Transfer]]:
        accounts = {position.account.funding: position.account for position in self._positions.channels}
        for txid, payment_body, attempt_body in ledger.book.rows(_SPENDS):
            payment = msgpack.decode(payment_body, type=PaymentRecord)
            is_funding = (
                payment.kind is PaymentKind.PAY and len(payment.reference) == _FUNDING_REFERENCE_BYTES
            )
            payees = {output.script for output in payment.outputs}
            for vout, (script, sats) in enumerate(msgpack.decode(attempt_body, type=AttemptRecord).outputs):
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
