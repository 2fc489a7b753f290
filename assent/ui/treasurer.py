"""An approver's computer in the dashboard. It runs no process, so the dashboard holds its connection."""

from __future__ import annotations

import asyncio
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

from msgspec import to_builtins
from msgspec.structs import replace

from assent._calls import UnlockedKeys
from assent._client.approver import approver
from assent._client.approver.calling import await_answer, start_call
from assent._client.approver.policies import read_policies
from assent._client.rescue.freezes import freeze_as_approver
from assent._client.status.cluster_status import node_report
from assent._device.members.voters import ApproverVoter
from assent.events import Progress, ignore
from assent.ui.member_changes import VERBS, MemberChanges
from assent.ui.notes import Notes
from assent.ui.passphrase import Owner
from assent.ui.seats import Condition, Facts, devices_of, not_allowed
from cluster.admin.control import requests
from cluster.admin.control.payee_requests import RemovePayee
from cluster.admin.control.refusals import OwnView
from cluster.admin.facts import called
from cluster.admin.members.member_views import members_shown
from cluster.admin.policy.node_policies import NodePolicies
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.overruled import own_view
from cluster.admin.signing.request_details import approvals_at_approver
from cluster.devices.approver.person_requests import RequestView
from cluster.devices.queries.service_call import ServiceCall
from cluster.errors import AuthenticationError, ClusterError, PeerError, StateError, UsageError
from cluster.features.pairing.process.carrier import carry
from cluster.features.phone.device.approver.own_freezes import OwnFreezes
from cluster.features.phone.device.approver.person_proposals import propose, reply_to_proposal
from cluster.features.phone.device.approver.person_views import ApproverViews
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import PersonConnection, now
from cluster.process.party import Party, opened
from cluster.protocol.records.log import Record
from cluster.protocol.requests.service.phone_requests import Result, Wish
from cluster.protocol.roster.roster import match_words
from cluster.protocol.wallets.wallet import Wallet
from policy.reading.alarms import MAX_FREEZE_MS

__all__ = ["Treasurer"]


IDLE_S = 600
"""How long the keys are kept after the last request. An open page makes one every few seconds."""

_LOOK_EVERY_S = 2.0
_LOOK_S = 3.0
_LIST_S = 6.0
"""How long the list of hundreds of requests may take on a slow link."""

_GREETING_S = 5.0
_ANSWER_S = 60.0


class Treasurer:
    """The `Seat` and the `Service` of an approver. It is locked until `connect`, and again once no page is open.

    One thread uses the connection. It locks the data directory only while it works, so commands still run.
    """

    def __init__(self, datadir: DataDir, notes: Notes, progress: Progress) -> None:
        self._progress, self._used_s = progress, 0.0
        self._datadir, self._notes, self._thread = datadir, notes, ThreadPoolExecutor(1)
        self._keys: UnlockedKeys | None = None
        self._link: _Link | None = None

    def connect(self, owner: Owner) -> None:
        """Keep the keys with which this device talks to the coordinators."""
        self._keys, self._used_s = owner.keys, time.time()
        threading.Thread(target=self._lock_when_idle, args=(owner.keys,), daemon=True).start()

    def lock(self) -> None:
        """Forget the keys, and disconnect."""
        self._keys = None
        self._thread.submit(self._disconnect).result()

    def require_unlocked(self) -> UnlockedKeys:
        """Return the keys. Raise AuthenticationError if the owner has not typed the passphrase."""
        if (keys := self._keys) is None:
            raise AuthenticationError("the dashboard is locked", code="dashboard-locked")
        return keys

    def refusals(self) -> OwnView:
        """Return what this approver has refused lately."""
        return self._run(_Link.refusals)

    def condition(self) -> Condition:
        """Return how the nodes are, according to the coordinator."""
        return Condition("locked") if self._keys is None else self._run(_Link.condition)

    def ask(self, request: Mapping[str, object], owner: Owner | None) -> Facts:
        """Answer a request as an approver's phone does."""
        if request.get("do") == "freeze" and (busy := self._link) is not None:
            busy.has_freeze_waiting = True
        return self._run(lambda link: link.ask(request, is_proven=owner is not None))

    def wallet(self, name: str) -> Wallet:
        """Return a wallet that this device has verified."""
        return self._run(lambda link: link.wallet(name))

    def call(self, name: str, wish: Wish, owner: Owner | None = None) -> tuple[bytes, Result]:
        """Send a request to the wallet service, which lets an approver only read."""
        call, deadline_s = self._run(lambda link: link.start_call(name, wish)), time.monotonic() + _ANSWER_S
        while (answer := self._run(lambda link: link.answer_to(call))) is None:
            if time.monotonic() > deadline_s - (0 if call.replies else _ANSWER_S - 2 * _LOOK_S):
                raise PeerError("the first device does not answer", code="first-device-unreachable")
        return answer

    def policies(self, name: str) -> NodePolicies:
        """Ask a wallet's nodes for their policies. A freeze ends the wait."""
        return self._run(
            lambda link: read_policies(link.connection, link.wallet(name), lambda: link.has_freeze_waiting)
        )

    def connected[T](self, task: Callable[[PersonConnection], T]) -> T:
        """Run one of an approver's workflows on the connection."""
        return self._run(lambda link: task(link.connection))

    def _lock_when_idle(self, keys: UnlockedKeys) -> None:
        while self._keys is keys:
            if time.time() - self._used_s > IDLE_S:
                return self.lock()
            time.sleep(_LOOK_EVERY_S)
        return None

    def _run[T](self, task: Callable[[_Link], T]) -> T:
        if time.time() - self._used_s > IDLE_S:  # the computer has just woken up
            self._keys = None
        self._used_s = time.time()
        return self._thread.submit(self._work, task).result()

    def _work[T](self, task: Callable[[_Link], T]) -> T:
        if self._link is not None and (self._keys is None or self._link.person.next_roster is not None):
            self._disconnect()
        keys = self.require_unlocked()
        link = self._link = self._link or _Link(self._datadir, keys, self._notes, self._progress)
        try:
            with link.unlocking():
                return task(link)
        except StateError as error:
            if error.code != "request-closed":  # the state machine may be ahead of the stored records
                self._disconnect()
            raise

    def _disconnect(self) -> None:
        link, self._link = self._link, None
        if link is not None:
            link.resources.close()


