"""The first device's wallet, as phones use it: it shows what there is, drafts a payment, and begins it."""

from __future__ import annotations

import os
import time
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from assent._client.coin_selection import drafted
from assent._client.fees import check_dust, rate_of, terms_of
from assent._client.lightning.offers import lockup_notes
from assent._client.lightning.payment import InvoicePayment
from assent._client.payment import begin
from assent._client.records import book_of
from assent._client.restore import store
from assent._client.session import ClientSession
from assent._client.state import Known, SyncedWallet, synced_wallet
from assent._client.values import script_of
from assent.cli.call import Call
from assent.cli.lightning.invoice import invoice_of
from cluster.errors import ClusterError, Refused, StateError, one_line
from cluster.keys.seed import Keys
from cluster.process.party import opened
from cluster.requests.phone_requests import (
    NEWEST,
    Declined,
    Draw,
    Drawn,
    Holdings,
    Look,
    Movement,
    Pay,
    PhoneRequest,
    Result,
    Taken,
    read_phone_request,
    write_result,
)
from cluster.roster.roster import Roster
from cluster.walletdb.payments import ASKED_FOR_S, PendingPayment, State, meant_by, paying
from cluster.walletdb.states import OnChain
from taproot import Payment
from taproot.choose import Draft
from taproot.invoices import is_lightning

__all__ = ["MOST_OPEN", "PhoneWalletService", "at_work"]

DRAFT_S = 600
"""So long a draft waits for its yes."""

MOST_OPEN = 4
"""So many payments from phones wait for signatures at once: each has a process."""

_ANEW = "the wallet has changed since this payment was drafted, or too much time has passed: go back, and try again"


@contextmanager
def at_work(call: Call, keys: Keys, wallet_id: bytes) -> Iterator[tuple[ClientSession, SyncedWallet]]:
    """The client with one of its wallets, once that has followed the chain; StateError for an unknown one."""
    with opened(call.locate("client"), "client") as party:
        client = ClientSession(call.output.report, party, keys, book_of(party))
        known = {one.wallet.wallet_id: one for one in map(Known.of, client.book.wallets.values())}
        if wallet_id not in known:
            raise StateError("it does not have this wallet yet: `assent wallet take` there gets it")
        with synced_wallet(call.output.report, party.datadir, known[wallet_id], party) as found:
            yield client, found


@dataclass(frozen=True, slots=True)
class _Drafted:
    """What a phone was shown: a new draft, or the same payment as it was begun before."""

    token: bytes
    meant: str
    sats: int
    payment: Draft | PendingPayment
    looked_at: int
    until_s: float


@dataclass(slots=True)
class PhoneWalletService:
    """Answers errands. `payers` names the nodes that may pay; None: all.

    People may only look: a request bears this client's name, and a policy could not tell that its approver made it.
    """

    call: Call
    keys: Keys
    roster: Roster
    payers: Collection[str] | None = None
    _drafts: dict[tuple[bytes, bytes], _Drafted] = field(default_factory=dict)
    _taken: dict[bytes, bytes] = field(default_factory=dict)

    def answer(self, question: bytes) -> bytes:
        """The signed answer to an errand; AuthenticationError for anything else."""
        sender, phone_request = read_phone_request(question, self.roster)
        try:
            # A door that asks twice must not get a signed refusal of a payment that goes on.
            result = Taken() if self._taken.get(sender) == question else self._result(sender, phone_request)
        except ClusterError as error:
            result = Declined(_short(str(error)))
        if isinstance(result, Taken):
            self._taken[sender] = question
        return write_result(result, question, self.keys.identity())

    def _result(self, sender: bytes, phone_request: PhoneRequest) -> Result:
        name, wish, whose = self.roster.name_of(sender), phone_request.wish, (sender, phone_request.wallet_id)
        with at_work(self.call, self.keys, phone_request.wallet_id) as (client, found):
            is_member = found.known.wallet.charter.participant(sender) is not None
            if isinstance(wish, Look) and (is_member or self.roster.role_of(sender) == "person"):
                return _holdings(found)
            if not is_member or (self.payers is not None and name not in self.payers):
                raise Refused(f"{name} may not pay from this wallet (`payers` under `door` in config.yaml)")
            if isinstance(wish, Draw):
                made = self._drafts[whose] = _drawn(client, found, wish)
                return Drawn(made.token, made.payment.psbt, found.payments.last_paid_s(made.meant))
            shown = self._drafts.get(whose)
            if shown is None or wish != Pay(shown.token):
                raise StateError(_ANEW)
            del self._drafts[whose]
            found.payments.note_typed(_begun(client, found, shown), name, shown.sats)
            return Taken()


