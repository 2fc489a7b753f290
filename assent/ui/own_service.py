"""Answers wallet requests from this device's own client or viewer, whether or not its wallet service runs."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field

from assent._calls import UnlockedKeys
from assent._client.addresses.addresses import NewAddress, check_may_hand_out, findable_address, new_address
from assent._client.books import holdings
from assent._client.channels.overview import channel_wallet_ids, viewer_has_no_channels
from assent._client.client_device import reject_viewer
from assent._client.coordinator import require_coordinator
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.datadir.wallets import shown_wallet
from assent._client.keeping import NotKept, keep_all, kept_client
from assent._client.payees.forgetting import forget_payee
from assent._client.payees.knowing import payees_of_subject
from assent._client.payment_state.rules.model import LONG_LIFE_MS
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.own_wallets import OwnWallets
from assent._client.payments.driving.waiting import has_service
from assent._client.payments.planning.plan import Plan
from assent._client.payments.repeats.other_clients import look_at_other_clients
from assent._client.session import ClientSession
from assent._client.store_gate import StoreGate
from assent._client.syncing.state import KnownWallet, SyncedWallet, named_wallet
from assent._client.takeover.starting import prepare
from assent.events import Progress, ignore
from assent.phone import reports
from assent.phone.books import BooksParts
from assent.phone.channels import unanswered
from assent.phone.instructions import DeviceInstructions, is_cancellation
from assent.phone.lightning import DeviceLightning, InvoiceAnswer, InvoiceQuestion, QuotedWithTexts
from assent.phone.lists import listed
from assent.phone.reports import HERE
from assent.phone.store_waits import held_answer
from assent.phone.tokens import MAX_TOKENS
from assent.ui.passphrase import Owner
from cluster.devices.queries.activity import ListedRequest
from cluster.errors import ClusterError, PeerError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import control_call
from cluster.process.party import Party, opened
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.payees.shown import Payment
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.books_payloads import GetBooks
from cluster.protocol.requests.service.channel_payloads import ChannelsShown, GetChannels
from cluster.protocol.requests.service.invoice_payloads import InvoiceWishes, PayQuoted, SourceQuoted
from cluster.protocol.requests.service.list_payloads import GetCoins, GetNames
from cluster.protocol.requests.service.payment_results import PayeeTexts
from cluster.protocol.requests.service.phone_requests import Result, Wish
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from taproot import RECEIVE, script_to_address

__all__ = ["OwnService"]

_DRIVE_S = LONG_LIFE_MS // 1000
"""How long a payment is driven here if no wallet service runs, which is the longest that it waits for approvals."""

_HOST_S = 60.0
"""How long the wallet service may take to ask a host."""

_OTHERS_S = 300
"""How long drafts avoid the other clients' coins that a confirmation found. Only that has the keys to ask for them."""


