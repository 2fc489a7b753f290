"""Answer phones' requests to show the balance, draft a payment or pay, on the device that ran `assent start`."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from assent._client import remote_payment
from assent._client.lightning.offers import lockup_notes
from assent._client.payment_state.labels import transaction_labels
from assent._client.records import wallets_of_client
from assent._client.remote_payment import Proposal
from assent._client.session import ClientSession
from assent._client.state import KnownWallet, SyncedWallet, synced_wallet
from assent.events import Progress
from cluster.errors import AuthenticationError, ClusterError, Refused, StateError, one_line
from cluster.keys.seed import Keys
from cluster.process.party import opened
from cluster.requests.phone_requests import (
    MAX_HISTORY,
    Declined,
    DraftPayment,
    GetBalance,
    Holdings,
    Movement,
    Pay,
    PaymentAccepted,
    PaymentDraft,
    PhoneRequest,
    Result,
    read_phone_request,
    write_result,
)
from cluster.roster.roster import Roster
from cluster.storage.datadir import DataDir
from cluster.walletdb.states import OnChain

__all__ = ["PhoneWalletService", "open_wallet"]


@contextmanager
def open_wallet(
    progress: Progress, datadir: DataDir, keys: Keys, wallet_id: bytes
) -> Iterator[tuple[ClientSession, SyncedWallet]]:
    """Open the client and sync one of its wallets. Raise StateError if it does not have that wallet."""
    with opened(datadir, "client") as party:
        client = ClientSession(progress, party, keys, wallets_of_client(party))
        wallets = {
            known.wallet.wallet_id: known for known in map(KnownWallet.of, client.book.wallets.values())
        }
        if wallet_id not in wallets:
            raise StateError(
                "the device that ran `assent start` does not have this wallet yet; run `assent wallet take` there",
                code="unknown-wallet",
            )
        with synced_wallet(progress, datadir, wallets[wallet_id], party) as wallet:
            yield client, wallet


@dataclass(slots=True)
class PhoneWalletService:
    """Answers phones' requests to show a wallet's balance or make a payment.

    `payers` lists the phones, by node name, that may make payments. None allows every node of the wallet.

    An approver's phone may only view the wallet. All payments are requested under this client's name, so if an
    approver could pay, no policy could stop them from approving their own payment.
    """

    progress: Progress
    datadir: DataDir
    keys: Keys
    roster: Roster
    payers: Collection[str] | None = None
    _proposals: dict[tuple[bytes, bytes], tuple[bytes, Proposal]] = field(default_factory=dict)
    _accepted: dict[bytes, bytes] = field(default_factory=dict)

    def answer(self, message: bytes) -> bytes:
        """Return the signed answer to a phone's request. Raise AuthenticationError if the request is not authentic."""
        sender, request = read_phone_request(message, self.roster)
        if not isinstance(request.wish, GetBalance | DraftPayment | Pay):
            raise AuthenticationError("the request is not from a device of this cluster")
        try:
            # A gateway that replays a request must not get a signed refusal of a payment that is in progress.
            result = (
                PaymentAccepted() if self._accepted.get(sender) == message else self._handle(sender, request)
            )
        except ClusterError as error:
            result = Declined(_short(str(error)))
        if isinstance(result, PaymentAccepted):
            self._accepted[sender] = message
        return write_result(result, message, self.keys.identity())

    def _handle(self, sender: bytes, request: PhoneRequest) -> Result:
        name, action, slot = self.roster.name_of(sender), request.wish, (sender, request.wallet_id)
        with open_wallet(self.progress, self.datadir, self.keys, request.wallet_id) as (client, wallet):
            is_member = wallet.known.wallet.charter.participant(sender) is not None
            if isinstance(action, GetBalance) and (is_member or self.roster.role_of(sender) == "person"):
                return _holdings(wallet)
            if not is_member or (self.payers is not None and name not in self.payers):
                raise Refused(
                    f"{name} may not pay from this wallet; see `door.payers` in the coordinator's config.yaml",
                    code="not-a-payer",
                )
            if isinstance(action, DraftPayment):
                proposal = remote_payment.propose(wallet, action.to, action.sats, action.within, name)
                token = os.urandom(16)
                self._proposals[slot] = token, proposal
                attempt = proposal.plan.transaction
                return PaymentDraft(token, b"" if attempt is None else attempt.psbt, 0)
            if slot not in self._proposals or action != Pay(self._proposals[slot][0]):
                raise remote_payment.stale_proposal()
            remote_payment.accept(client, wallet, self._proposals.pop(slot)[1])
            return PaymentAccepted()


def _holdings(wallet: SyncedWallet) -> Holdings:
    history = _recent_history(wallet)
    return Holdings(
        *wallet.book.totals(),
        height=max(0, wallet.book.height),
        tip_s=0 if wallet.tip is None else wallet.tip.time_s,
        trouble=_short(wallet.trouble),
        next_receive=max(wallet.known.used[0], wallet.book.next_index(0)),
        history=history,
    )


def _recent_history(wallet: SyncedWallet) -> tuple[Movement, ...]:
    """Return the entries for the phone app's payment history.

    Unsigned or failed payments that phones entered in the last day come first. The wallet's transactions
    follow, newest first.
    """
    notes, entries = transaction_labels(wallet.ledger, wallet.labels) | lockup_notes(wallet), []
    for tx in reversed(wallet.book.history()[-MAX_HISTORY:]):
        txid = tx.txid[::-1].hex()
        state = OnChain.CONFIRMED if tx.height else OnChain.WAITING
        entries.append(Movement(txid, tx.change_sats, tx.at_s, state.value, _short(notes.get(txid, ""))))
    return tuple(entries[:MAX_HISTORY])


def _short(text: str) -> str:
    return one_line(text)[:400]
