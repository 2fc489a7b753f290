"""The client state machine, which requests signatures and proposes wallets. It does no I/O.

States that the coordinator reports are shown but not trusted. A verdict needs its node's signature, a
transaction must fully verify, and a wallet needs valid recovery data and every member's acknowledgement.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Unpack

from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import (
    ENDED,
    ClusterView,
    DrillView,
    KeygenView,
    NodeView,
    SigningView,
    check_versions,
)
from cluster.devices.client_wallets import ClientWallets
from cluster.devices.device import REPEAT_MS, Enrolled
from cluster.devices.dry_run import DryRunVerdicts
from cluster.devices.earlier_requests import read_shown
from cluster.devices.following import Following, needs_resend
from cluster.devices.giving_up import receive_state, settle_drill
from cluster.devices.queries.inquiries import InquiringDevice
from cluster.devices.tag_stops import TagStop, sign_stops
from cluster.devices.withdrawals import Withdrawals, sign_withdrawals
from cluster.protocol.board.moves import is_moved
from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff
from cluster.protocol.machine.step import Now, Outgoing, Step
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.changes.tags import EarlierRequest
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import BadMessage, Message, encode, header_of
from cluster.protocol.messages.kinds import (
    NO_ID,
    Busy,
    Cosigned,
    DryRunRelay,
    Final,
    Hello,
    KeygenFinal,
    KeygenRequest,
    Kind,
    OpenList,
    PartlySigned,
    Request,
    SignedMessage,
    Status,
    StatusQuery,
    WalletShown,
)
from cluster.protocol.messages.spending.activity import Activity
from cluster.protocol.messages.spending.closing import WITHDRAWN
from cluster.protocol.messages.spending.drills import DrillFinal, DrillRequest
from cluster.protocol.messages.spending.offline import BundleReply
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.messages.spending.swaps import SwapsRelay
from cluster.protocol.messages.statements import read_beat
from cluster.protocol.messages.states import StatusState
from cluster.protocol.messages.wallet_relay import WalletRelayReply
from cluster.protocol.records.client.moves import Retirement, RetirementRecord
from cluster.protocol.records.client.own import WithdrawalsSigned
from cluster.protocol.records.journal import (
    CharterRecord,
    ClosedRecord,
    CosigningRecord,
    FinalRecord,
    KeygenFailed,
    RequestRecord,
    WalletComplete,
    WalletRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.requests.drills import DRILL_LIFE_MS, drill_id
from cluster.protocol.requests.subject import Subject, read_once
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet

REQUEST_LIFE_MS = 24 * 3_600_000
"""The default time that a request may wait for its quorum."""

_REPLY_KINDS = frozenset({
    Kind.STATUS, Kind.BUSY, Kind.FINAL, Kind.PARTLY_SIGNED, Kind.KEYGEN_FINAL, Kind.DRILL_FINAL, Kind.OPEN_LIST,
    Kind.WALLET_SHOWN, Kind.TRIAL_RELAY, Kind.SWAPS_RELAY, Kind.WALLET_RELAY_REPLY, Kind.SERVICE_RELAY,
    Kind.EARLIER_REQUEST,
})  # fmt: skip
"""The replies that name what they answer by their request id. Every process of a client receives all of them."""


class Client(InquiringDevice):
    """A client of one cluster. It uses one coordinator at a time, and resends the same request after a failover."""

    FAILOVER_CODES = frozenset({"final-invalid", "parts-invalid", "keygen-acks", "status-verdict"})

    def __init__(self, *, book: ClientWallets, **enrolled: Unpack[Enrolled]) -> None:
        """Create a client with the wallets in `book`, which `ClientWallets.of` loads from its record log."""
        super().__init__(**enrolled)
        self.book = book
        self.signing: dict[bytes, SigningView] = {}
        self.keygen: dict[bytes, KeygenView] = {}
        self.drills: dict[bytes, DrillView] = {}
        self.trials: dict[bytes, DryRunVerdicts] = {}
        self.cluster = ClusterView()
        self._following = Following(self.signing)
        self._follow_shares()

    def start(self, now: Now, entropy: bytes) -> Step:
        """Greet the coordinators. Queries about open requests follow once one has replied."""
        turn = self._turn(now, entropy)
        self._greet_all(turn)
        return turn.step(now.monotonic_ms + REPEAT_MS)

    def request(
        self,
        wallet: Wallet,
        psbt: bytes,
        note: str,
        now: Now,
        entropy: bytes,
        *,
        life_ms: int = REQUEST_LIFE_MS,
        intent: SignedMessage | None = None,
        leaf: str = "",
        names: tuple[ClaimedName, ...] = (),
    ) -> tuple[bytes, Step]:
        """Ask the cluster to sign a PSBT. Return the request id and the `Step` (I/O to do), or raise BadRequest."""
        body = Request(psbt, note, NO_ID, intent, leaf, names=names)
        subject = read_once(wallet, body, self._message_signer.public)
        return self.ask_for(subject, now, entropy, life_ms=life_ms)

    def ask_for(
        self, read: Subject, now: Now, entropy: bytes, *, life_ms: int = REQUEST_LIFE_MS
    ) -> tuple[bytes, Step]:
        """Request signatures for a PSBT parsed by `read_once`, and return the request id and the step.

        The PSBT is cross-checked with a second parser later, before any reply is accepted.
        """
        turn = self._turn(now, entropy)
        nonce = turn.random()
        subject = read.as_in(self.roster).asked_with(nonce)
        outgoing = turn.send(
            Kind.REQUEST,
            self.coordinator,
            subject.body(nonce),
            wallet_id=subject.wallet.wallet_id,
            request_id=subject.request_id,
            life_ms=life_ms,
        )
        message = SignedMessage(outgoing.letter, outgoing.signature)
        turn.store(RequestRecord(now.wall_ms, message), subject.wallet.wallet_id)
        self.signing[subject.request_id] = SigningView(ClientRequest(subject, message, now.wall_ms + life_ms))
        self._note_sent(self.signing[subject.request_id].backoff, now, len(message.letter))
        return subject.request_id, self._said(turn)

    def propose(
        self,
        charter: Charter,
        now: Now,
        entropy: bytes,
        *,
        life_ms: int = REQUEST_LIFE_MS,
        succeeds: bytes | None = None,
    ) -> tuple[bytes, Step]:
        """Ask the nodes to create a wallet. Return the charter's digest and the `Step` (I/O for the caller to do)."""
        turn = self._turn(now, entropy)
        encoded = encode(charter)
        subject = digest(encoded)
        outgoing = turn.send(
            Kind.KEYGEN_REQUEST,
            self.coordinator,
            KeygenRequest(encoded, succeeds),
            wallet_id=charter.wallet_id,
            request_id=subject,
            life_ms=life_ms,
        )
        message = SignedMessage(outgoing.letter, outgoing.signature)
        turn.store(CharterRecord(now.wall_ms, message, encoded), charter.wallet_id)
        self.keygen[subject] = KeygenView(charter, message)
        self._note_sent(self.keygen[subject].backoff, now)
        return subject, self._said(turn)

    def cosign(self, request_id: bytes, additions: Cosigned, now: Now, entropy: bytes) -> Step:
        """Submit the signatures that external cosigners added to a partly signed request."""
        turn = self._turn(now, entropy)
        wallet_id = self.signing[request_id].subject.wallet.wallet_id
        for coordinator in self._turning.all:
            turn.send(Kind.COSIGNED, coordinator, additions, wallet_id=wallet_id, request_id=request_id)
        return self._said(turn)

    def drill(self, wallet: Wallet, copy: bytes, now: Now, entropy: bytes) -> tuple[bytes, Step]:
        """Ask every node for a test signature (drill). `copy` is the hash of a wallet backup for the nodes to check."""
        turn = self._turn(now, entropy)
        body = DrillRequest(turn.random(), now.wall_ms, copy)
        drill = drill_id(wallet.wallet_id, self._message_signer.public, body)
        outgoing = turn.send(
            Kind.DRILL_REQUEST,
            self.coordinator,
            body,
            wallet_id=wallet.wallet_id,
            request_id=drill,
            life_ms=DRILL_LIFE_MS,
        )
        self.drills[drill] = DrillView(
            wallet, SignedMessage(outgoing.letter, outgoing.signature), drill, body
        )
        self._note_sent(self.drills[drill].backoff, now)
        return drill, self._said(turn)

    def start_trial(self, read: Subject, now: Now, entropy: bytes) -> tuple[DryRunVerdicts, Step]:
        """Start a dry run, which asks each node how it would judge a payment without storing or signing anything."""
        turn = self._turn(now, entropy)
        nonce = turn.random()
        subject = read.as_in(self.roster).asked_with(nonce)
        turn.send(
            Kind.TRIAL,
            self.coordinator,
            subject.body(nonce),
            wallet_id=subject.wallet.wallet_id,
            request_id=subject.request_id,
        )
        trial = self.trials[subject.request_id] = DryRunVerdicts(subject)
        return trial, self._said(turn)

    def give_up(self, subject: bytes, now: Now, entropy: bytes) -> Step:
        """Record that a request or proposed wallet failed, so that it is not resumed."""
        turn = self._turn(now, entropy)
        if subject in self.signing:
            view = self.signing[subject]
            code = view.state if view.fault is None else view.fault.code
            turn.store(ClosedRecord(now.wall_ms, subject, code), view.subject.wallet.wallet_id)
        else:
            plan = self.keygen[subject]
            code = next(iter(plan.codes), "keygen-failed")
            turn.store(KeygenFailed(now.wall_ms, subject, NO_ID, code), plan.charter.wallet_id)
        return self._said(turn)

    def close_requests(
        self, wallet_id: bytes, request_ids: Sequence[bytes], now: Now, entropy: bytes
    ) -> Step:
        """Record that these requests are closed, stop following them, and sign their withdrawals."""
        turn = self._turn(now, entropy)
        for request_id in request_ids:
            turn.store(ClosedRecord(now.wall_ms, request_id, WITHDRAWN), wallet_id)
        self._withdraw(wallet_id, request_ids, 0, turn)
        return self._said(turn)

    def send_closes(
        self,
        wallet_id: bytes,
        request_ids: Sequence[bytes],
        now: Now,
        entropy: bytes,
        *,
        expires_at_ms: int = 0,
    ) -> tuple[Withdrawals, Step]:
        """Sign the withdrawals of requests whose closing is already stored, to last until `expires_at_ms` at least."""
        turn = self._turn(now, entropy)
        trouble = self._withdraw(wallet_id, request_ids, expires_at_ms, turn)
        return self.withdrawals(request_ids, trouble), self._said(turn)

    def withdrawals(self, request_ids: Sequence[bytes], trouble: str = "") -> Withdrawals:
        """Return a view of who has confirmed the withdrawals of these requests."""
        return Withdrawals(self.board, self.board_sync, self._turning.all, request_ids, trouble)

    def note_withdrawals_signed(self, now: Now, entropy: bytes) -> Step:
        """Record that this key has signed every recent withdrawal in the log."""
        turn = self._turn(now, entropy)
        turn.store(WithdrawalsSigned(now.wall_ms, self.board.me))
        return self._said(turn)

    def sign_stops(self, stops: Sequence[TagStop], now: Now, entropy: bytes) -> tuple[str, Step]:
        """Sign revocations and withdrawals, which the board delivers. Also return why some could not be, or ""."""
        turn = self._turn(now, entropy)
        return sign_stops(self.board, stops, turn), self._end(turn)

    def write_order(
        self, read: Subject, host: bytes, life_ms: int, now: Now, entropy: bytes
    ) -> tuple[bytes, SignedMessage]:
        """Sign the request for a payment through channels, and return its id too. The caller stores and sends it."""
        turn = self._turn(now, entropy)
        nonce = turn.random()
        topic = Topic(read.wallet.wallet_id, read.asked_with(nonce).request_id)
        return topic.request_id, turn.write(topic, Kind.REQUEST, host, read.body(nonce), life_ms=life_ms)

    def clocks_ahead_ms(self, now: Now) -> dict[bytes, int]:
        """Return how far each coordinator's and online node's clock is ahead of this one, by identity key."""
        beats = {node: seen.beat for node, seen in self.cluster.nodes.items() if seen.reach == "online"}
        nodes = {node: beat.clock_ms - now.wall_ms for node, beat in beats.items() if beat is not None}
        return super().clocks_ahead_ms(now) | nodes

    # Internals.

    @property
    def _may_request(self) -> bool:
        return self.coordinator in self.members.gate.admitted

    def _note_sent(self, backoff: Backoff, now: Now, size: int = 0) -> None:
        """Begin the pause before a resend, unless the request is withheld. That one is due at the greeting."""
        if self._may_request:
            backoff.sent(now.monotonic_ms, size)

    def _end(self, turn: Turn) -> Step:
        """Also record the wallets that the nodes have marked as moved, since those nodes may later be replaced."""
        for entry in self.book.proposed.values():
            if entry.wallet is not None and not entry.is_marked and is_moved(self.board, entry.wallet):
                turn.store(RetirementRecord(turn.now.wall_ms, Retirement.BY_NODES), entry.charter.wallet_id)
        return super()._end(turn)

    def _follow_shares(self) -> None:
        self.book.follow(self.roster)
        for view in self.signing.values():
            view.asked.subject = view.subject.as_in(self.roster)

    def _apply(self, entry: Body, wallet_id: bytes) -> None:
        self.book.apply(entry, wallet_id)
        match entry:
            case CosigningRecord() | FinalRecord() | ClosedRecord() if entry.request_id in self.signing:
                self.signing[entry.request_id].asked.apply(entry)
            case _:
                pass

    def _withdraw(
        self, wallet_id: bytes, request_ids: Sequence[bytes], expires_at_ms: int, turn: Turn
    ) -> str:
        """Stop following requests and sign their withdrawals. Return why some could not be signed, or ""."""
        for request_id in request_ids:
            if (view := self.signing.pop(request_id, None)) is not None and view.final is None:
                view.state, view.codes = StatusState.CLOSED, (WITHDRAWN,)
        try:
            sign_withdrawals(self.board, wallet_id, request_ids, expires_at_ms, turn)
        except ValueError as error:
            return str(error)
        return ""

    def _stalls(self) -> bool:
        """Return True if any request or drill (test signature) is open, so that a failover might help.

        Waiting for an owner's approval counts too, because the coordinator could be withholding that approval.
        """
        drilled = (not drill.over and not drill.rejected for drill in self.drills.values())
        return any(view.open for view in self.signing.values()) or any(drilled)

    def _turned(self) -> None:
        """After a failover, mark open requests and wallet proposals for resending unchanged to the new coordinator."""
        for view in self.signing.values():
            if view.open:
                view.reset_claims()
                view.backoff = Backoff()
        for drill in self.drills.values():
            drill.backoff = Backoff(longest_ms=ATTENDED_PAUSE_MS)
        for plan in self.keygen.values():
            if plan.wallet is None and plan.state not in ENDED:
                plan.state = StatusState.UNSENT
                plan.backoff = Backoff(longest_ms=ATTENDED_PAUSE_MS)

    def _reconnected(self) -> None:
        super()._reconnected()
        self._following.reset()
        for drill in self.drills.values():
            drill.backoff.reset()
        for plan in self.keygen.values():
            plan.backoff.reset()

    def _resend(self, turn: Turn) -> list[Outgoing]:
        if not self._may_request:
            return []
        return self._ask_about(self._following.take_queued(self.coordinator, turn.now), turn)

    def _ask_about(self, views: Sequence[SigningView], turn: Turn) -> list[Outgoing]:
        """Query the status of requests. Return those that the coordinator may lack instead, for resending."""
        again = []
        for view in views:
            if needs_resend(view, self.coordinator, turn.now.wall_ms):
                again.append(Outgoing(self.coordinator, view.request.letter, view.request.signature))
            else:
                topic = Topic(view.subject.wallet.wallet_id, view.subject.request_id)
                turn.send_about(topic, Kind.STATUS_QUERY, self.coordinator, StatusQuery("state"))
        return again

    def _repeat(self, turn: Turn) -> list[Outgoing]:
        """Poll the coordinator about open requests. Return the messages that it has not confirmed, for resending."""
        wall_ms = turn.now.wall_ms
        self._repeat_inquiries(turn)
        if not self._may_request:  # a withheld request must not begin its pause
            self._query("state", turn, self.coordinator)
            return []
        unheard: list[SignedMessage] = []
        asked = []
        polled = self._following.begin_round(self.coordinator, turn.now)
        again = self._ask_about(polled, turn)
        for subject, plan in self.keygen.items():
            if _needs_resend(plan, wall_ms):
                if plan.backoff.is_due(turn.now.monotonic_ms):
                    plan.backoff.sent(turn.now.monotonic_ms)
                    unheard.append(plan.request)
            elif plan.wallet is None and plan.state not in {StatusState.FAILED, StatusState.REJECTED}:
                asked.append((plan.charter.wallet_id, subject))
        for drill in self.drills.values():
            if not drill.over and not drill.rejected and drill.backoff.is_due(turn.now.monotonic_ms):
                drill.backoff.sent(turn.now.monotonic_ms)
                unheard.append(drill.request)
        if not asked and len(again) == len(polled):
            asked.append((NO_ID, NO_ID))  # an empty query serves as a ping
        for wallet_id, request_id in asked:
            self._query("state", turn, self.coordinator, wallet_id=wallet_id, request_id=request_id)
        return again + [Outgoing(self.coordinator, message.letter, message.signature) for message in unheard]

    def _handle(self, message: Message, turn: Turn) -> None:
        request_id = message.header.request_id
        view = self.signing.get(request_id)
        if self.host_news is not None:
            self.host_news.receive(message, self.roster, turn.now.wall_ms)
        match message.body:
            case Hello() as hello:
                if message.header.sender == self.coordinator:
                    self.cluster.heard = self.cluster.greeted = True
                check_versions(hello)
                self._exchanges.receive(message, turn)
            case Activity(entries=[entry]) if view is not None:
                view.votes.add(entry, view.subject, self.roster, turn.now.wall_ms)
            case EarlierRequest(request=shown) if view is not None:
                self._receive_earlier(view, shown, turn)
            case Activity() | ChannelPayload():
                self._exchanges.receive(message, turn)
            case _ if message.header.kind in _REPLY_KINDS and not self._has_asked(request_id):
                self.cluster.heard = True  # it answers another process of this client
            case _:
                self._receive_reply(message, turn)

    def _receive_reply(self, message: Message, turn: Turn) -> None:
        request_id, sender = message.header.request_id, message.header.sender
        view, drill = self.signing.get(request_id), self.drills.get(request_id)
        match message.body:
            case OpenList() | WalletShown() | Status() if self.search and request_id == self.search.question:
                self.search.receive(message, turn)
            case Status() | Busy() as said if sender != self.coordinator:
                self._receive_from_other(request_id, said)
            case Status() | PartlySigned() | Final() as said if view is not None:
                if view.read_again():  # otherwise the two PSBT libraries disagree, and no outcome is accepted
                    before = view.state
                    self._receive(view, said, turn)
                    self._following.answered(
                        view, sender, turn.now.monotonic_ms, is_news=view.state != before
                    )
            case Status() as status if request_id in self.keygen:
                self.keygen[request_id].receive(status)
            case Status(state=StatusState.REJECTED) | DrillFinal() as said if drill is not None:
                self._receive_drill(drill, said, sender, turn)
            case Status() as status:
                self._receive_cluster(status)
            case KeygenFinal() as final if request_id in self.keygen:
                self._receive_wallet(self.keygen[request_id], final, turn)
            case DryRunRelay() as relay if request_id in self.trials:
                self.trials[request_id].receive(relay, self.roster.cluster_id)
            case SwapsRelay() if self._swaps is not None:
                self._swaps.receive(message, turn)
            case WalletRelayReply() as relayed if self._call is not None:
                self._call.receive(sender, relayed)
            case BundleReply() as told:
                self.courier.receive(message, told)
            case Busy():
                self._receive_busy(view)
            case _:
                raise BadMessage("letter-kind", f"unexpected {message.header.kind.name} message at a client")

    def _receive_earlier(self, view: SigningView, shown: SignedMessage, turn: Turn) -> None:
        record = read_shown(shown, view.subject, self.book.by_id, turn.now.wall_ms)
        if record.txid not in view.shown:
            view.shown.add(record.txid)
            turn.store(record, view.subject.wallet.wallet_id)

    def _receive_busy(self, view: SigningView | None) -> None:
        self.trouble = "the coordinator is busy; retrying the request"
        if view is not None:
            view.is_put_off = True

    def _has_asked(self, request_id: bytes) -> bool:
        """Return True if a reply with this request id is meant for this process."""
        tables = (self.signing, self.keygen, self.drills, self.trials)
        return request_id in {NO_ID, *self._questions()} or any(request_id in table for table in tables)

    def _receive(self, view: SigningView, reply: Status | PartlySigned | Final, turn: Turn) -> None:
        """Handle a coordinator's reply about a request. Signatures are verified, and stored only once."""
        subject, at_ms = view.subject, turn.now.wall_ms
        match reply:
            case Status():
                receive_state(self._turning, view, reply, turn.now)
                view.other_releases = tuple(self.members.mismatches().values())
            case PartlySigned():
                view.receive_parts(reply.parts)
                if view.final is None and not view.asked.parts:
                    turn.store(
                        CosigningRecord(at_ms, subject.request_id, view.parts), subject.wallet.wallet_id
                    )
            case Final():
                view.receive_final(reply)
                if view.signed is None:
                    signed = (reply.signatures, reply.signers, reply.transaction)
                    record = FinalRecord(at_ms, subject.request_id, *signed, *subject.next_indexes)
                    turn.store(record, subject.wallet.wallet_id)

    def _receive_wallet(self, plan: KeygenView, final: KeygenFinal, turn: Turn) -> None:
        plan.receive_final(final, self.book.known)
        encoded, wallet_id, at_ms = encode(plan.charter), plan.charter.wallet_id, turn.now.wall_ms
        if self.book.proposed[digest(encoded)].wallet is None:
            turn.store(WalletRecord(at_ms, encoded, final.recovery_data), wallet_id)
            turn.store(WalletComplete(at_ms, final.acks), wallet_id)

    def _receive_drill(self, drill: DrillView, reply: Status | DrillFinal, sender: bytes, turn: Turn) -> None:
        if isinstance(reply, DrillFinal):
            drill.receive(reply, self.roster.cluster_id)
        settle_drill(self._turning, drill, reply, sender, turn)

    def _receive_from_other(self, request_id: bytes, reply: Status | Busy) -> None:
        """Handle a status from a standby coordinator. If it says that the request is open, forget reported failures."""
        if request_id in self.signing and isinstance(reply, Status) and reply.state not in ENDED:
            self.signing[request_id].given_up_by.clear()

    def _receive_cluster(self, status: Status) -> None:
        """Store the coordinator's report of which nodes are online, with each node's signed heartbeat."""
        for node in status.nodes:
            beat = None if node.beat is None else read_beat(node.beat, node.node, self.roster.cluster_id)
            self.cluster.nodes[node.node] = NodeView(node.reach, beat=beat)
        self.cluster.heard = True


def _needs_resend(view: KeygenView, wall_ms: int) -> bool:
    """Return True if a wallet proposal must be resent. Once it has expired, only its status can be queried."""
    return view.state == StatusState.UNSENT and header_of(view.request.letter).expires_at_ms >= wall_ms
