"""The approver's state machine: it lists open requests, verifies them, and signs approvals and rejections.

It does no I/O and trusts only what it can verify. A wallet needs its recovery data and every member's
acknowledgement; a request needs its client's signature and an id that matches the PSBT; verdicts and receipts
need their node's signature. It reads from one coordinator and sends replies to all. Each reply is stored in the
step that sends it, so that a later reply always has a later timestamp.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Unpack

from msgspec.structs import replace

from cluster.devices.approver.approver_records import ApproverRecords
from cluster.devices.approver.person_changes import PolicyChangeViews
from cluster.devices.approver.person_freezes import FreezeRequests, FreezeView
from cluster.devices.approver.person_payees import PersonPayees
from cluster.devices.approver.person_requests import RequestView, sign_rejection, sign_release
from cluster.devices.approver.policy_search import PolicySearch
from cluster.devices.client_views import ENDED, NodeView, check_versions
from cluster.devices.device import REPEAT_MS, Device, Enrolled
from cluster.devices.following import Polling
from cluster.devices.queries.service_call import ServiceCall
from cluster.protocol.board.moves import is_moved
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff
from cluster.protocol.machine.step import Now, Outgoing, Step
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.proposing import answer, propose
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.freezes import RunningFreezes
from cluster.protocol.messages.changes.policies import PolicyQueryRelay
from cluster.protocol.messages.codec import BadMessage, Message, decode, encode, open_inner
from cluster.protocol.messages.kinds import (
    NO_ID,
    ApproverReply,
    Busy,
    FreezeRelay,
    Hello,
    Kind,
    OpenList,
    OpenRequest,
    Propose,
    SignedMessage,
    Status,
    WalletShown,
)
from cluster.protocol.messages.spending.activity import Activity
from cluster.protocol.messages.statements import read_beat
from cluster.protocol.messages.states import StatusState
from cluster.protocol.messages.wallet_relay import WalletRelayReply
from cluster.protocol.payees.known_wallets import KnownWallets
from cluster.protocol.records.journal import ApproverReplyRecord, RequestRecord, WalletComplete, WalletRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.rejections import RejectionRecord
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS, PERSON_LIFE_MS
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.protocol.requests.changes.policy_changes import ReadTexts
from cluster.protocol.requests.passed_freezes import PassedFreeze, verified_freezes
from cluster.protocol.requests.subject import parse_request
from cluster.protocol.roster.roster import RosterError
from cluster.protocol.wallets.charter import Charter, check_charter
from cluster.protocol.wallets.origin import as_in
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.wallet import Wallet, known_keys, read_wallet
from policy.profile.payee_lists import PayeeLists

MAX_FETCHED = 8
"""The maximum number of messages to fetch at once. Each can be 512 kB."""

MAX_REFRESHED = 16
"""The maximum number of fetched requests whose state is queried again with each list. The newest come first."""

MAX_CALLS = 8
"""The maximum number of requests to the wallet service whose replies are awaited. The oldest is dropped first."""

MAX_INDEX = 100_000
"""The highest used address index accepted from a coordinator, since every address up to it must be derived.

