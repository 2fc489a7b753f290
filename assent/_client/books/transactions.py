"""Turns one transaction into rows of the books, which add up to its effect on the wallet's coins."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from assent._client.books.channel_rows import Transfer
from assent._client.books.rows import Row, RowKind, RowStatus
from assent._client.books.signers import signer_names, signers_of
from assent._client.payees.knowing import KnownNames
from assent._client.payment_state.channel_history import Movement
from assent._client.payment_state.database.address_keys import key_of_address
from assent._client.payment_state.labels import payment_label
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import SWEEPING, Attempt, Payment, Status
from assent._client.payments.results.results import payment_info
from assent._client.payments.wording import node_text
from assent._client.syncing.state import SyncedWallet
from chain.source import ChainTx
from cluster.protocol.records.client.payments import Origin, PaymentKind, PaymentOutput, StopReason
from cluster.protocol.requests.service.payment_stages import stage_of
from taproot import RECEIVE, OutPoint, WalletPath, script_to_address

__all__ = ["RowMaker", "StoredTx"]

_COINS = """
SELECT vout, branch, place, sats, (SELECT script FROM script s WHERE s.branch = c.branch AND s.place = c.place)
FROM coin c WHERE txid = ? ORDER BY vout
"""

_SPENT = "SELECT coalesce(sum(sats), 0) FROM spend CROSS JOIN coin USING (txid, vout) WHERE by = ?"


class StoredTx(NamedTuple):
    """A wallet transaction. `fee_sats` is None unless all its inputs are the wallet's."""

    txid: bytes
    height: int | None
    time_s: int
    fee_sats: int | None
    is_coinbase: int
    is_stand_in: int


class _Coin(NamedTuple):
    vout: int
    branch: int
    place: int
    sats: int
    script: bytes | None


