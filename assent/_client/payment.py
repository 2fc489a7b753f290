"""A payment's way from its PSBT on the disk to a block: ask, send, follow; from wherever it stands."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

from assent._client.broadcast import send
from assent._client.events import BackendLost, SpendPrepared
from assent._client.overpay import refuse_overpayment
from assent._client.session import ClientSession
from assent._client.signing import obtain_signature
from assent._client.state import SyncedWallet
from assent._client.verdicts import Verdicts
from assent.cli.output import Output
from chain.source import Seen
from cluster.errors import Refused, UsageError, Waiting
from cluster.messages.kinds import NO_ID, Request
from cluster.requests.bad_request import BadRequest
from cluster.requests.subject import Subject, read_once
from cluster.walletdb.payments import ASKED_FOR_S, NEVER_SENT, ROUND_TRIP_S, PendingPayment, State, leaf_of
from cluster.walletdb.states import OnChain
from taproot.choose import Draft

__all__ = ["begin", "carry", "settle", "understood"]

_LOOK_EVERY_S = 3.0

_LEAST_ASKED_S = 15
"""A short `--wait` means not to wait for a block. Nodes that agree by themselves get their time all the same."""

_IDLE_S = 60.0
"""After so long without a word a Bitcoin node or server may have hung up."""


def begin(
    client: ClientSession, found: SyncedWallet, meant: str, draft: Draft, *, replaces: bytes = b""
) -> PendingPayment:
    """Write a payment down, before anybody is asked."""
    psbt = found.proven(draft)
    txid = understood(client, found, psbt, leaf_of(meant)).spend.txid
    coins = [one.outpoint for one in draft.coins]
    return found.payments.begin(meant, psbt, txid, coins, replaces=replaces)


def understood(client: ClientSession, found: SyncedWallet, psbt: bytes, leaf: str) -> Subject:
    """What a payment is about; UsageError when it makes no sense."""
    with _sense_made():
        return read_once(found.known.wallet, Request(psbt, "", NO_ID, None, leaf), client.party.part.identity)


@contextmanager
def _sense_made() -> Iterator[None]:
    try:
        yield
    except BadRequest as bad:
        raise UsageError(f"this payment makes no sense: {bad}") from None


def settle(
    client: ClientSession, found: SyncedWallet, begun: PendingPayment, output: Output, *, wait_s: float = 0
) -> None:
    """Go on with a payment until it is in a block, or this long; then say how it stands.

    Raises:
        Refused, Waiting, NoQuorum: there is no signature (yet); the same command goes on where that helps.
        ChainError: it is signed, and the network does not take it or cannot be reached.
    """
    end = time.monotonic() + wait_s
    subject = understood(client, found, begun.psbt, begun.leaf)
    client.progress(SpendPrepared(subject.spend))
    verdicts = carry(client, found, begun, subject, wait_s)
    client.party.leave()  # others may work with its records while this waits for a block
    mined, stands = _followed(found, begun, end)
    if mined is not begun:
        begun, subject = mined, understood(client, found, mined.psbt, mined.leaf)
    output.give(
        {
            "wallet": found.known.wallet.charter.name,
            "state": stands,
            "txid": begun.txid[::-1].hex(),
            "sent_sats": subject.spend.sent_sats,
            "fee_sats": subject.spend.fee_sats,
            "verdicts": verdicts.facts(),
        },
        f"{begun.txid[::-1].hex()} {_WORDS[stands]}",
    )
    # Only now: who was not told gives the same command again, and must not pay again.
    if stands is OnChain.CONFIRMED:
        found.payments.move(begun.number, State.CONFIRMED)


def carry(
    client: ClientSession, found: SyncedWallet, begun: PendingPayment, subject: Subject, wait_s: float
) -> Verdicts:
    """Have a payment signed and sent, as far as it is not; raises as `settle`."""
    verdicts = Verdicts(client.party.need_roster())
    if found.book.state(begun.txid) is OnChain.UNKNOWN:
        refuse_overpayment(found, begun, subject.spend)
        asked_at = time.monotonic()
        verdicts = _signed(client, found, begun, subject, wait_s)
        if time.monotonic() - asked_at > _IDLE_S:
            found.hang_up()
            found.follow()
    if found.book.state(begun.txid) is OnChain.WAITING:
        send(found, begun)
    return verdicts


_WORDS = {
    OnChain.CONFIRMED: "is in a block",
    OnChain.WAITING: "waits for a block; `assent history` shows it, and `assent bump` makes it faster",
    OnChain.REPLACED: "was replaced by another transaction of the same coins, which `assent history` shows",
    OnChain.UNKNOWN: "is not known on the chain",
}


def _signed(
    client: ClientSession, found: SyncedWallet, begun: PendingPayment, subject: Subject, wait_s: float
) -> Verdicts:
    """Have the nodes sign, and write the transaction down before anything else."""
    offline = found.payments.is_offline(begun)
    try:
        with _sense_made():
            result = obtain_signature(
                client,
                subject,
                timeout_s=max(_LEAST_ASKED_S, int(wait_s)),
                life_s=ROUND_TRIP_S if offline else ASKED_FOR_S,
                offline=offline,
                before_asking=lambda: found.payments.move(begun.number, State.ASKED),
            )
    except Refused as refused:
        found.payments.move(begun.number, State.FAILED, str(refused))
        raise
    if result.final is None:
        raise Waiting("a co-signer that is no node must sign too: use `assent psbt export`")
    found.book.take([Seen.read(result.final.tx)])
    found.payments.move(begun.number, State.SIGNED, NEVER_SENT)
    return result.verdicts


def _followed(found: SyncedWallet, begun: PendingPayment, end: float) -> tuple[PendingPayment, OnChain]:
    """The transaction that stands for this payment, and how, at the latest at this time."""
    while True:
        stands = found.book.state(begun.txid)
        other = found.payments.open(begun.payment_key) if stands is OnChain.REPLACED else None
        if other is not None and found.book.raw(other.txid):  # bumped, and mined as it was before
            begun, stands = other, found.book.state(other.txid)
        if stands is not OnChain.WAITING or time.monotonic() >= end:
            return begun, stands
        time.sleep(min(_LOOK_EVERY_S, max(0.0, end - time.monotonic())))
        was_online = found.source is not None
        found.follow()
        if was_online and found.source is None:
            found.progress(BackendLost(found.trouble))
