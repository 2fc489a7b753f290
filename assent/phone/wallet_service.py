"""Answers the signed requests of phones and of nodes' owners, at the client that serves them.

A device may label only the addresses that it was handed lately, so that a stolen one cannot rewrite the history.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from assent._client.addresses.addresses import hand_out_address
from assent._client.addresses.lanes import lane_for_newcomer
from assent._client.datadir.records import wallets_of_client
from assent._client.members.roster_stores import node_beside
from assent._client.payments.repeats.other_clients import look_at_other_clients
from assent._client.session import ClientSession
from assent._client.status.node_alarms import is_often_brief, worth_telling
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import Progress
from assent.node import Node
from assent.phone import reports
from assent.phone.books import BooksParts
from assent.phone.channels import channels_shown
from assent.phone.instructions import DeviceInstructions
from assent.phone.lightning import DeviceLightning, Fetched
from assent.phone.lists import listed
from assent.phone.tokens import Tokens
from cluster.devices.client_wallets import Proposed
from cluster.errors import ClusterError, Refused, StateError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import process_at
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import Keys
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES
from cluster.protocol.requests.service import wallet_payloads as payloads
from cluster.protocol.requests.service.alarm_payloads import MAX_ALARMS, GetNodeAlarms, NodeAlarm, NodeAlarms
from cluster.protocol.requests.service.books_payloads import GetBooks
from cluster.protocol.requests.service.channel_payloads import ChannelsShown, GetChannels
from cluster.protocol.requests.service.invoice_payloads import (
    CancelInvoice,
    GetLightning,
    InvoiceWishes,
    LightningShown,
    MakeInvoice,
    PayQuoted,
    QuoteInvoice,
    QuoteSource,
)
from cluster.protocol.requests.service.list_payloads import ListWish
from cluster.protocol.requests.service.phone_requests import (
    PhoneRequest,
    Result,
    Wish,
    needs_owner,
    read_phone_request,
    write_result,
)
from cluster.protocol.roster.roster import Roster
from taproot import RECEIVE, WalletPath

__all__ = ["PhoneWalletService"]

_Report = payloads.GetOverview | payloads.GetPayments | payloads.GetStanding
_Reading = _Report | GetBooks | ListWish
_Receiving = payloads.GetToken | payloads.TakeAddress | payloads.LabelAddress
_Instructing = payloads.DraftTransfer | payloads.DraftCancel | payloads.DraftBump | payloads.ConfirmDraft
_AboutWallet = _Reading | _Receiving | _Instructing | payloads.QuoteFees

_MAX_LABELLED = 32
"""How many of its latest addresses a device may label."""

_MAX_RELABELS = 50
"""How often a device may label one address, since each time adds a record."""

_MAX_RESULT_BYTES = MAX_RELAYED_BYTES - 1024
"""The largest result that still fits into a message once it is signed."""


@dataclass(slots=True)
class PhoneWalletService:
    """Answers other devices' requests to show a wallet, hand out an address, pay or cancel.

    It only stores instructions. The wallet service's driver then requests and broadcasts them like any others.
    `payers` names the nodes that may pay and cancel. None allows every node of the wallet. `barred()` returns the
    identity keys that the owner of this device has suspended. Such a node may only look, and such an approver may not.

    An approver's phone may only view the wallet. All payments are requested under this client's name, so if an
    approver could pay, no policy could stop them from approving their own payment.
    """

    progress: Progress
    datadir: DataDir
    keys: Keys
    roster: Roster
    payers: Collection[str] | None = None
    barred: Callable[[], Collection[bytes]] = frozenset
    _instructions: DeviceInstructions = field(default_factory=DeviceInstructions)
    _books: BooksParts = field(default_factory=BooksParts)
    _quotes: Tokens[Fetched] = field(default_factory=Tokens)
    _addresses: Tokens[payloads.AddressTaken | None] = field(default_factory=Tokens)
    _handed: dict[tuple[bytes, str], deque[int]] = field(default_factory=dict)
    _relabels: Counter[tuple[bytes, int]] = field(default_factory=Counter)

    def answer(self, message: bytes) -> bytes:
        """Return the signed answer to a device's request. Raise AuthenticationError if it is not authentic.

        An error that leaves a confirmation undecided is raised as well. If it were signed, a coordinator could show it
        as a refusal, and replay the request before or afterwards.
        """
        sender, request = read_phone_request(message, self.roster)
        try:
            result = self._handle(sender, request)
            if len(encode(result)) > _MAX_RESULT_BYTES:
                raise UsageError(
                    "the answer is too large; run this on the first device", code="relay-too-large"
                )
        except ClusterError as error:
            if needs_owner(request.wish) and error.code != "not-a-payer":
                raise
            result = reports.failed(error)
        return write_result(result, message, self.keys.identity())

    def _handle(self, sender: bytes, request: PhoneRequest) -> Result:
        wish = request.wish
        if self.roster.role_of(sender) == "person":
            self._check_approver(sender, request.wallet_id)
        if isinstance(wish, payloads.GetLane):
            return self._lane(sender, request.wallet_id)
        if isinstance(wish, payloads.GetPrice):
            return reports.price(self.datadir)
        if isinstance(wish, GetNodeAlarms):
            return _node_alarms(self.datadir) if self._may_look(sender) else NodeAlarms(())
        if isinstance(wish, GetChannels):
            may_look = self._may_look(sender)
            return channels_shown(self.datadir, self.keys) if may_look else ChannelsShown(())
        if isinstance(wish, InvoiceWishes):
            return self._lightning(sender, request.wallet_id, wish)
        return self._use_wallet(sender, request.wallet_id, wish)

    def _check_approver(self, sender: bytes, wallet_id: bytes) -> None:
        """Refuse an approver who is suspended here or does not count in the wallet, such as one who has left."""
        self._check_not_barred(sender)
        if not self.roster.standing(sender, wallet_id).may_act:
            raise Refused(
                f"{self.roster.name_of(sender)} does not count in this wallet; see `assent member list`",
                code="not-a-payer",
            )

    def _use_wallet(self, sender: bytes, wallet_id: bytes, wish: _AboutWallet) -> Result:
        device = self.roster.name_of(sender)
        with self._opened(wallet_id) as wallet:
            self._check_allowed(wallet, sender, wish)
            if isinstance(wish, GetBooks):
                return self._books.part(wallet, device, wish)
            if isinstance(wish, ListWish):
                return listed(wallet, wish)
            if isinstance(wish, _Report):
                return _report(wallet, device, wish)
            if isinstance(wish, payloads.GetToken):
                return payloads.Token(self._addresses.issue(wallet, device, None))
            if isinstance(wish, payloads.TakeAddress):
                return self._take_address(wallet, device, wish)
            if isinstance(wish, payloads.LabelAddress):
                return self._label_address(wallet, device, wish)
            wallet.sync()
            if isinstance(wish, payloads.QuoteFees):
                return self._instructions.quote_fees(wallet, device, wish)
            return self._instruct(wallet, device, wish)

    def _lane(self, sender: bytes, wallet_id: bytes) -> payloads.LaneGiven:
        with opened(self.datadir, "client") as party:
            entry = _entry_of(party, wallet_id)
            if not party.need_roster().standing(sender, wallet_id).may_act:
                raise Refused(
                    "too few of the wallet's nodes have admitted this device", code="no-address-lane"
                )
            lane = lane_for_newcomer(party, entry, sender)
        used = KnownWallet.of(entry).wallet.next_indexes
        return payloads.LaneGiven(lane.slot, lane.count, lane.start, *used, entry.made_ms)

    def _may_look(self, sender: bytes) -> bool:
        """Return True if a device may read any wallet. It may then see the channels, of which no phone is a member."""
        with opened(self.datadir, "client") as party:
            charters = [entry.charter for entry in wallets_of_client(party).wallets.values()]
        is_member = any(charter.participant(sender) is not None for charter in charters)
        return is_member or self.roster.role_of(sender) == "person"

    def _lightning(self, sender: bytes, wallet_id: bytes, wish: InvoiceWishes) -> Result:
        """Let a channel wallet's members use it, and the owner's phone, which cannot be a member."""
        from cluster.protocol.wallets.channel_shape import PHONE_ROLE  # imported late: it loads channel code

        name, may_look = self.roster.name_of(sender), self._may_look(sender)
        if isinstance(wish, GetLightning) and not may_look:
            return LightningShown(())
        is_phone = any(node.identity == sender and node.role == PHONE_ROLE for node in self.roster.nodes)

        def check(wallet: SyncedWallet) -> None:
            is_allowed = may_look
            if isinstance(wish, MakeInvoice | CancelInvoice | QuoteInvoice | QuoteSource | PayQuoted):
                is_allowed &= is_phone or wallet.known.wallet.charter.participant(sender) is not None
                self._check_not_barred(sender)
            if isinstance(wish, QuoteInvoice | QuoteSource | PayQuoted):
                is_allowed &= self.payers is None or name in self.payers
            if not is_allowed:
                raise _not_a_payer(name)

        with opened(self.datadir, "client") as party:
            named = _entry_of(party, wallet_id).charter.name
        return DeviceLightning(self.datadir, self.keys, name, check, self._quotes).answer(named, wish)

    def _check_allowed(self, wallet: SyncedWallet, sender: bytes, wish: Wish) -> None:
        name, is_member = (
            self.roster.name_of(sender),
            wallet.known.wallet.charter.participant(sender) is not None,
        )
        if isinstance(wish, _Reading):
            is_allowed = is_member or self.roster.role_of(sender) == "person"
        else:
            is_allowed = is_member and (
                isinstance(wish, _Receiving) or self.payers is None or name in self.payers
            )
        if not is_allowed:
            raise _not_a_payer(name)
        if not isinstance(wish, _Reading):
            self._check_not_barred(sender)

    def _check_not_barred(self, sender: bytes) -> None:
        # The nodes see only this client's name on a payment, so their own suspensions would not stop it.
        if sender in self.barred():
            name = self.roster.name_of(sender)
            raise Refused(
                f"{name} is suspended at the device that runs the wallet service; see `assent member list` there",
                code="member-suspended",
            )

    def _instruct(
        self,
        wallet: SyncedWallet,
        device: str,
        wish: _Instructing,
    ) -> Result:
        if self.roster.has_had_several_clients and not self._instructions.is_urgent(wallet, device, wish):
            look_at_other_clients(self._session(wallet), wallet)
        match wish:
            case payloads.DraftTransfer():
                return self._instructions.draft_payment(wallet, device, wish)
            case payloads.DraftCancel():
                return self._instructions.draft_cancel(wallet, device, wish)
            case payloads.DraftBump():
                return self._instructions.draft_bump(wallet, device, wish)
        client = self._session(wallet)
        try:
            return self._instructions.confirm(wallet, device, wish.token, client)
        except ClusterError as error:
            return reports.failed(error)

    def _session(self, wallet: SyncedWallet) -> ClientSession:
        party = wallet.ledger.party
        assert party is not None  # the service runs on a client
        with wallet.ledger.locked():
            return ClientSession(self.progress, party, self.keys, wallets_of_client(party))

    def _take_address(self, wallet: SyncedWallet, device: str, wish: payloads.TakeAddress) -> Result:
        """Hand out an address once for each token, so that replays cannot use up the gap limit."""
        if (taken := self._addresses.find(wallet, device, wish.token)) is None:
            assert wallet.ledger.party is not None  # the service runs on a client
            wallet.sync()
            new = hand_out_address(wallet.ledger.party, wallet, for_device=True, below=wish.below)
            warning = reports.short("; ".join(filter(None, (new.theft, new.warning))))
            taken = payloads.AddressTaken(new.index, warning, new.is_old_copy, new.is_reused)
            self._addresses.update(wallet, device, wish.token, taken)
            if not new.is_reused:  # a new label would rename the earlier payments
                self._handed_to(wallet, device).append(new.index)
                if wish.label:
                    wallet.labels.put("addr", new.address, wish.label)
        return taken

    def _label_address(self, wallet: SyncedWallet, device: str, wish: payloads.LabelAddress) -> Result:
        """Label an address that `device` was handed, so that a stolen one cannot rewrite the history's labels."""
        if (taken := self._addresses.find(wallet, device, wish.token)) is None:
            if wish.index not in self._handed_to(wallet, device):
                raise Refused("this address was not handed to this device lately", code="not-own-address")
            self._relabels[wallet.ledger.wallet_id, wish.index] += 1
            if self._relabels[wallet.ledger.wallet_id, wish.index] > _MAX_RELABELS:
                raise Refused("this address was labelled too often; take a new one", code="not-own-address")
            taken = payloads.AddressTaken(wish.index)
            self._addresses.update(wallet, device, wish.token, taken)
            wallet.labels.put("addr", wallet.book.wallet.address(WalletPath(RECEIVE, wish.index)), wish.label)
        return taken

    def _handed_to(self, wallet: SyncedWallet, device: str) -> deque[int]:
        return self._handed.setdefault((wallet.ledger.wallet_id, device), deque(maxlen=_MAX_LABELLED))

    @contextmanager
    def _opened(self, wallet_id: bytes) -> Iterator[SyncedWallet]:
        with opened(self.datadir, "client") as party:
            wanted = KnownWallet.of(_entry_of(party, wallet_id))
            with open_wallet(self.progress, self.datadir, wanted, party) as wallet:
                yield wallet