@dataclass(slots=True)
class OwnService:
    """The client or viewer in `datadir`. Its owner may cancel or speed up any of its payments."""

    datadir: DataDir
    progress: Progress
    _instructions: DeviceInstructions = field(default_factory=DeviceInstructions)
    _books: BooksParts = field(default_factory=BooksParts)
    _others: dict[bytes, tuple[float, tuple[ListedRequest, ...]]] = field(default_factory=dict)
    _texts: dict[bytes, PayeeTexts | None] = field(default_factory=dict)
    _instructing: threading.Lock = field(default_factory=threading.Lock)
    _store: StoreGate = field(init=False)
    _log: object = None

    def __post_init__(self) -> None:
        self._store = StoreGate(self.datadir)

    def wallet(self, name: str) -> Wallet:
        """Return a wallet from the client's records."""
        return shown_wallet(self.datadir, name)[0]

    def new_address(self, name: str) -> NewAddress:
        """Hand out an address as `assent receive` does."""
        with self._as_writer():
            return new_address(self.progress, self.datadir, name)

    def address(self, name: str, index: int | None) -> tuple[str, int]:
        """Return the receive address at an index from `new_address`, with that index. Without one, hand one out."""
        index = self.new_address(name).index if index is None else index
        with self._as_writer(), kept_client(self.datadir) as party:
            entry = wallet_of(wallets_of_client(party), name)
            check_may_hand_out(party, entry)
        if index >= KnownWallet.of(entry).used[RECEIVE]:
            raise UsageError("that address has not been handed out", code="invalid-field")
        return findable_address(self.datadir, entry, index), index

    def label_address(self, name: str, address: str, label: str) -> None:
        """Store a label on an address."""
        with self._as_writer():
            with named_wallet(ignore, self.datadir, name) as (_, wallet):
                wallet.labels.put("addr", address, label)
            keep_all(self.datadir)

    def payees_of(self, name: str, draft: Subject, payment_id: bytes) -> tuple[Payment, ...]:
        """Return whom a draft pays on chain, by what the client knows apart from the payment with this id."""
        with self._opened(name) as wallet:
            return payees_of_subject(wallet, draft, payment_id)

    def other_wallets(self, name: str) -> list[str]:
        """Return the names of the wallets that the wallet `name` can pay."""
        with self._opened(name) as wallet:
            return OwnWallets(wallet, None).names()

    def wallet_address(self, name: str, payee: str, sats: int) -> str:
        """Return the address at which the wallet `name` pays the wallet `payee`. Raise UsageError if it cannot."""
        with self._opened(name) as wallet:
            script = OwnWallets(wallet, None).script(payee, sats)
            return script_to_address(script, wallet.book.wallet.network) or ""

    def forget_payee(self, name: str, address: str) -> None:
        """Act as `assent payees --forget`."""
        with self._opened(name) as wallet:
            forget_payee(wallet, self.datadir, address)

    def call(self, name: str, wish: Wish, owner: Owner | None = None) -> tuple[bytes, Result]:
        """Answer a request. Errors are raised, and not returned."""
        if owner is not None and not is_cancellation(wish):
            prepare(self.datadir, self.progress)
        try:
            with self._as_writer():
                return self._call_and_wait(name, wish, owner)
        except NotKept as error:
            if owner is None:
                raise
            raise PeerError(f"{error}; it may still take effect", code="outcome-unknown") from None

    @contextmanager
    def _opened(self, name: str) -> Iterator[SyncedWallet]:
        with self._as_writer(), named_wallet(ignore, self.datadir, name) as (_, wallet):
            yield wallet

    @contextmanager
    def _as_writer(self) -> Iterator[None]:
        """Refuse on a standby, and let neither a draft nor an answer outlive the log that it came from."""
        if not self._store.is_on:
            yield
            return
        from assent._client.stored_log.uploader import restart_uploader, uploader_of

        self._store.check_writer()
        if (uploader := uploader_of(self.datadir)).is_outdated():
            uploader = restart_uploader(self.datadir)
        if uploader is not self._log:
            self._log = uploader
            self._instructions = DeviceInstructions()
            self._books = BooksParts()
        try:
            yield
        finally:
            if uploader.is_outdated():
                raise NotKept(
                    "the state store's log has replaced the local one; try again", code="log-replaced"
                )

    def _call_and_wait(self, name: str, wish: Wish, owner: Owner | None) -> tuple[bytes, Result]:
        try:
            identity, result = self._call(name, wish, owner)
        except ClusterError as error:
            self._once_kept(wish, reports.failed(error))
            raise
        return identity, self._once_kept(wish, result)

    def _once_kept(self, wish: Wish, result: Result) -> Result:
        result, confirmation = held_answer(self._store, wish, result)
        if confirmation is not None:
            confirmation.result()
        return result

    def _call(self, name: str, wish: Wish, owner: Owner | None) -> tuple[bytes, Result]:
        if isinstance(wish, GetChannels):
            return self._channels()
        if isinstance(wish, InvoiceWishes):
            return self._lightning(name, wish, owner)
        # The terminal shows how a long sync goes. The page says all that concerns a payment.
        progress = self.progress if isinstance(wish, payloads.GetOverview) else ignore
        with named_wallet(progress, self.datadir, name) as (party, wallet):
            return party.part.identity, self._answer(party, wallet, wish, owner)

    def _channels(self) -> tuple[bytes, ChannelsShown]:
        """Have the running wallet service ask the hosts, which answer only a client with its keys."""
        with opened(self.datadir, "client") as party:
            identity, names = party.part.identity, channel_wallet_ids(wallets_of_client(party))
            if party.is_viewer or not names:
                return identity, unanswered(names, viewer_has_no_channels().code)
        try:
            answer = control_call(self.datadir.control_socket, {"do": "channel-wallets"})["answer"]
        except ClusterError as error:
            return identity, unanswered(names, error.code)
        return identity, decode(bytes.fromhex(str(answer)), ChannelsShown)

    def _lightning(self, name: str, wish: InvoiceWishes, owner: Owner | None) -> tuple[bytes, Result]:
        """Store a payment with the owner's keys, and leave all else to the running wallet service."""
        with opened(self.datadir, "client") as party:
            identity = party.part.identity
            if party.is_viewer:
                raise viewer_has_no_channels()
        if isinstance(wish, PayQuoted):
            assert owner is not None  # `pay` takes the passphrase
            return identity, DeviceLightning(self.datadir, owner.client, texts=self._texts).answer(name, wish)
        request = {"do": "invoices", "wallet": name, "wish": encode(InvoiceQuestion(wish)).hex()}
        answer = control_call(self.datadir.control_socket, request, _HOST_S)["answer"]
        result = decode(bytes.fromhex(str(answer)), InvoiceAnswer).result
        return identity, self._keep_texts(result) if isinstance(result, QuotedWithTexts) else result

    def _keep_texts(self, quoted: QuotedWithTexts) -> SourceQuoted:
        """Keep a quote's texts until it is paid, and return the quote without them. Only the newest can be paid."""
        self._texts[quoted.found.token] = quoted.texts
        for old in list(self._texts)[:-MAX_TOKENS]:
            self._texts.pop(old, None)
        return SourceQuoted(quoted.found)

    def _answer(self, party: Party, wallet: SyncedWallet, wish: Wish, owner: Owner | None) -> Result:
        match wish:
            case GetBooks():
                return self._books.part(wallet, HERE, wish)
            case GetCoins() | GetNames():
                return listed(wallet, wish)
            case payloads.GetPrice():
                return reports.price(self.datadir)
            case payloads.GetPayments():
                if not has_service(wallet):  # otherwise it follows the chain while a payment is open
                    wallet.sync()
                return reports.payments(wallet, HERE, wish)
            case payloads.GetOverview():
                wallet.sync()
                if wallet.source is not None and not has_service(wallet):
                    holdings.resend(wallet)
                return reports.overview(wallet, HERE, wish.limit)
        reject_viewer(party, "make or change payments")
        with self._instructing:
            wallet.sync()
            at_s, others = self._others.get(wallet.ledger.wallet_id, (0.0, ()))
            wallet.others = others if time.time() - at_s < _OTHERS_S else ()
            return self._instruct(party, wallet, wish, owner)

    def _instruct(self, party: Party, wallet: SyncedWallet, wish: Wish, owner: Owner | None) -> Result:
        match wish:
            case payloads.DraftTransfer():
                require_coordinator(party)
                return self._instructions.draft_payment(wallet, HERE, wish)
            case payloads.QuoteFees():
                return self._instructions.quote_fees(wallet, HERE, wish)
            case payloads.DraftBump():
                return self._instructions.draft_bump(wallet, HERE, wish)
            case payloads.DraftCancel():
                return self._instructions.draft_cancel(wallet, HERE, wish)
            case payloads.ConfirmDraft(token) if owner is not None:
                return self._confirm(party, wallet, token, owner.client)
        raise UsageError("the dashboard does not support this request", code="unknown-verb")

    def _confirm(self, party: Party, wallet: SyncedWallet, token: bytes, keys: UnlockedKeys) -> Result:
        client = _session(party, keys)
        is_urgent = self._instructions.is_urgent(wallet, HERE, payloads.ConfirmDraft(token))
        if party.need_roster().has_had_several_clients and not is_urgent:
            look_at_other_clients(client, wallet)
            self._others[wallet.ledger.wallet_id] = time.time(), wallet.others
        accepted = self._instructions.confirm(wallet, HERE, token, client)
        plan = self._instructions.stored_plan(wallet, HERE, token)
        if not has_service(wallet):
            wallet.locks.release(plan.payment.id)
            name = wallet.known.wallet.charter.name
            threading.Thread(target=self._drive, args=(name, plan, keys), daemon=True).start()
        return accepted

    def _drive(self, name: str, plan: Plan, keys: UnlockedKeys) -> None:
        """Have a payment signed and broadcast as `assent pay` does. Its status says why if that fails."""
        with suppress(ClusterError), named_wallet(ignore, self.datadir, name) as (party, wallet):
            client = _session(party, keys)
            wallet.sync()
            PaymentCommand(wallet, lambda: client, wait_s=_DRIVE_S).settle(plan, until_confirmed=False)


def _session(party: Party, keys: UnlockedKeys) -> ClientSession:
    client = ClientSession(ignore, party, keys, wallets_of_client(party))
    party.leave()
    return client