def _drawn(client: ClientSession, found: SyncedWallet, wish: Draw) -> _Drafted:
    network = found.known.wallet.public.network
    invoice = invoice_of(wish.to, network) if is_lightning(wish.to) else None
    paid = [] if invoice else [Payment(script_of(wish.to, network.value, "the address"), wish.sats)]
    check_dust(paid)
    meant = meant_by(invoice) if invoice else paying(paid)
    store(client, found)
    earlier = found.payments.open(meant)
    stands = None if earlier is None else found.book.state(earlier.txid)
    payment: Draft | PendingPayment
    if stands is OnChain.WAITING:
        raise Refused(
            "the same payment is on its way already; it can be made once more when it is in a block"
        )
    if stands is OnChain.UNKNOWN and earlier not in [one.begun for one in found.payments.typed()]:
        raise Refused("the same payment was begun here already: `assent pay` goes on with it")
    # An older try has let its coins go. It is drafted anew, and the new draft shares a coin with it.
    if earlier is not None and earlier in found.payments.unfinished():
        payment = earlier
    elif len({one.begun for one in found.payments.typed()} & {*found.payments.unfinished()}) >= MOST_OPEN:
        raise Refused(f"{MOST_OPEN} payments from phones still wait: answer those first")
    elif invoice:
        payment = InvoicePayment(client, found, invoice, lambda: rate_of(found, "", wish.within)).draft()
    else:
        terms = terms_of(found, rate_of(found, "", wish.within))
        payment = drafted(found, terms, paid, "", meant, everything=False)
    if isinstance(payment, Draft):
        # The phone approves only the PSBT that it is shown, and a typed address may be a swap's too.
        payment = replace(payment, psbt=found.proven(payment))
    return _Drafted(
        os.urandom(16), meant, wish.sats, payment, found.payments.looked_at, time.time() + DRAFT_S
    )


def _begun(client: ClientSession, found: SyncedWallet, shown: _Drafted) -> PendingPayment:
    """Write it down, if all is as it was when it was drafted."""
    earlier, payment = found.payments.open(shown.meant), shown.payment
    if found.payments.looked_at != shown.looked_at or time.time() > shown.until_s:
        raise StateError(_ANEW)
    if isinstance(payment, PendingPayment):
        if earlier is None or earlier.number != payment.number:
            raise StateError(_ANEW)
        return earlier
    if not {*payment.coins} <= {one.coin for one in found.free()} or found.proven(payment) != payment.psbt:
        raise StateError(_ANEW)
    return begin(client, found, shown.meant, payment)


def _holdings(found: SyncedWallet) -> Holdings:
    names, unsent = found.labels.of("tx") | lockup_notes(found), found.payments.unsent()
    moved = [
        Movement(
            one.begun.txid[::-1].hex(), -one.sats, one.at_s, one.begun.state.value, _short(one.begun.why)
        )
        for one in found.payments.typed()
        if found.book.state(one.begun.txid) is OnChain.UNKNOWN and one.at_s > time.time() - ASKED_FOR_S
    ]
    for one in reversed(found.book.history()[-NEWEST:]):
        txid = one.txid[::-1].hex()
        state = OnChain.CONFIRMED if one.height else State.SIGNED if one.txid in unsent else OnChain.WAITING
        moved.append(Movement(txid, one.change_sats, one.at_s, state.value, _short(names.get(txid, ""))))
    return Holdings(
        *found.book.totals(),
        height=max(0, found.book.height),
        tip_s=0 if found.tip is None else found.tip.time_s,
        trouble=_short(found.trouble),
        next_receive=max(found.known.used[0], found.book.next_place(0)),
        history=tuple(moved[:NEWEST]),
    )


def _short(text: str) -> str:
    return one_line(text)[:400]
