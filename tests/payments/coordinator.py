"""A simulated coordinator with its nodes. It keeps every request and every signature for ever."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from types import SimpleNamespace

from msgspec import structs
from payments.bitcoin import Bitcoin
from payments.stand_ins import Setting

from assent._client.requests.activity import WalletActivity
from chain.source import ChainTx
from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import NodeView, SigningView
from cluster.devices.queries.activity import ListedRequest
from cluster.process.party import Party
from cluster.protocol.board.votes import Votes
from cluster.protocol.machine.step import Step
from cluster.protocol.messages.codec import Identity, MessageSigner
from cluster.protocol.messages.kinds import NO_ID, Decision, Kind, Request, Verdict
from cluster.protocol.messages.spending.signing import Report
from cluster.protocol.messages.states import StatusState
from cluster.protocol.records.journal import ClosedRecord, FinalRecord, RequestRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.table import note
from cluster.protocol.requests.subject import Signed, Subject
from taproot import SignedTransaction

NODES = ("approve", "ask", "withhold", "refuse", "unproven refusal", "delay", "unreachable")
"""How a request is answered. With `withhold` and `unproven refusal` the nodes sign, and the client is not told."""

_DECISIONS = {"ask": Decision.ASK, "refuse": Decision.REFUSE, "delay": Decision.WAIT, "night": Decision.WAIT}


@dataclass
class Coordinator:
    """The requests that were received and those that were signed, by txid. `on_request` sees each request."""

    setting: Setting
    bitcoin: Bitcoin
    on_request: Callable[[Subject], None]
    nodes: str = "approve"
    lists_activity: bool = True
    expiries_ms: dict[bytes, int] = field(default_factory=dict)  # of the open requests, by id
    seen_ms: dict[bytes, int] = field(default_factory=dict)
    requests: dict[bytes, Subject] = field(default_factory=dict)
    signed: dict[bytes, tuple[ChainTx, Signed]] = field(default_factory=dict)
    tagged: dict[bytes, list[Subject]] = field(default_factory=dict)

    def sign(self, txid: bytes) -> None:
        """Have the nodes sign a request, however late: older nodes do not hear that it was closed."""
        if txid not in self.signed:
            self.signed[txid] = self.setting.sign(self.requests[txid])
            self.bitcoin.learn(self.signed[txid][0])

    def activity(self, client: bytes, is_mined: Callable[[bytes], bool]) -> WalletActivity:
        """Return the open and the signed requests of the other clients, unless the coordinator hides them."""
        listed = []
        for txid, subject in (
            self.requests.items() if self.lists_activity and self.nodes in ("approve", "ask") else ()
        ):
            raw = self.signed[txid][0].raw if txid in self.signed else None
            expires_ms = self.expiries_ms.get(subject.request_id, 0)
            if (
                subject.client != client
                and expires_ms > self.setting.clock.now_s * 1000
                and not (raw and is_mined(raw))
            ):
                listed.append(ListedRequest(subject, expires_ms, Votes(), raw))
        return WalletActivity(tuple(listed), is_complete=True)

    def own_requests(self, client: bytes, is_lost: Callable[[bytes], bool]) -> WalletActivity:
        """Return a client's open and signed requests that it has lost, unless the coordinator hides them."""
        if self.nodes == "unreachable":
            return WalletActivity((), is_complete=False, silent=("coord",))
        listed = []
        for txid, subject in self.requests.items() if self.lists_activity else ():
            raw = self.signed[txid][0].raw if txid in self.signed else None
            expires_ms = self.expiries_ms.get(subject.request_id, 0)
            is_listed = raw or expires_ms > self.setting.clock.now_s * 1000
            if subject.client == client and is_listed and is_lost(subject.request_id):
                seen_ms = self.seen_ms[subject.request_id]
                listed.append(ListedRequest(subject, expires_ms, Votes(), raw, seen_ms))
        return WalletActivity(tuple(listed), is_complete=True)

    def receive(self, request: ClientRequest) -> None:
        self.on_request(request.subject)
        self.judge(request)

    def judge(self, request: ClientRequest) -> None:
        """Keep a request, and sign it if the nodes approve now."""
        subject = request.subject
        self.seen_ms.setdefault(subject.request_id, self.setting.clock.now_s * 1000)
        self.requests[subject.spend.txid], self.expiries_ms[subject.request_id] = (
            subject,
            request.expires_at_ms,
        )
        if self.nodes in ("approve", "withhold", "unproven refusal"):
            self.sign(subject.spend.txid)


