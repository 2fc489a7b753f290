"""Synthesises a client's past payments: their records, and their transactions for the chain.

The records are copies of those of one real payment, with other ids, coins, amounts and times.

Each payment spends the previous one's change, and some have keys, labels, deposits or a withdrawn predecessor. The
signatures do not match the copies, so the transactions lie below a checkpoint of btcd.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from msgspec.structs import replace

from bench.blocks import ANYONE, Outpoint, Output, Transaction, transaction
from bench.living import FRIEND
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN, Identity
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.records.client.payments import (
    AttemptRecord,
    PaymentOutput,
    PaymentRecord,
    SettledRecord,
    StopReason,
    StopRecord,
)
from cluster.protocol.records.journal import AddressRecord, ClosedRecord, FinalRecord, RequestRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import read
from taproot import CHANGE, RECEIVE, Network, Payment, PublicWallet, WalletPath

RENT_SATS = 12_345
_RENT = Payment.to_address(FRIEND, RENT_SATS, Network.REGTEST).script, RENT_SATS

_DEPOSIT_SATS = 130_000
_SPARE_COINS, _SPARE_SATS = 20, 1_000_000
_YEARS_MS = 10 * 365 * 86_400_000

# One in so many payments has each of these traits.
_KEYED, _EQUAL, _AFTER_DEPOSIT, _LABELLED, _RETRIED = 3, 10, 10, 10, 50


@dataclass(frozen=True, slots=True)
class Template:
    """The records of one real payment with one input, and the key of the client that made it."""

    identity: Identity
    payment: PaymentRecord
    attempt: AttemptRecord
    request: RequestRecord
    final: FinalRecord

    @classmethod
    def of(cls, identity: Identity, records: Sequence[Record]) -> Template:
        """Take the newest payment from a client's records."""
        newest = {record.kind: record for record in records}
        return cls(
            identity, *(read(newest[kind]) for kind in ("payment", "payment-attempt", "request", "final"))
        )

    def request_with(self, request_id: bytes, coin_txid: bytes) -> tuple[bytes, RequestRecord]:
        """Return the PSBT and the request record, with another request id and another input."""
        psbt = self.attempt.psbt.replace(self.attempt.inputs[0][0], coin_txid)
        message = self.request.request.letter
        message = message.replace(self.attempt.psbt, psbt).replace(self.final.request_id, request_id)
        signed = SignedMessage(message, self.identity.sign(SIGNATURE_DOMAIN + message))
        return psbt, replace(self.request, request=signed)


@dataclass(slots=True)
class History:
    """The payments of one wallet, each of which spends the change of the one before. `funds` pays the deposits."""

    wallet: PublicWallet
    template: Template
    count: int
    funds: tuple[Outpoint, int]
    next_receive: int = 0
    next_change: int = 0
    labels: list[tuple[str, str, str]] = field(default_factory=list)
    _coins: dict[Outpoint, int] = field(default_factory=dict)
    _draw: random.Random = field(default_factory=lambda: random.Random(1))

    def spare_coins(self) -> tuple[list[Transaction], list[Body]]:
        """Return the deposits that stay unspent, with their records."""
        deposits = [self._deposit(_SPARE_SATS, self.template.payment.at_ms) for _ in range(_SPARE_COINS)]
        return [tx for tx, _ in deposits], [record for _, record in deposits]

    def payment(self, number: int, height: int) -> tuple[list[Transaction], list[Body]]:
        """Return the transactions and records of payment `number`, which is mined in block `height`."""
        at_ms = self.template.payment.at_ms - _YEARS_MS * (self.count - number) // self.count
        transactions, records, replaces = [], [], b""
        if number % _AFTER_DEPOSIT == 0:
            deposit, address = self._deposit(_DEPOSIT_SATS, at_ms)
            self._coins[deposit.txid, 0] = _DEPOSIT_SATS
            transactions, records = [deposit], [address]
        payee = _RENT if number % _EQUAL == 0 else (b"\x51\x20" + self._draw.randbytes(32), 10_000)
        if number % _RETRIED == 0:
            records += self._withdrawn(payee, at_ms, height)
            replaces = records[-1].payment
        tx = self._spend(payee, self.template.attempt.fee_sats)
        key = f"order-{number}" if number % _KEYED == 0 else ""
        payment, attempt, request, request_id = self._started(tx, at_ms, key, replaces)
        self._coins, self.next_change = {(tx.txid, 1): tx.outputs[1][1]}, self.next_change + 1
        used = {"next_receive": self.next_receive, "next_change": self.next_change}
        final = replace(self.template.final, at_ms=at_ms, request_id=request_id, transaction=tx.raw, **used)
        if number % _LABELLED == 1:
            self.labels.append(("tx", tx.txid[::-1].hex(), f"invoice {number}"))
        settled = SettledRecord(at_ms, payment.id, tx.txid, height)
        return [*transactions, tx], [*records, payment, attempt, request, final, settled]

    def _deposit(self, sats: int, at_ms: int) -> tuple[Transaction, AddressRecord]:
        path, (coin, held_sats) = WalletPath(RECEIVE, self.next_receive), self.funds
        tx = transaction([coin], [(self.wallet.script(path), sats), (ANYONE, held_sats - sats)])
        self.funds, self.next_receive = ((tx.txid, 1), held_sats - sats), path.index + 1
        self.labels.append(("addr", self.wallet.address(path), f"customer {path.index}"))
        return tx, AddressRecord(at_ms, path.index)

    def _spend(self, payee: Output, fee_sats: int) -> Transaction:
        change_sats = sum(self._coins.values()) - payee[1] - fee_sats
        change = self.wallet.script(WalletPath(CHANGE, self.next_change)), change_sats
        return transaction(list(self._coins), [payee, change])

    def _withdrawn(self, payee: Output, at_ms: int, height: int) -> Iterator[Body]:
        tx = self._spend(payee, self.template.attempt.fee_sats - 1)
        payment, attempt, request, request_id = self._started(tx, at_ms, "", b"")
        yield from (payment, attempt, request, StopRecord(at_ms, payment.id, b"", StopReason.WITHDRAW, ""))
        yield ClosedRecord(at_ms, request_id, "request-withdrawn")
        yield SettledRecord(at_ms, payment.id, b"", height)

    def _started(
        self, tx: Transaction, at_ms: int, key: str, replaces: bytes
    ) -> tuple[PaymentRecord, AttemptRecord, RequestRecord, bytes]:
        template, request_id = self.template, self._draw.randbytes(32)
        times = {"at_ms": at_ms, "deadline_ms": at_ms + 86_400_000}
        outputs = (PaymentOutput(*tx.outputs[0]),)
        payment = replace(
            template.payment,
            id=self._draw.randbytes(16),
            key=key,
            outputs=outputs,
            replaces=replaces,
            **times,
        )
        psbt, request = template.request_with(request_id, tx.txid)
        attempt = replace(
            template.attempt,
            payments=(payment.id,),
            psbt=psbt,
            txid=tx.txid,
            inputs=tx.inputs,
            outputs=tx.outputs,
            change_index=self.next_change,
            **times,
        )
        return payment, attempt, replace(request, at_ms=at_ms), request_id
