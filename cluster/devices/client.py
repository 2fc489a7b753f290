"""A client: asks for signatures and proposes wallets, and believes of the answers only what it can check.

A pure machine like the others. What the coordinator says of states is shown as its word; verdicts count as their
node's only with the node's signature, a transaction only when it verifies whole, a wallet only with its recovery
data and every member's acknowledgement.
"""

from __future__ import annotations

from typing import Unpack

from cluster.devices.asked import Asked
from cluster.devices.client_views import (
    ENDED,
    ClusterView,
    DrillView,
    KeygenView,
    NodeView,
    SigningView,
    check_versions,
)
from cluster.devices.device import REPEAT_MS, Device, Enrolled
from cluster.devices.swap_search import SwapSearch
from cluster.devices.trial import Trial
from cluster.devices.wallet_book import WalletBook
from cluster.devices.wallet_search import WalletSearch
from cluster.machine.courier import Courier
from cluster.machine.step import Now, Outgoing, Step
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage, Message, encode, header_of
from cluster.messages.drills import DrillFinal, DrillRequest
from cluster.messages.kinds import (
    NO_ID,
    Busy,
    Cosigned,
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
    TrialRelay,
    WalletShown,
)
from cluster.messages.offline import BundleAsk, BundleTold
from cluster.messages.statements import read_beat
from cluster.messages.states import Told
from cluster.messages.swaps import SwapsRelay
from cluster.records.drills import DrillPassed
from cluster.records.journal import (
    CharterRecord,
    ClosedRecord,
    CosigningRecord,
    FinalRecord,
    KeygenFailed,
    RequestRecord,
    WalletComplete,
    WalletRecord,
)
from cluster.records.log import Body
from cluster.requests.drills import DRILL_LIFE_MS, drill_id
from cluster.requests.subject import Subject, read_once
from cluster.roster.roster import digest
from cluster.wallets.charter import Charter
from cluster.wallets.wallet import Wallet

REQUEST_LIFE_MS = 24 * 3_600_000
"""How long a request may wait for its quorum unless the client says otherwise."""


