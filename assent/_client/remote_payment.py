"""Draft, accept and finish payments that are entered on a phone and carried out by this device's client."""

from __future__ import annotations

import time
from dataclasses import dataclass, replace

from assent._client.fees import Fee
from assent._client.lightning.invoices import parse_invoice
from assent._client.lightning.payment import InvoicePayment
from assent._client.payment import begin, read_payment, resume_or_draft, sign_and_broadcast
from assent._client.records import wallets_of_client
from assent._client.restore import restore_payments
from assent._client.session import ClientSession
from assent._client.state import KnownWallet, SyncedWallet
from assent._client.transfer import Transfer
from assent._client.values import script_of
from cluster.errors import Refused, StateError
from cluster.process.party import opened
from cluster.storage.datadir import DataDir
from cluster.walletdb.database import WalletDb
from cluster.walletdb.payments import ASKED_FOR_S, Payments, PendingPayment, State
from cluster.walletdb.states import OnChain
from taproot import Payment
from taproot.choose import Draft
from taproot.invoices import is_lightning

__all__ = ["MAX_OPEN", "Proposal", "accept", "finish", "propose", "stale_proposal", "sweep_unfinished"]

PROPOSAL_S = 600
"""Seconds during which the phone can accept a drafted payment."""

MAX_OPEN = 4
"""How many payments from phones may wait for signatures at once. Each needs its own process."""


@dataclass(frozen=True, slots=True)
class Proposal:
    """A payment that has been sent to a phone for its user to confirm.

    `payment` is a new transaction, or an unfinished payment to resume. `newest_payment` is the sequence number
    of the wallet's latest payment at the time of sending. If another payment is stored before the user
    confirms, this proposal is rejected as stale.
    """

    payment_key: str
    sats: int
    payment: Draft | PendingPayment
    newest_payment: int
    expires_s: float


def propose(client: ClientSession, wallet: SyncedWallet, to: str, sats: int, within: int) -> Proposal:
    """Build the payment that a phone's user entered, for the user to confirm.

    `to` is an address or a Lightning invoice. `within` is the confirmation target in blocks.

    Raises Refused if an identical payment is unconfirmed, if `assent pay` has already started an identical
    payment here, or if too many payments from phones are unfinished.
    """
    network, fee = wallet.known.wallet.public.network, Fee(within=within)
    order: InvoicePayment | Transfer
    if is_lightning(to):
        order = InvoicePayment(parse_invoice(to, network), fee)
    else:
        order = Transfer([Payment(script_of(to, network.value, "the address"), sats)], fee)
    restore_payments(client, wallet)

    def draft() -> Draft:
        _check_capacity(wallet.payments)
        new = order.draft(wallet)
        # The device approves only the PSBT that it is shown, and a typed address may belong to a swap too.
        return replace(new, psbt=wallet.psbt_of(new))

    payment = resume_or_draft(
        wallet, order.payment_key, draft, resumes=lambda earlier: _resumes(wallet, earlier)
    )
    return Proposal(order.payment_key, sats, payment, wallet.payments.looked_at, time.time() + PROPOSAL_S)


def _resumes(wallet: SyncedWallet, earlier: PendingPayment) -> bool:
    """Return True if a phone may resume the payment `earlier`, and False if a new draft is needed."""
    state = wallet.book.state(earlier.txid)
    if state is OnChain.WAITING:
        raise Refused(
            "the same payment is on its way already; you can make it again once it is confirmed",
            code="already-broadcast",
        )
    if state is OnChain.UNKNOWN and earlier not in [remote.begun for remote in wallet.payments.typed()]:
        raise Refused(
            "the same payment was already started on the device that ran `assent start`; "
            "resume it there with `assent pay`",
            code="already-started",
        )
    # An expired attempt has released its coins. The new draft shares one of them with it.
    return earlier in wallet.payments.unfinished()


def _check_capacity(payments: Payments) -> None:
    if len({remote.begun for remote in payments.typed()} & {*payments.unfinished()}) >= MAX_OPEN:
        raise Refused(
            f"{MAX_OPEN} payments from phones are still waiting; approve or reject those first",
            code="too-many-payments",
        )


def accept(client: ClientSession, wallet: SyncedWallet, proposal: Proposal, device: str) -> None:
    """Store a proposed payment for signing, now that the user has confirmed it on the phone named `device`.

    Raise StateError if the proposal has expired, or if the wallet has changed since the proposal was made.
    """
    earlier, payment = wallet.payments.open(proposal.payment_key), proposal.payment
    if wallet.payments.looked_at != proposal.newest_payment or time.time() > proposal.expires_s:
        raise stale_proposal()
    if isinstance(payment, PendingPayment):
        if earlier is None or earlier.number != payment.number:
            raise stale_proposal()
    elif (
        not {*payment.coins} <= {held.coin for held in wallet.spendable()}
        or wallet.psbt_of(payment) != payment.psbt
    ):
        raise stale_proposal()
    wallet.payments.note_remote(begin(client, wallet, proposal.payment_key, payment), device, proposal.sats)


def stale_proposal() -> StateError:
    """Return the error for a drafted payment that a phone can no longer confirm."""
    return StateError(
        "this draft has expired, or the wallet has changed since it was made; go back and try again",
        code="stale-draft",
    )


def finish(client: ClientSession, wallet: SyncedWallet, number: int, wait_s: float) -> None:
    """Sign and broadcast the stored payment `number`, which was entered on a phone, if it is still unfinished."""
    for remote in wallet.payments.typed():
        if remote.begun.number == number and remote.begun in wallet.payments.unfinished():
            subject = read_payment(client, wallet, remote.begun.psbt, remote.begun.leaf)
            noted = replace(subject, note=f"typed on {remote.device}")
            sign_and_broadcast(client, wallet, remote.begun, noted, wait_s)


def sweep_unfinished(datadir: DataDir) -> list[tuple[bytes, int]]:
    """Return `(wallet id, payment number)` for each payment entered on a phone that still needs signing or
    sending.

    As a side effect, mark confirmed payments as finished. A payment that `assent pay` has taken over is left
    for that command to finish, because the command must show its result first.
    """
    with opened(datadir, "client") as party:
        wallets = [KnownWallet.of(proposed).wallet for proposed in wallets_of_client(party).wallets.values()]
    due = []
    for wallet in (wallet for wallet in wallets if datadir.coins_file(wallet.wallet_id).exists()):
        with WalletDb.opened(datadir, wallet) as book:
            payments = Payments(book)
            unfinished = payments.unfinished()
            for remote in payments.typed():
                pending = remote.begun
                if book.state(pending.txid) is OnChain.CONFIRMED and not payments.has_command(pending):
                    payments.move(pending.number, State.CONFIRMED)
                elif pending in unfinished and remote.at_s > time.time() - ASKED_FOR_S:
                    due.append((wallet.wallet_id, pending.number))
    return due