class Connection:
    """A client's connection to the coordinator, in place of `ClientConnection` and its protocol machine."""

    silence = "the coordinator does not answer"

    def __init__(self, coordinator: Coordinator, party: Party, identity: Identity) -> None:
        self._coordinator, self._party, self._identity = coordinator, party, identity
        self._wallet_id = coordinator.setting.wallet.wallet_id
        self.client = self.cluster = self.board_sync = self
        self.roster = party.roster
        self.greeted = self.heard = coordinator.nodes != "unreachable"
        self.signing: dict[bytes, SigningView] = {}

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def ask_for(self, read: Subject, now, entropy: bytes, *, life_ms: int) -> tuple[bytes, Step]:
        nonce, expires_ms = self._coordinator.setting.random.randbytes(32), now.wall_ms + life_ms
        subject = read.asked_with(nonce)
        self._check_names_earlier_spends(subject)
        message = MessageSigner(self._identity, self._party.roster.cluster_id, bytes(16)).send(
            Kind.REQUEST,
            NO_ID,
            Request(subject.psbt, subject.note, nonce, None, subject.route.name, subject.tags),
            expires_at_ms=expires_ms,
            wallet_id=self._wallet_id,
            request_id=subject.request_id,
        )
        self.signing[subject.request_id] = SigningView(ClientRequest(subject, message, expires_ms))
        return subject.request_id, self._storing(RequestRecord(now.wall_ms, message))

    def _check_names_earlier_spends(self, subject: Subject) -> None:
        """Nodes may have signed any request in the log, and then refuse one with its tag that does not name it."""
        for tag in () if subject.tags is None else subject.tags.payments:
            earlier = self._coordinator.tagged.setdefault(tag, [])
            for other in earlier:
                is_named = other.spend.txid in (subject.spend.txid, *subject.tags.earlier)
                requests = (
                    (record.body for record in self._party.records if record.kind == "request")
                    if not is_named
                    else ()
                )
                assert not any(other.request_id in body for body in requests), (
                    "the nodes would refuse a retry"
                )
            earlier.append(subject)

    def give_up(self, request_id: bytes, now, entropy: bytes) -> Step:
        return self._storing(ClosedRecord(now.wall_ms, request_id, self.signing[request_id].state))

    def repeat_now(self, now, entropy: bytes) -> Step:
        return Step()  # `wait` delivers every unsent request

    def send_closes(self, wallet_id: bytes, request_ids: Sequence[bytes], *_, **__) -> tuple[object, Step]:
        for request_id in request_ids if self.heard else ():
            self._coordinator.expiries_ms.pop(request_id, None)
        return SimpleNamespace(awaited=(), is_acknowledged=False, trouble=""), Step()

    def sign_stops(self, stops, *_: object) -> tuple[str, Step]:
        return "", Step()  # these nodes have no board, so the client's own records must suffice

    def is_level(self, coordinator: bytes) -> bool:
        return False

    def may_answer(self, coordinator: bytes) -> bool:
        return self.heard

    def _storing(self, body: Body) -> Step:
        return Step((note(body, self._wallet_id),))

    def send(self, *steps: Step) -> None:
        if records := [record for step in steps for record in step.store]:
            self._party.append(records)

    def wait(self, until: Callable[[], bool], timeout_s: float) -> bool:
        for view in self.signing.values() if self.heard else ():
            if view.state == StatusState.UNSENT:
                self._coordinator.receive(view.asked)
            self.answer(view)
        return until()

    def answer(self, view: SigningView) -> None:
        """Give a request its signature, or else the nodes' verdicts."""
        coordinator, subject = self._coordinator, view.subject
        nodes, now_ms = coordinator.nodes, coordinator.setting.clock.now_s * 1000
        if subject.spend.txid in coordinator.signed and nodes not in ("withhold", "unproven refusal"):
            tx, signed = coordinator.signed[subject.spend.txid]
            indexes = subject.next_indexes
            self.send(
                self._storing(
                    FinalRecord(
                        now_ms, subject.request_id, signed.signatures, signed.signers, tx.raw, *indexes
                    )
                )
            )
            view.state, view.final, view.asked.signed = (
                StatusState.FINAL,
                SignedTransaction(tx.raw, tx.txid),
                signed,
            )
            return
        view.state = StatusState.REFUSED if nodes in ("refuse", "unproven refusal") else StatusState.OPEN
        if nodes in _DECISIONS:
            codes = ("policy-hours",) if nodes == "night" else ()
            verdict = Verdict(
                _DECISIONS[nodes], codes, NO_ID, NO_ID, 0, 0, NO_ID, 0, (), (), (), view.asked.expires_at_ms
            )
            if nodes == "night":
                verdict = structs.replace(verdict, report=Report(delay_ends_s=now_ms // 1000 + 3600))
            view.nodes = {node.identity: NodeView("online", verdict) for node in self._party.roster.nodes}