class Client(Device):
    """One client of one cluster, over one coordinator at a time; what it asks of several is one request."""

    FALSEHOODS = frozenset({"final-invalid", "parts-invalid", "keygen-acks", "status-verdict"})

    def __init__(self, *, book: WalletBook, **enrolled: Unpack[Enrolled]) -> None:
        """Go on from what its records say (`WalletBook.of`)."""
        super().__init__(**enrolled)
        self.book = book
        self.signing: dict[bytes, SigningView] = {}
        self.keygen: dict[bytes, KeygenView] = {}
        self.drills: dict[bytes, DrillView] = {}
        self.trials: dict[bytes, Trial] = {}
        self.cluster = ClusterView()
        self.courier = Courier()
        self.search: WalletSearch | None = None
        self._swaps: SwapSearch | None = None

    def start(self, now: Now, entropy: bytes) -> Step:
        """Say Hello; what is open is asked about once a coordinator has answered."""
        turn = self._turn(now, entropy)
        self._greet(turn)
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
    ) -> tuple[bytes, Step]:
        """Ask for signatures; the request id (32 bytes) and what to say. Raises BadRequest when it makes no sense."""
        subject = read_once(wallet, Request(psbt, note, NO_ID, intent, leaf), self._message_signer.public)
        return self.ask_for(subject, now, entropy, life_ms=life_ms)

    def ask_for(
        self, read: Subject, now: Now, entropy: bytes, *, life_ms: int = REQUEST_LIFE_MS
    ) -> tuple[bytes, Step]:
        """As `request`, for what `read_once` read; the second library reads it while the letter is on its way."""
        turn = self._turn(now, entropy)
        nonce = turn.random()
        subject = read.asked_with(nonce)
        intent = None if subject.intent is None else subject.intent.signed
        outgoing = turn.send(
            Kind.REQUEST,
            self.coordinator,
            Request(subject.psbt, subject.note, nonce, intent, subject.route.name),
            wallet_id=subject.wallet.wallet_id,
            request_id=subject.request_id,
            life_ms=life_ms,
        )
        message = SignedMessage(outgoing.letter, outgoing.signature)
        turn.store(RequestRecord(now.wall_ms, message), subject.wallet.wallet_id)
        self.signing[subject.request_id] = SigningView(Asked(subject, message, now.wall_ms + life_ms))
        return subject.request_id, self._said(turn)

    def propose(
        self, charter: Charter, now: Now, entropy: bytes, *, life_ms: int = REQUEST_LIFE_MS
    ) -> tuple[bytes, Step]:
        """Propose a wallet; the charter's digest (32 bytes) and what to say."""
        turn = self._turn(now, entropy)
        exact = encode(charter)
        subject = digest(exact)
        outgoing = turn.send(
            Kind.KEYGEN_REQUEST,
            self.coordinator,
            KeygenRequest(exact),
            wallet_id=charter.wallet_id,
            request_id=subject,
            life_ms=life_ms,
        )
        message = SignedMessage(outgoing.letter, outgoing.signature)
        turn.store(CharterRecord(now.wall_ms, message, exact), charter.wallet_id)
        self.keygen[subject] = KeygenView(charter, message)
        return subject, self._said(turn)

    def cosign(self, request_id: bytes, said: Cosigned, now: Now, entropy: bytes) -> Step:
        """Hand in what participants that are not nodes added to a partly signed request."""
        turn = self._turn(now, entropy)
        wallet_id = self.signing[request_id].subject.wallet.wallet_id
        for coordinator in self._turning.all:
            turn.send(Kind.COSIGNED, coordinator, said, wallet_id=wallet_id, request_id=request_id)
        return self._said(turn)

    def drill(self, wallet: Wallet, copy: bytes, now: Now, entropy: bytes) -> tuple[bytes, Step]:
        """Ask every node of a wallet to show that it signs; `copy` is what a copy of it comes to (`copy_digest`)."""
        turn = self._turn(now, entropy)
        body = DrillRequest(turn.random(), now.wall_ms, copy)
        drill = drill_id(wallet.wallet_id, self._message_signer.public, body)
        said = turn.send(
            Kind.DRILL_REQUEST,
            self.coordinator,
            body,
            wallet_id=wallet.wallet_id,
            request_id=drill,
            life_ms=DRILL_LIFE_MS,
        )
        self.drills[drill] = DrillView(wallet, SignedMessage(said.letter, said.signature), drill, body)
        return drill, self._said(turn)

    def try_out(self, read: Subject, now: Now, entropy: bytes) -> tuple[Trial, Step]:
        """Ask every node what it would say of this; nothing comes of it, here or there."""
        turn = self._turn(now, entropy)
        nonce = turn.random()
        subject = read.asked_with(nonce)
        turn.send(
            Kind.TRIAL,
            self.coordinator,
            Request(subject.psbt, subject.note, nonce, None, subject.route.name),
            wallet_id=subject.wallet.wallet_id,
            request_id=subject.request_id,
        )
        trial = self.trials[subject.request_id] = Trial(subject)
        return trial, self._said(turn)

    def look_for_wallets(self, now: Now, entropy: bytes) -> tuple[WalletSearch, Step]:
        """Ask every coordinator which wallets the cluster has; what comes of it is in the search."""
        turn = self._turn(now, entropy)
        self.search = WalletSearch(self.roster, turn.random(), self._turning.all)
        self.search.ask(turn)
        return self.search, self._said(turn)

    def look_for_swaps(self, wallet: Wallet, now: Now, entropy: bytes) -> tuple[SwapSearch, Step]:
        """Ask every node, through every coordinator, for the swaps of a wallet."""
        turn = self._turn(now, entropy)
        self._swaps = SwapSearch(wallet, turn.random())
        self._swaps.ask(self._turning.all, turn)
        return self._swaps, self._said(turn)

    def carry(self, ask: BundleAsk, now: Now, entropy: bytes) -> Step:
        """Ask for a bundle, or hand in an offline node's answer; `courier` hears what comes of it."""
        turn = self._turn(now, entropy)
        self.courier.ask(ask, self._turning.all, turn)
        return self._said(turn)

    def give_up(self, subject: bytes, now: Now, entropy: bytes) -> Step:
        """Remember how a request or a proposed wallet ended that came to nothing: it is not gone on with."""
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

    def clocks_ahead_ms(self, now: Now) -> dict[bytes, int]:
        """How far the clocks of coordinators, and of nodes that are there, are ahead of this one."""
        beats = {node: seen.beat for node, seen in self.cluster.nodes.items() if seen.reach == "online"}
        nodes = {node: beat.clock_ms - now.wall_ms for node, beat in beats.items() if beat is not None}
        return super().clocks_ahead_ms(now) | nodes

    # Inside.

    def _apply(self, entry: Body, wallet_id: bytes) -> None:
        self.book.apply(entry, wallet_id)
        match entry:
            case CosigningRecord() | FinalRecord() | ClosedRecord() if entry.request_id in self.signing:
                self.signing[entry.request_id].asked.apply(entry)
            case _:
                pass

    def _stalls(self) -> bool:
        """Something is open; that an owner is being asked is not an excuse, as the answer may be kept back."""
        drilled = (not drill.over and not drill.rejected for drill in self.drills.values())
        return any(view.open for view in self.signing.values()) or any(drilled)

    def _turned(self) -> None:
        """What has not ended goes to the next coordinator as the very same letter."""
        for view in self.signing.values():
            if view.open:
                view.ask_another()
        for plan in self.keygen.values():
            if plan.wallet is None and plan.state not in ENDED:
                plan.state = Told.UNSENT

    def _repeat(self, turn: Turn) -> list[Outgoing]:
        """Ask how things stand; again go the letters that nobody has acknowledged: the same request, not another."""
        wall_ms = turn.now.wall_ms
        if self.search is not None:
            self.search.ask(turn)
        if self._swaps is not None:
            self._swaps.ask(self._turning.all, turn)
        unheard: list[SignedMessage] = []
        asked = []
        for request_id, view in self.signing.items():
            if _is_unheard(view, wall_ms):
                unheard.append(view.request)
            elif view.final is None and view.state not in ENDED:
                asked.append((view.subject.wallet.wallet_id, request_id))
        for subject, plan in self.keygen.items():
            if _is_unheard(plan, wall_ms):
                unheard.append(plan.request)
            elif plan.wallet is None and plan.state not in {Told.FAILED, Told.REJECTED}:
                asked.append((plan.charter.wallet_id, subject))
        unheard += [drill.request for drill in self.drills.values() if not drill.over and not drill.rejected]
        for wallet_id, request_id in asked or [(NO_ID, NO_ID)]:  # a coordinator that answers is there
            self._query("state", turn, self.coordinator, wallet_id=wallet_id, request_id=request_id)
        return [Outgoing(self.coordinator, message.letter, message.signature) for message in unheard]

    def _handle(self, message: Message, turn: Turn) -> None:
        request_id, sender = message.header.request_id, message.header.sender
        view, drill = self.signing.get(request_id), self.drills.get(request_id)
        match message.body:
            case Hello() as hello:
                self.cluster.heard = self.cluster.greeted = True
                check_versions(hello)
            case OpenList() | WalletShown() | Status() if self.search and request_id == self.search.question:
                self.search.receive(message, turn)
            case Status() | Busy() as said if sender != self.coordinator:
                self._overhear(request_id, said)
            case Status() | PartlySigned() | Final() as said if view is not None:
                if view.read_again():  # else, whatever became of it, it is not what this client meant
                    self._receive(view, said, turn)
            case Status() as status if request_id in self.keygen:
                self.keygen[request_id].receive(status)
            case Status(state=Told.REJECTED) | DrillFinal() as said if drill is not None:
                self._receive_drill(drill, said, sender, turn)
            case Status() as status:
                self._receive_cluster(status)
            case KeygenFinal() as final if request_id in self.keygen:
                self._receive_wallet(self.keygen[request_id], final, turn)
            case TrialRelay() as relay if request_id in self.trials:
                self.trials[request_id].receive(relay, self.roster.cluster_id)
            case SwapsRelay() if self._swaps is not None:
                self._swaps.receive(message, turn)
            case BundleTold() as told:
                self.courier.receive(message, told)
            case Busy():
                self.trouble = "the coordinator is busy; the request is repeated"
            case _:
                raise BadMessage("letter-kind", f"a client has no use for a {message.header.kind.name}")

    def _receive(self, view: SigningView, said: Status | PartlySigned | Final, turn: Turn) -> None:
        """What a coordinator says of a request; what its nodes signed is proven, and remembered once."""
        subject, at_ms = view.subject, turn.now.wall_ms
        match said:
            case Status():
                self._receive_state(view, said, turn.now)
            case PartlySigned():
                view.receive_parts(said.parts)
                if view.final is None and not view.asked.parts:
                    turn.store(
                        CosigningRecord(at_ms, subject.request_id, view.parts), subject.wallet.wallet_id
                    )
            case Final():
                view.receive_final(said)
                if view.signed is None:
                    signed = (said.signatures, said.signers, said.transaction)
                    kept = FinalRecord(at_ms, subject.request_id, *signed, *subject.next_indexes)
                    turn.store(kept, subject.wallet.wallet_id)

    def _receive_wallet(self, plan: KeygenView, final: KeygenFinal, turn: Turn) -> None:
        plan.receive_final(final, self.book.known)
        exact, wallet_id, at_ms = encode(plan.charter), plan.charter.wallet_id, turn.now.wall_ms
        if self.book.proposed[digest(exact)].wallet is None:
            turn.store(WalletRecord(at_ms, exact, final.recovery_data), wallet_id)
            turn.store(WalletComplete(at_ms, final.acks), wallet_id)

    def _receive_drill(self, drill: DrillView, said: Status | DrillFinal, sender: bytes, turn: Turn) -> None:
        if isinstance(said, DrillFinal):
            drill.receive(said, self.roster.cluster_id)
        if not drill.over and self._drill_ends(drill, sender):
            self._end_drill(drill, said, turn)

    def _end_drill(self, drill: DrillView, said: Status | DrillFinal, turn: Turn) -> None:
        if isinstance(said, Status):
            drill.reject(next(iter(said.codes), "rejected"))
            return
        drill.over = True
        if drill.whole:
            kept = DrillPassed(turn.now.wall_ms, drill.drill_id, tuple(sorted(drill.proven)))
            turn.store(kept, drill.wallet.wallet_id)

    def _overhear(self, request_id: bytes, said: Status | Busy) -> None:
        """How things stand is the word of the one that is asked; of another, only that it carries a request still."""
        if request_id in self.signing and isinstance(said, Status) and said.state not in ENDED:
            self.signing[request_id].given_up_by.clear()

    def _receive_state(self, view: SigningView, status: Status, now: Now) -> None:
        """How a coordinator says that a request stands; that nothing comes of it, all must say, or nodes sign it."""
        try:
            view.receive(status, now.wall_ms)
        except BadMessage:
            view.ask_another()  # nothing of it counts
            self._turning.doubt(self.coordinator)
            raise
        given_up = view.final is None and (view.state in ENDED or view.hopeless)
        if not given_up:
            view.given_up_by.clear()  # from here on, all must say it anew
        elif not view.is_over(now.wall_ms) and not self._asked_all(view):
            view.ask_another()

    def _drill_ends(self, drill: DrillView, sender: bytes) -> bool:
        """Whether a drill that a coordinator has ended is over: all nodes signed, or nobody else is to be asked."""
        return drill.whole or (sender == self.coordinator and self._asked_all(drill))

    def _asked_all(self, view: SigningView | DrillView) -> bool:
        """Nothing comes of it here; whether the others were asked already. Else the next one is asked now."""
        since = view.given_up_by.setdefault(self.coordinator, self._turning.turned)
        if since < self._turning.turned or len(view.given_up_by) == len(self._turning.all):
            return True
        self._turning.doubt(self.coordinator)
        return False

    def _receive_cluster(self, status: Status) -> None:
        """Who is there: the coordinator's word, and with it each node's own."""
        for node in status.nodes:
            beat = None if node.beat is None else read_beat(node.beat, node.node, self.roster.cluster_id)
            self.cluster.nodes[node.node] = NodeView(node.reach, beat=beat)
        self.cluster.heard = True


def _is_unheard(view: SigningView | KeygenView, wall_ms: int) -> bool:
    """Whether the letter itself must be said again; once it has expired, only its state can be asked for."""
    return view.state == Told.UNSENT and header_of(view.request.letter).expires_at_ms >= wall_ms