The index needs no proof, because it only sets how far the device searches for the wallet's scripts.
"""


class Person(Device):
    """The state machine of an approver: a person who reviews payment requests and approves or rejects them."""

    def __init__(self, *, book: ApproverRecords, read_texts: ReadTexts, **enrolled: Unpack[Enrolled]) -> None:
        """Create an approver. `book` holds the wallets and past decisions loaded from the approver's record log."""
        super().__init__(**enrolled)
        self.book = book
        self.payees = PersonPayees(self.board, self._wallet_name)
        self._identity = enrolled["identity"]
        self.wallets = dict(book.wallets)  # updated with the used indexes that a coordinator reports
        self._fetches: dict[tuple[str, bytes, bytes], Backoff] = {}
        self._urgent = Polling(longest_ms=REPEAT_MS)
        self._undelivered = Polling()
        self._delivered = Polling()
        self.listed: tuple[OpenRequest, ...] | None = None
        self.has_listed = False
        self._listed_wallets: tuple[bytes, ...] = ()
        self.views: dict[bytes, RequestView] = {}
        self._outdated: list[bytes] = []
        self.unread: dict[bytes, str] = {}
        self.wanted: set[bytes] | None = None
        self._ahead_ms: dict[bytes, int] = {}
        self.changes = PolicyChangeViews(self.board, read_texts, self._wallet_name)
        self.freezes = FreezeRequests(self.roster, self._message_signer.public, self._turning)
        self.nodes: dict[bytes, NodeView] = {}
        self.running_freezes: list[PassedFreeze] = []
        self._calls: dict[bytes, ServiceCall] = {}
        self.policy_search: PolicySearch | None = None
        self.board.watch([StatementKind.RECEIPT], self._receipted)
        self._follow_shares()

    def look(self, wanted: Iterable[bytes] | None, now: Now, entropy: bytes) -> Step:
        """Refresh the list of open requests and fetch those with ids in `wanted`, or all if it is None."""
        self.wanted = None if wanted is None else set(wanted)
        self.listed = None
        self.unread.clear()
        self._fetches.clear()
        turn = self._turn(now, entropy)
        self._fetch(turn)
        return self._end(turn)

    def says(self, request_id: bytes, yes: bool, now: Now, entropy: bytes) -> Step:
        """Sign an approval or rejection of a fetched request.

        Raise ValueError if it has expired, if our clock is ahead, or if this device's quota is full.
        """
        view = self.views[request_id]
        if self.clock_differs_ms > 0:
            # No node would accept the reply, and every later reply would have to carry an even later timestamp.
            raise ValueError("this machine's clock is ahead of the coordinators'; correct it")
        spend_id = view.subject.spend_id
        body = ApproverReply(spend_id, yes, max(now.wall_ms, self.book.said_ms.get(spend_id, 0) + 1))
        if view.expires_at_ms <= body.said_at_ms:
            raise ValueError("the request has expired")
        turn = self._turn(now, entropy)
        self._undelivered.hurry(request_id)
        if not yes:
            self._reject(view, body, turn)
            return self._end(turn)
        signed = self._approve(view, body, turn)
        step = self._end(turn) if view.statements else self._said(turn)
        replies = (
            Outgoing(coordinator, signed.letter, signed.signature) for coordinator in self._turning.all
        )
        return self._for_admitted(replace(step, send=(*step.send, *replies)))

    def _reject(self, view: RequestView, body: ApproverReply, turn: Turn) -> None:
        statements = sign_rejection(self.board, view.subject, body.said_at_ms, turn)
        view.says(None, body, tuple(kept.id for kept in statements), len(self._turning.all))
        wallet_id = view.subject.wallet.wallet_id
        if body.spend_id not in self.book.said_ms:  # to recognise the payment if it is signed all the same
            turn.store(RequestRecord(turn.now.wall_ms, view.letter.signed), wallet_id)
        turn.store(RejectionRecord(turn.now.wall_ms, statements[0].signed, False), wallet_id)

    def _approve(self, view: RequestView, body: ApproverReply, turn: Turn) -> SignedMessage:
        releases, wallet_id = sign_release(self.board, view.subject, turn), view.subject.wallet.wallet_id
        signed = self._message_signer.send(
            Kind.PERSON_SAYS,
            self.coordinator,
            body,
            wallet_id=wallet_id,
            request_id=view.subject.request_id,
            expires_at_ms=min(view.expires_at_ms, body.said_at_ms + PERSON_LIFE_MS),
        )
        view.says(signed, body, tuple(kept.id for kept in releases), len(self._turning.all))
        if body.spend_id not in self.book.approved:  # to show a later spend of its coins as a replacement
            turn.store(RequestRecord(turn.now.wall_ms, view.letter.signed), wallet_id)
        turn.store(ApproverReplyRecord(turn.now.wall_ms, signed, 0), wallet_id)
        return signed

    def answer_change(
        self, change_id: bytes, yes: bool, now: Now, entropy: bytes, payees: PayeeLists = ()
    ) -> Step:
        """Consent to or cancel a policy change. Raise ValueError if that is not allowed or is too late."""
        turn = self._turn(now, entropy)
        self.changes.says(change_id, yes, turn, payees)
        return self._end(turn)

    @property
    def known_wallets(self) -> KnownWallets:
        """What this device knows about the wallets that policies and proposals name."""
        return KnownWallets(self.wallets, self.roster, is_moved=lambda wallet: is_moved(self.board, wallet))

    def _wallet_name(self, wallet_id: bytes) -> str:
        return self.known_wallets.name_of(wallet_id)

    def propose_payee(
        self, addresses: Sequence[str], name: str, wallet_id: bytes, now: Now, entropy: bytes
    ) -> Step:
        """Propose a payee to all nodes, as `payees.proposed`. Raise UsageError if that is impossible."""
        return self.propose_to_all(Draft(Action.ADD, tuple(addresses), name, wallet_id), now, entropy)

    def propose_to_all(self, draft: Draft, now: Now, entropy: bytes) -> Step:
        """Make a proposal to all nodes, as `payees.proposed`. Raise UsageError if that is impossible."""
        turn = self._turn(now, entropy)
        self.payees.offer(draft.with_wallet_ids(self.known_wallets), self.roster, turn)
        return self._end(turn)

    def answer_payee(self, proposal_id: bytes, yes: bool, now: Now, entropy: bytes) -> Step:
        """Consent to or cancel a fetched proposal of a payee. Raise ValueError if it is not allowed or too late."""
        turn = self._turn(now, entropy)
        self.payees.reply(self.payees.book.dossiers[proposal_id], yes, self.roster, turn)
        return self._end(turn)

    def propose_members(self, edits: Edits, now: Now, entropy: bytes) -> Step:
        """Propose a change of the roster, and approve it. Raise ValueError if it cannot be made."""
        turn = self._turn(now, entropy)
        # Only a node knows whether a suspension has ended, so a new proposal simply replaces one to end it.
        waiting = (change for change in self.roster_store.open.values() if not change.body.edits.resumed)
        proposal_id = propose(self.roster_store, edits, waiting, self._identity, now.wall_ms, turn.store)
        answer(self.roster_store, proposal_id, True, self._identity, now.wall_ms, turn.store)
        return self._end(turn)

    def answer_members(self, proposal_id: bytes, yes: bool, now: Now, entropy: bytes) -> Step:
        """Approve or refuse a change of the roster, or withdraw one's own. Raise ValueError if it is not open."""
        turn = self._turn(now, entropy)
        answer(self.roster_store, proposal_id, yes, self._identity, now.wall_ms, turn.store)
        return self._end(turn)

    def import_members(self, offer: Offer, now: Now, entropy: bytes) -> Step:
        """Verify and store links, proposals and votes that did not come from the current coordinator."""
        turn = self._turn(now, entropy)
        accept(self.roster_store, offer, now.wall_ms, turn.store)
        return self._end(turn)

    def freeze(
        self, wallet: Wallet | None, wanted_ms: int, now: Now, entropy: bytes
    ) -> tuple[FreezeView, Step]:
        """Ask every node to freeze a wallet, or with None all, for `wanted_ms`. The returned view gets the receipts."""
        turn = self._turn(now, entropy)
        return self.freezes.freeze(wallet, wanted_ms, turn), self._end(turn)

    def look_at_nodes(self, now: Now, entropy: bytes) -> Step:
        """Ask which nodes are online. The answer arrives in `nodes` and `running_freezes`."""
        turn = self._turn(now, entropy)
        if self._greetings.has_greeted(self.coordinator):
            self._query("nodes", turn, self.coordinator)
        return self._end(turn)

    def look_at_policies(self, wallet: Wallet, now: Now, entropy: bytes) -> tuple[PolicySearch, Step]:
        """Ask a wallet's nodes for their policies, until they answer or `policy_search` is set to None."""
        turn = self._turn(now, entropy)
        self.policy_search = PolicySearch(wallet, self._greetings, turn)
        self.policy_search.ask(self.coordinator, turn)
        return self.policy_search, self._end(turn)

    def call_service(self, request: bytes, now: Now, entropy: bytes) -> tuple[ServiceCall, Step]:
        """Send a signed request to the wallet service through every coordinator. The call collects the replies."""
        turn = self._turn(now, entropy)
        coordinators = tuple(key for key in self._turning.all if not self._greetings.is_refused(key))
        call = ServiceCall(turn.random(), request, coordinators)
        self._calls = dict([*self._calls.items(), (call.question, call)][-MAX_CALLS:])
        call.ask(turn)
        return call, self._end(turn)

    @property
    def relays(self) -> tuple[bytes, ...]:
        """The coordinators that have greeted, and so relay an approver's wallet requests."""
        return tuple(filter(self._greetings.has_greeted, self._turning.all))

    @property
    def is_refused(self) -> bool:
        """True if the current coordinator has greeted with another release."""
        return self._greetings.is_refused(self.coordinator)

    @property
    def name(self) -> str:
        """This approver's name in the roster."""
        return self.roster.name_of(self._message_signer.public)

    @property
    def is_shown_replies(self) -> bool:
        """True if the current coordinator has greeted, and so shows the other approvers' replies to a request."""
        return self._greetings.has_greeted(self.coordinator)

    @property
    def is_loaded(self) -> bool:
        """True once every listed wallet and every wanted request has been downloaded or rejected as invalid."""
        return self.listed is not None and not self._missing_wallets() and not self._missing_requests()

    @property
    def clock_differs_ms(self) -> int:
        """How many ms this machine's clock is ahead of the coordinators' clocks. The smallest difference is
        used, because some coordinators may lie about the time.
        """
        return min(self._ahead_ms.values(), key=abs, default=0)

    def use_coordinator(self, coordinator: bytes, now: Now, entropy: bytes) -> Step:
        """Switch to the given coordinator, for example to see open requests that the current one may be hiding."""
        self._turning.turn_to(coordinator, now.monotonic_ms)
        turn = self._turn(now, entropy)
        self._turn_away(turn)
        return self._end(turn)

    # Internals.

    def _turn(self, now: Now, entropy: bytes) -> Turn:
        self.changes.wall_ms = now.wall_ms
        return super()._turn(now, entropy)

    def _follow_shares(self) -> None:
        self.book.follow(self.roster)
        self.wallets.update({key: as_in(self.roster, wallet) for key, wallet in self.wallets.items()})
        for request_id, view in self.views.items():
            members = view.subject.wallet.charter.members
            view.subject = view.subject.as_in(self.roster)
            is_unanswered = view.body is None and view.state not in ENDED  # `_repeat` polls the others
            if is_unanswered and view.subject.wallet.charter.members != members:
                self._outdated.append(request_id)
        for freeze in self.freezes.views.values():
            freeze.wallet = None if freeze.wallet is None else as_in(self.roster, freeze.wallet)

    def _apply(self, entry: Body, wallet_id: bytes) -> None:
        self.book.apply(entry, wallet_id)

    def _turned(self) -> None:
        self._fetches.clear()

    def _reconnected(self) -> None:
        self._undelivered.reset()
        self._delivered.reset()
        for backoff in self._fetches.values():
            backoff.reset()

    def _keeping(self, view: RequestView) -> set[bytes]:
        """Return the nodes that have signed a receipt for each statement of the latest reply."""
        receipts = [self.board.receipts(key) for key in view.statements]
        return set.intersection(*receipts) if receipts else set()

    def _receipted(self, receipts: Sequence[Kept], turn: Turn) -> None:
        """Ask for the state of the requests. A receipt is shown only with that, as they may have just been signed."""
        confirmed = {receipt.subject for receipt in receipts}
        for request_id, view in self.views.items():
            for coordinator in self._turning.all if confirmed.intersection(view.statements) else ():
                wallet_id = view.subject.wallet.wallet_id
                self._query("state", turn, coordinator, wallet_id=wallet_id, request_id=request_id)

    def _to_poll(self, now_ms: int) -> list[bytes]:
        """Choose among the answered requests. Rejections and rescues keep their pace until they are delivered."""
        unsettled = (it for it in self.views.values() if not it.over or it.keeping != self._keeping(it))
        replies = {view.subject.request_id: view.body for view in unsettled if view.body}
        groups: dict[Polling, list[bytes]] = {self._urgent: [], self._undelivered: [], self._delivered: []}
        for request_id in sorted(replies, key=lambda key: replies[key].said_at_ms):
            view = self.views[request_id]
            if view.is_delivered:
                groups[self._delivered].append(request_id)
            elif view.subject.claims_rescue or not replies[request_id].yes:
                groups[self._urgent].append(request_id)
            else:
                groups[self._undelivered].append(request_id)
        return [key for polling, keys in groups.items() for key in polling.choose(keys, now_ms)]

    def _repeat(self, turn: Turn) -> list[Outgoing]:
        """Retry pending queries. Return the approvals that no node has confirmed, for resending."""
        self._fetch(turn)
        self.freezes.ask(turn)
        self._ask_for_policies(turn)
        again = []
        for request_id in self._to_poll(turn.now.monotonic_ms):
            view = self.views[request_id]
            for coordinator in self._turning.all:
                wallet_id = view.subject.wallet.wallet_id
                self._query("state", turn, coordinator, wallet_id=wallet_id, request_id=request_id)
                if view.said is not None and not view.acknowledged_nodes():
                    again.append(Outgoing(coordinator, view.said.letter, view.said.signature))
        return again

    def _resend(self, turn: Turn) -> tuple[Outgoing, ...]:
        """Ask again about the requests whose nodes have changed, since unknown nodes' verdicts were dropped."""
        outdated, self._outdated = self._outdated[-MAX_REFRESHED:], []
        for request_id in dict.fromkeys(key for key in outdated if key in self.views):
            wallet_id = self.views[request_id].subject.wallet.wallet_id
            self._query("state", turn, self.coordinator, wallet_id=wallet_id, request_id=request_id)
        return ()

    def _ask_for_policies(self, turn: Turn) -> None:
        if self.policy_search is not None:
            self.policy_search.ask(self.coordinator, turn)

    def _fetch(self, turn: Turn) -> None:
        """Fetch the list of open requests, then up to MAX_FETCHED missing wallets and requests, with retries."""
        wanted: list[tuple[str, bytes, bytes]] = [
            ("wallet", missing_id, NO_ID) for missing_id in self._missing_wallets()
        ]
        wanted += [("request", entry.wallet_id, entry.request_id) for entry in self._missing_requests()]
        if self.listed is None:
            wanted = [("open", NO_ID, NO_ID)]
        for want, wallet_id, request_id in wanted[:MAX_FETCHED]:
            backoff = self._fetches.setdefault(
                (want, wallet_id, request_id), Backoff(longest_ms=ATTENDED_PAUSE_MS)
            )
            if backoff.is_due(turn.now.monotonic_ms):
                backoff.sent(turn.now.monotonic_ms)
                self._query(want, turn, self.coordinator, wallet_id=wallet_id, request_id=request_id)

    def _missing_wallets(self) -> list[bytes]:
        return [
            wallet_id
            for wallet_id in self._listed_wallets
            if wallet_id not in self.wallets and wallet_id not in self.unread
        ]

    def _missing_requests(self) -> list[OpenRequest]:
        return [
            entry
            for entry in self.listed or ()
            if entry.request_id not in self.views
            and entry.request_id not in self.unread
            and (self.wanted is None or entry.request_id in self.wanted)
        ]

    def _hear_freeze(self, message: Message) -> None:
        if isinstance(message.body, FreezeRelay):
            self.freezes.receive(message.body)

    def _handle(self, message: Message, turn: Turn) -> None:
        request_id, sender = message.header.request_id, message.header.sender
        match message.body:
            case Hello() as hello:
                ahead_ms = turn.now.wall_ms - hello.clock_ms
                self._ahead_ms[sender] = ahead_ms if abs(ahead_ms) > CLOCK_SKEW_MS else 0
                check_versions(hello)
                self._ask_for_policies(turn)
            case Status() as status if request_id in self.views:
                view, about = self.views[request_id], (self._message_signer.public, self.roster.cluster_id)
                view.keeping = self._keeping(view)
                view.receive(status, sender, turn.now.wall_ms, *about)
            case Activity(entries=[entry]) if request_id in self.views:
                view = self.views[request_id]
                view.votes.add(entry, view.subject, self.roster, turn.now.wall_ms)
            case Status(nodes=nodes) if nodes and request_id == NO_ID:
                for node in (node for node in nodes if self.roster.node(node.node)):
                    beat = (
                        None if node.beat is None else read_beat(node.beat, node.node, self.roster.cluster_id)
                    )
                    self.nodes[node.node] = NodeView(node.reach, beat=beat)
            case RunningFreezes(freezes):
                self.running_freezes = verified_freezes(freezes, self.roster)
            case WalletRelayReply() as relayed:
                if request_id in self._calls:
                    self._calls[request_id].receive(sender, relayed)
            case PolicyQueryRelay():
                if self.policy_search is not None:
                    self.policy_search.receive(message)
            case FreezeRelay() as relay:
                self.freezes.receive(relay)
            case _ if sender == self.coordinator:  # lists and requests are read only from the current one
                self._receive_fetched(message, turn)
        self._fetch(turn)

    def _receive_fetched(self, message: Message, turn: Turn) -> None:
        request_id = message.header.request_id
        match message.body:
            case OpenList() as found:
                self._receive_list(found, turn)
            case WalletShown() as shown:
                self._receive_wallet(message.header.wallet_id, shown, turn)
            case Propose(request=request):
                self._receive_request(request_id, request)
            case Status() as status:
                if status.state == StatusState.REJECTED and request_id in {
                    e.request_id for e in self.listed or ()
                }:
                    self.unread[request_id] = next(iter(status.codes), "rejected")
            case Busy():
                self.trouble = "the coordinator is busy; retrying"
            case Activity():
                pass  # about a request that could not be read
            case _:
                raise BadMessage(
                    "letter-kind", f"unexpected {message.header.kind.name} message at an approver"
                )

    def _receive_list(self, found: OpenList, turn: Turn) -> None:
        """Keep the list of requests, note which fetched ones have ended, and ask for the votes on the others."""
        was_asked_for = self.listed is None
        self.listed, self._listed_wallets, self.has_listed = found.requests, found.wallets, True
        for entry in found.requests:
            view = self.views.get(entry.request_id)
            if view is not None and entry.state in ENDED:
                view.state = entry.state
        ended = {*ENDED, StatusState.FINAL}
        unanswered = [view for view in self.views.values() if view.body is None and view.state not in ended]
        for view in unanswered[-MAX_REFRESHED:] if was_asked_for else ():
            wallet_id, request_id = view.subject.wallet.wallet_id, view.subject.request_id
            self._query("state", turn, self.coordinator, wallet_id=wallet_id, request_id=request_id)

    def _receive_wallet(self, wallet_id: bytes, shown: WalletShown, turn: Turn) -> None:
        """Store a wallet that every member has acknowledged. A stored wallet is never replaced."""
        known = self.wallets.get(wallet_id)
        if known is None:
            try:
                charter = decode(shown.charter, Charter)
                check_charter(charter, self.roster, is_made=True)
                if not self.wallets.keys() >= self._awaited_wallets(charter):
                    return  # fetched again once the wallets that its leaves refer to have arrived
                wallet = read_wallet(charter, shown.recovery_data, known_keys(self.wallets))
            except (ValueError, RosterError, KeygenError):
                raise self._unreadable(wallet_id, "wallet-invalid") from None
            if wallet.wallet_id != wallet_id or not wallet.acknowledged(shown.acks):
                raise self._unreadable(wallet_id, "wallet-acks")
            if self._is_of_one_node(charter):
                raise self._unreadable(wallet_id, "wallet-of-one-node")
            at_ms = turn.now.wall_ms
            turn.store(WalletRecord(at_ms, shown.charter, shown.recovery_data), wallet_id)
            turn.store(WalletComplete(at_ms, shown.acks), wallet_id)
            known = self.book.wallets[wallet_id]
        elif encode(known.first_charter) != shown.charter:
            raise BadMessage("wallet-changed", "the charter differs from the stored one with this wallet id")
        used = (min(shown.next_receive, MAX_INDEX), min(shown.next_change, MAX_INDEX))
        self.wallets[wallet_id] = known.with_used(*used)

    def _is_of_one_node(self, charter: Charter) -> bool:
        """Return True if one of several nodes could have made a wallet alone, with its present and former keys.

        Unlike a client, an approver asks for no majority: she shows no address, and her phone cannot import a backup.
        """
        last_in_seat = self.roster_store.history.current.nodes.last_in_seat
        seats = {last_in_seat(member.identity) for member in charter.members}
        return len(seats) == 1 and seats != {last_in_seat(node.identity) for node in self.roster.first.nodes}

    def _awaited_wallets(self, charter: Charter) -> set[bytes]:
        """Return the ids of other wallets to fetch first, because this charter's recovery scripts use their keys."""
        return {
            wallet_id
            for wallet_id in charter.named_wallets
            if wallet_id in self._listed_wallets and wallet_id not in self.unread
        }

    def _unreadable(self, item_id: bytes, code: str) -> BadMessage:
        self.unread[item_id] = code
        return BadMessage(
            code, "a wallet or request from the coordinator failed verification and was skipped"
        )

    def _receive_request(self, request_id: bytes, request: SignedMessage) -> None:
        """Verify and parse a client's signed request, with the same checks as a node."""
        inner = open_inner(request, Kind.REQUEST)
        header = inner.header
        if header.request_id != request_id:
            raise BadMessage("request-id", "the reply contains a different request than the one asked for")
        # A node may request a rescue. Each signer verifies for itself that the spend is one.
        asks = self.roster.role_of(header.sender) in {"client", "node"}
        if not asks or header.cluster_id != self.roster.cluster_id:
            raise self._unreadable(request_id, "request-stranger")
        wallet = self.wallets.get(header.wallet_id)
        if wallet is None:
            if header.wallet_id in self._listed_wallets and header.wallet_id not in self.unread:
                return  # fetched again once the wallet has arrived
            raise self._unreadable(request_id, "request-wallet")
        try:
            subject = parse_request(wallet, inner)
        except BadRequest as bad:
            raise self._unreadable(request_id, bad.code) from None
        if request_id not in self.views:
            state = next((e.state for e in self.listed or () if e.request_id == request_id), "open")
            self.views[request_id] = RequestView(subject, inner, state)