def _node_alarms(client: DataDir) -> NodeAlarms:
    """Return the lasting alarms of the node beside a client, or none if no such node runs."""
    node = node_beside(client)
    raised = Node(node).status().heads.alarms if node and process_at(node.control_socket) else ()
    lasting = (alarm for alarm in worth_telling(raised) if not is_often_brief(alarm))
    return NodeAlarms(tuple(NodeAlarm(alarm.code, alarm.about) for alarm in lasting)[:MAX_ALARMS])


def _entry_of(party: Party, wallet_id: bytes) -> Proposed:
    for entry in wallets_of_client(party).wallets.values():
        if entry.charter.wallet_id == wallet_id:
            return entry
    raise StateError(
        "the client that this device asks does not have this wallet yet; run `assent wallet take` there",
        code="unknown-wallet",
    )


def _not_a_payer(name: str) -> Refused:
    return Refused(
        f"{name} may not pay from this wallet; see `assent client allow` on the client's computer, "
        "and `door.payers` in the coordinator's config.yaml",
        code="not-a-payer",
    )


def _report(wallet: SyncedWallet, device: str, wish: _Report) -> Result:
    """Answer a request that changes nothing. Those that devices repeat every second do not sync the wallet."""
    if isinstance(wish, payloads.GetStanding):
        return reports.standing(wallet, device, wish)
    if not isinstance(wish, payloads.GetPayments) or wish.sync:
        wallet.sync()
    if isinstance(wish, payloads.GetPayments):
        return reports.payments(wallet, device, wish)
    return reports.overview(wallet, device, wish.limit)