class RowMaker:
    """Makes the rows of one wallet's transactions and payments. Use it inside one `reading` of the database."""

    def __init__(self, wallet: SyncedWallet, transfers: Mapping[bytes, Transfer], payees: KnownNames) -> None:
        self._transfers = transfers
        self._payees = payees
        self._ledger = wallet.ledger
        self._book, self._index, self._labels = wallet.book, wallet.ledger.index, wallet.labels
        party = wallet.ledger.party
        first = wallet.known.wallet.first_charter
        self.names = {} if party is None else signer_names(first, party.need_roster(), party.roster_store)

    def of_transaction(self, tx: StoredTx) -> list[Row]:
        """Return the rows of a transaction that the balance counts, or that a pruned backend could not show."""
        coins, spent_sats = self._coins(tx.txid), self._book.scalar(_SPENT, tx.txid)
        payment = self._index.load(self._index.owner(tx.txid) or b"")
        base, missing, transfer = self._base(tx), RowKind.PRUNED, self._transfers.get(tx.txid)
        if payment is not None:
            rows = self._of_attempt(
                base, payment, next(a for a in payment.attempts if a.txid == tx.txid), coins
            )
            if transfer is not None:
                rows = [_transferred(row, transfer) if row.sats == transfer.sats else row for row in rows]
        elif transfer is not None and (loop_payment := self._index.load(transfer.payment)) is not None:
            claimed = replace(base, fee_sats=transfer.fee_sats, address=self._own_address(coins[0]))
            rows, missing = [_transferred(self._named(claimed, loop_payment), transfer)], RowKind.OVERPAID
        elif transfer is not None:
            rows = [_transferred(replace(base, fee_sats=transfer.fee_sats), transfer)]
            rows += (self._deposit(base, tx, coin) for coin in coins if coin.branch == RECEIVE)
        elif not spent_sats:
            rows = [self._deposit(base, tx, coin) for coin in coins]
        else:
            rows = [] if tx.fee_sats is None or tx.is_stand_in else self._of_unrecorded(base, tx, coins)
            rows += (self._deposit(base, tx, coin) for coin in coins if coin.branch == RECEIVE)
            missing = RowKind.SHARED if tx.fee_sats is None else missing
        rest_sats = sum(coin.sats for coin in coins) - spent_sats - sum(row.change_sats for row in rows)
        return [replace(base, kind=missing, sats=rest_sats), *rows] if rest_sats or not rows else rows

    def of_reverted(self, tx: StoredTx) -> list[Row]:
        """Return the rows of a deposit that a reorg took back."""
        base = replace(self._base(tx), status=RowStatus.REVERTED)
        coins = (coin for coin in self._coins(tx.txid) if coin.branch == RECEIVE)
        return [replace(self._deposit(base, tx, coin), sats=0, unpaid_sats=coin.sats) for coin in coins]

    def of_unlisted(self, txid: bytes, vout: int) -> Row:
        """Return the row of a coin that was spent in a pruned block."""
        coin = next(coin for coin in self._coins(txid) if coin.vout == vout)
        return Row(
            kind=RowKind.PRUNED,
            id=f"{txid[::-1].hex()}:{vout}",
            status=Status.CONFIRMED,
            address=self._own_address(coin),
            sats=-coin.sats,
            origin=Origin.CHAIN,
        )

    def of_unpaid(self, state: PaymentState, payment: Payment) -> list[Row]:
        """Return the rows of a payment that has moved no money to its payees."""
        txid = state.paying_txid(payment)
        info = payment_info(self._ledger, state, payment)
        base = Row(kind=RowKind.PAY, time_s=payment.record.at_ms // 1000, txid=txid[::-1].hex())
        base = replace(base, status=info.status, stage=stage_of(info))
        base = self._named(base, payment)
        if payment.channel is not None:
            [payee] = payment.record.outputs
            return [replace(base, address=node_text(payee.script), name=payee.name, unpaid_sats=payee.sats)]
        sweeps = (
            a.record.outputs for a in payment.paying if a.txid == txid and payment.record.kind in SWEEPING
        )
        drafted = dict(next(sweeps, ()))
        return [
            replace(self._to_payee(base, output), unpaid_sats=output.sats or drafted.get(output.script, 0))
            for output in payment.record.outputs
        ] or [replace(base, unpaid_sats=0)]

    def of_channels(self, movement: Movement) -> list[Row]:
        """Return the rows of money that came or went through channels."""
        entry, payment = movement
        row = Row(
            kind=RowKind.RECEIVED,
            time_s=entry.time,
            id=entry.payment_hash,
            key=entry.key or "",
            status=Status.CONFIRMED if entry.preimage else Status.BROADCAST,
            note=entry.note,
            channel_msat=entry.msat,
            channel_fee_msat=entry.fee_msat,
            preimage=entry.preimage or "",
        )
        if entry.member is not None:
            sent_kind = RowKind.LOOP_OUT_FEE if entry.is_loop_out else RowKind.INVOICE
            kind = RowKind.RECEIVED if entry.preimage else sent_kind
            origin = f"member: {entry.member}" if entry.member else "member"
            row = replace(row, kind=kind, status=Status.CONFIRMED, origin=origin)
        if payment is None or payment.channel is None:
            excess = replace(row, kind=RowKind.OVERPAID, channel_msat=entry.overpaid_msat)
            return [row, excess] if entry.overpaid_msat else [row]
        approvers = tuple(said.node for said in payment.channel.verdicts if said.decision == "approve")
        [payee], row = payment.record.outputs, self._named(row, payment)
        if entry.is_loop_out:
            row = replace(row, kind=RowKind.LOOP_OUT_FEE)
        return [replace(row, address=node_text(payee.script), name=payee.name, approvers=approvers)]

    def _members(self, payment: Payment) -> list[Payment]:
        """Return the members of a batch in the order of its outputs, or else only the payment itself."""
        return [*filter(None, map(self._index.load, payment.members))] or [payment]

    def _base(self, tx: StoredTx) -> Row:
        """Return what all rows of a transaction share."""
        txid = tx.txid[::-1].hex()
        return Row(
            kind=RowKind.DEPOSIT,
            time_s=tx.time_s,
            txid=txid,
            status=RowStatus.UNCONFIRMED if tx.height is None else Status.CONFIRMED,
            note=self._labels.get("tx", txid),
            origin=Origin.CHAIN,
            height=tx.height,
            is_transaction=True,
        )

    def _of_attempt(self, base: Row, payment: Payment, attempt: Attempt, coins: Sequence[_Coin]) -> list[Row]:
        status = _status(payment, attempt, is_confirmed=base.height is not None)
        sent = replace(base, status=status, approvers=self._approvers(attempt))
        members, fee_sats = self._members(payment), attempt.record.fee_sats
        # A member that has moved on to a smaller batch is not cancelled with this one.
        first = self._named(sent, next((m for m in members if m.batch_id == payment.id), members[0]))
        if payment.record.kind is PaymentKind.REFUND:  # the fee comes out of the swap's coins
            return [replace(first, sats=sum(coin.sats for coin in coins) + fee_sats, fee_sats=fee_sats)]
        paid = dict(self._paid(sent, members, attempt)) if attempt.pays else {}
        rows = [*paid.values()] or [first if attempt.pays else replace(first, kind=RowKind.CANCEL)]
        rows[0] = replace(rows[0], fee_sats=fee_sats)
        back = (coin for coin in coins if coin.branch == RECEIVE or coin.vout in paid)
        return rows + [self._received(base, RowKind.DEPOSIT, coin) for coin in back]

    def _paid(self, sent: Row, members: Sequence[Payment], attempt: Attempt) -> Iterator[tuple[int, Row]]:
        """Yield the index and the row of each output that pays a payee. Equal addresses are matched in order."""
        payees: dict[bytes, deque[Row]] = defaultdict(deque)
        for member in members:
            named = self._named(sent, member)
            for output in member.record.outputs:
                payees[output.script].append(self._to_payee(named, output))
        for vout, (script, sats) in enumerate(attempt.record.outputs):
            if payees[script]:
                yield vout, replace(payees[script].popleft(), sats=-sats)

    def _of_unrecorded(self, base: Row, tx: StoredTx, coins: Sequence[_Coin]) -> list[Row]:
        """Return the payees of a spend that has no payment, as on a node that only watches the wallet."""
        change = {coin.vout for coin in coins if coin.branch != RECEIVE}
        rows = [
            replace(self._to_payee(base, PaymentOutput(script, sats)), kind=RowKind.PAY, sats=-sats)
            for vout, (script, sats) in enumerate(ChainTx.read(self._book.raw(tx.txid) or b"").pays)
            if vout not in change
        ] or [replace(base, kind=RowKind.CONSOLIDATE)]
        return [replace(rows[0], fee_sats=tx.fee_sats), *rows[1:]]

    def _named(self, row: Row, payment: Payment) -> Row:
        record = payment.record
        return replace(
            row,
            kind=RowKind(record.kind),
            id=record.id.hex(),
            key=record.key,
            note=record.note or payment_label(self._labels, payment) or row.note,
            origin=f"{record.origin}: {record.device}"
            if record.device
            else record.front_end or record.origin,
        )

    def _to_payee(self, row: Row, output: PaymentOutput) -> Row:
        address = script_to_address(output.script, self._book.wallet.network) or ""
        status, known_name = self._payees.of(output.script)
        name = output.name or self._labels.get("addr", address) or known_name
        return replace(row, address=address, name=name, payee_status=status, known_name=known_name)

    def _deposit(self, base: Row, tx: StoredTx, coin: _Coin) -> Row:
        is_old_change = tx.is_stand_in and coin.branch != RECEIVE
        kind = RowKind.COINBASE if tx.is_coinbase else RowKind.PRUNED if is_old_change else RowKind.DEPOSIT
        return self._received(base, kind, coin)

    def _received(self, base: Row, kind: RowKind, coin: _Coin) -> Row:
        outpoint, address = OutPoint(bytes.fromhex(base.txid)[::-1], coin.vout), self._own_address(coin)
        [label] = self._labels.of_outputs({outpoint: address})
        return replace(
            base,
            kind=kind,
            id=str(outpoint),
            key=key_of_address(self._book, coin.place) if coin.branch == RECEIVE else "",
            name=label,
            address=address,
            sats=coin.sats,
        )

    def _approvers(self, attempt: Attempt) -> tuple[str, ...]:
        """Return those who signed, and then the people who approved."""
        signers = (self.names[i] for i in signers_of(self._book, attempt.txid) if i in self.names)
        people = (said.node for said in attempt.verdicts if said.approver and said.decision == "approve")
        return (*signers, *people)

    def _coins(self, txid: bytes) -> list[_Coin]:
        return [_Coin(*row) for row in self._book.rows(_COINS, txid)]

    def _own_address(self, coin: _Coin) -> str:
        script = coin.script or self._book.wallet.script(WalletPath(coin.branch, coin.place))
        return script_to_address(script, self._book.wallet.network) or ""


def _transferred(row: Row, transfer: Transfer) -> Row:
    kind, channel, sats, *_ = transfer
    return replace(row, kind=kind, channel=channel, sats=sats, channel_msat=-1000 * sats or None)


def _status(payment: Payment, attempt: Attempt, *, is_confirmed: bool) -> Status:
    """Return the status of a payment, given its transaction that is mined or that the balance counts."""
    if is_confirmed:
        return Status.CONFIRMED if attempt.pays else Status.CANCELLED
    if payment.stop is not None and payment.stop.reason is StopReason.CANCEL:
        return Status.CANCELLING
    return Status.BROADCAST if attempt.has_evidence else Status.SIGNED