class _Link:
    """One connection to the coordinators, with what it has fetched."""

    has_freeze_waiting = False
    """Set by another thread. A fetch then ends, so that the freeze goes out."""

    def __init__(self, datadir: DataDir, keys: UnlockedKeys, notes: Notes, progress: Progress) -> None:
        with ExitStack() as stack:
            with opened(datadir, "person") as party:
                self.connection = stack.enter_context(PersonConnection(party, keys, carry))
            stack.callback(party.close)
            self.resources = stack.pop_all()
        self.party: Party = party
        self.person, self._keys = self.connection.person, keys
        self._progress, self._known = progress, set(self.person.wallets)
        self._records: list[Record] = []
        self._answered, self._freezes = Answered(party.part.identity), OwnFreezes(notes)
        self._freezes.restore(self.person, now().wall_ms)
        self._look_at_s = 0.0
        self._fault = ""
        self._member_changes = MemberChanges()

    @contextmanager
    def unlocking(self) -> Iterator[None]:
        """Leave the data directory to commands after the block."""
        try:
            yield
        finally:
            self.party.leave()

    def refusals(self) -> OwnView:
        self._look()
        signed = {view.subject.spend.txid_hex for view in self.person.views.values() if view.state == "final"}
        transfers = own_view(self._views.answered, self.person.wallets, now().wall_ms).transfers
        return OwnView([replace(one, is_signed=one.is_signed or one.txid in signed) for one in transfers])

    @property
    def _views(self) -> ApproverViews:
        answered = self._answered.catch_up(self._records)
        return ApproverViews(self.person, self._records, answered, self._freezes, now().wall_ms)

    def _concerns_her(self, view: RequestView) -> bool:
        approvals = approvals_at_approver(self.person, view)
        return approvals.wait_for(self.person.name) or bool(
            approvals.delayed
        )  # a delay is her time to object

    def _catch_up(self) -> None:
        """Read the records that this connection or a command has added, and store the state of the freezes."""
        self.party.enter()
        self._records += self.party.store.read(len(self._records))
        asyncio.run(self._freezes.store(self.person, now().wall_ms))
        for wallet_id in self.person.wallets.keys() - self._known:
            wallet = self.person.wallets[wallet_id]
            title = approver.wallet_title(wallet, self.person.roster)
            words = match_words("wallet", wallet.recovery_data)
            self._progress(approver.WalletFirstSeen(title, tuple(words)))
            self._known.add(wallet_id)

    def condition(self) -> Condition:
        self._look()
        if self._fault:
            return Condition("down", faults=(self._fault,))
        name_of, wall_ms = self.person.roster.name_of, now().wall_ms
        reports = (node_report(name_of(key), node, wall_ms) for key, node in self.person.nodes.items())
        return Condition("up", devices_of(reports))

    def ask(self, request: Mapping[str, object], *, is_proven: bool) -> Facts:
        if request.get("do") == "freeze":  # it must not wait until the open requests have been fetched
            self.has_freeze_waiting = False
            return self._freeze(requests.FreezeWallet.from_json(request))
        self._look()
        match request.get("do"):
            case "remove-payee":
                return self._remove_payee(RemovePayee.from_json(request), is_proven=is_proven)
            case "answer":
                return self._answer(requests.Decide.from_json(request), is_proven=is_proven)
            case "pending":  # a receipt or a vote shows an answer from the terminal, or from before a restart
                views, me = self._views, self.person.name
                unrejected = (it for it in views.unanswered() if it.votes.replies().get(me) is not False)
                asked = (view for view in unrejected if not view.receipts or views.has_lapsed(view))
                return views.pending(request, list(filter(self._concerns_her, asked)))
            case verb if verb in VERBS:
                return self._member_changes.ask(ApproverVoter(self.connection), request, is_proven=is_proven)
            case "members":
                shown = members_shown(self.person.roster_store, self.person.members, wall_ms=now().wall_ms)
                return dict(to_builtins(shown))
        if (reply := self._views.read(request)) is None:
            raise not_allowed()
        return reply

    def wallet(self, name: str) -> Wallet:
        self._look()
        return called(name, self.person.wallets.values())

    def start_call(self, name: str, wish: Wish) -> ServiceCall:
        wallet_id = self.wallet(name).wallet_id
        self._await_relay()
        return start_call(self.connection, wallet_id, wish)

    def _await_relay(self) -> None:
        """Wait for a coordinator's greeting, which says whether it relays requests. Raise PeerError if none does."""
        person = self.person
        if not self._fault and not person.relays:
            self.connection.wait(lambda: bool(person.relays) or person.is_refused, _GREETING_S)
        if self._fault or not (person.relays or person.is_refused):
            raise PeerError("the first device does not answer", code="first-device-unreachable")
        if not person.relays:
            raise PeerError(person.members.gate.text(person.coordinator), code="upgrade-needed")

    def answer_to(self, call: ServiceCall) -> tuple[bytes, Result] | None:
        """Wait a moment, and return the verified answer if it has come. Raise PeerError if none will."""
        return await_answer(self.connection, call, 0.2)

    def _look(self) -> None:
        """Fetch the open requests and proposals from each coordinator, unless that was just done."""
        if (started_s := time.monotonic()) < self._look_at_s or self.has_freeze_waiting:
            return
        connection, person = self.connection, self.person
        try:
            for _ in connection.rounds(until=lambda: self.has_freeze_waiting):
                connection.send(person.look(None, now(), os.urandom(32)))
                # Once the coordinator is known to be away, the page must not wait for it again and again.
                connection.wait(
                    lambda: self.has_freeze_waiting or self._is_loaded(), 0.2 if self._fault else _LOOK_S
                )
                if person.has_listed and not self._fault:
                    connection.wait(
                        lambda: self.has_freeze_waiting or person.listed is not None, _LIST_S - _LOOK_S
                    )
                if self.has_freeze_waiting:
                    return
            self._fault = "" if person.listed is not None else "coordinator-unreachable"
            connection.send(person.look_at_nodes(now(), os.urandom(32)))
        except ClusterError as error:
            if isinstance(error, StateError):
                raise
            self._fault = error.code
        self._catch_up()
        # A look holds the only thread, so a slow link or a backlog gets at most half of the time.
        took_s = time.monotonic() - started_s
        self._look_at_s = time.monotonic() + max(_LOOK_EVERY_S, min(took_s, _LIST_S))

    def _is_loaded(self) -> bool:
        person = self.person
        return person.is_loaded and person.has_proposals

    def _answer(self, decision: requests.Decide, *, is_proven: bool) -> Facts:
        if decision.yes and not is_proven:
            raise AuthenticationError("this needs the device's passphrase", code="passphrase-required")
        if (view := self.person.views.get(decision.id)) is None:
            self.connection.send(reply_to_proposal(self.person, decision, now(), os.urandom(32)))
            self._catch_up()
            return {"answered": decision.yes, "about": self._views.proposals.find(decision.id.hex())[0]}
        approver.send_reply(self.connection, view, ignore, approve=decision.yes)
        self._catch_up()
        if view.fault:
            approver.check_delivered(view, self.person.roster, approve=decision.yes)
        return {"answered": decision.yes, "about": self._views.describe(view)}

    def _remove_payee(self, request: RemovePayee, *, is_proven: bool) -> Facts:
        if not is_proven:
            raise AuthenticationError("this needs the device's passphrase", code="passphrase-required")
        self.connection.send(propose(self.person, request, now(), os.urandom(32)))
        self._catch_up()
        return self._views.proposals.proposed()

    def _freeze(self, request: requests.FreezeWallet) -> Facts:
        if not 0 < request.everywhere_ms <= MAX_FREEZE_MS:
            raise UsageError("everywhere_ms must be above 0 and at most 30 days", code="invalid-field")
        frozen, *_ = freeze_as_approver(
            self.connection, self.person.roster, [request.wallet], request.everywhere_ms
        )
        self._catch_up()
        return {"wallet": frozen.wallet, **self._views.freeze_facts(self.wallet(frozen.wallet))}
