"""An approver's phone. It verifies each request itself and signs an approval or rejection, but holds no key share."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property, partial
from typing import TYPE_CHECKING

from cluster.admin.control.payee_requests import ProposePayee, RemovePayee
from cluster.admin.control.request_fields import text_of
from cluster.admin.control.requests import Decide, FreezeWallet
from cluster.admin.facts import all_called, called
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.request_details import approvals_at_approver
from cluster.devices.approver.approver_records import ApproverRecords
from cluster.devices.approver.person import Person
from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.features.phone.device.approver.own_freezes import OwnFreezes
from cluster.features.phone.device.approver.person_proposals import (
    proposals_stamp,
    propose,
    reply_to_proposal,
)
from cluster.features.phone.device.approver.person_views import ApproverViews
from cluster.features.phone.device.backup import Papers
from cluster.features.phone.device.device import coordinator_of, other_gateway
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.running import SIGNATURE_BYTES, Running
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.keys.seed import Seed
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import BadMessage, header_of
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.wallet import Wallet
from policy.reading.alarms import MAX_FREEZE_MS

if TYPE_CHECKING:
    from cluster.features.phone.device.approver.person_policies import PolicyReader

__all__ = ["PhonePerson"]

LOOK_EVERY_MS = 5_000
"""The interval for polling open requests and proposals, which the coordinator does not push."""


class PhonePerson:
    """An approver on a phone: it holds no key share, and approves (with the seed unlocked) or rejects payments."""

    def __init__(
        self, seed: Seed, roster: Roster, roster_exact: bytes, journal: Journal, world: PhoneHost
    ) -> None:
        """Rebuild the approver from its stored records. The caller remains responsible for wiping `seed`."""
        self.identity = seed.keys(roster.network).identity()
        self.roster = roster
        self._journal, self._world = journal, world
        self._polled_ms: int | None = None
        self._answered = Answered(self.identity.public)
        self._freezes = OwnFreezes(journal)
        self._roster_exact = roster_exact
        self.sealing_key = seed.keys(roster.network).sealing_key()
        self.running = Running(self._build, roster, journal, world)

    def _build(self, roster: Roster, rescuer: bytes) -> Person:
        records, me = self._journal.records, self.identity.public
        self.roster, self._polled_ms = roster, None
        self.person = Person(
            book=ApproverRecords.of(records),
            records=records,
            read_texts=profile_of_texts,
            roster=roster,
            roster_digest=digest(self._roster_exact),
            identity=self.identity,
            boot_id=self._world.random(16),
            coordinators=[rescuer] if rescuer else self._coordinators(roster),
            roster_store=RosterStore.of(records, me) or RosterStore(roster.first, me),
        )
        self._freezes.restore(self.person, self._world.now().wall_ms)
        return self.person

    def _coordinators(self, roster: Roster) -> list[bytes]:
        other = other_gateway(self._journal, roster)
        keys = (coordinator_of(self._journal, roster), b"" if other is None else other.coordinator)
        return [key for key in keys if key] or [roster.coordinators[0].identity]

    @property
    def roster_store(self) -> RosterStore:
        """The roster changes that this phone knows."""
        return self.person.roster_store

    @property
    def answered(self) -> Answered:
        """The requests that this approver has answered."""
        return self._answered.catch_up(self._journal.records)

    @property
    def signed_txids(self) -> set[str]:
        """The transactions of the fetched requests that the coordinator reports as signed."""
        return {view.subject.spend.txid_hex for view in self.person.views.values() if view.state == "final"}

    async def start(self) -> None:
        """Start the approver's state machine."""
        await self.running.do(self.person.start)

    async def tick(self) -> int:
        """Poll for open requests and run timers when due. Return the milliseconds until the next call."""
        now_ms = self._world.now().monotonic_ms
        if self._polled_ms is None or now_ms - self._polled_ms >= LOOK_EVERY_MS:
            self._polled_ms = now_ms
            await self.running.do(lambda now, entropy: self.person.look(None, now, entropy))
            await self.running.do(self.person.look_at_nodes)
        return await self.running.tick()

    async def receive(self, message: bytes, *, is_other: bool = False) -> None:
        """Process a signed message, and notify the page if anything that it displays has changed."""
        try:
            request_id = header_of(message[SIGNATURE_BYTES:]).request_id
        except BadMessage:
            request_id = b""
        before = self._shown(request_id)
        await self.running.receive(message, is_other=is_other)
        if await self._store_freezes() or self._shown(request_id) != before:
            self._world.tell("step", {})

    async def _store_freezes(self) -> bool:
        return await self._freezes.store(self.person, self._world.now().wall_ms)

    def _shown(self, request_id: bytes) -> object:
        """Return what a message about this request can change. Of the other requests, that is only their state."""
        view = self.person.views.get(request_id)
        answers = (
            None if view is None else (view.acknowledged_nodes(), approvals_at_approver(self.person, view))
        )
        states = [(key, other.state) for key, other in self.person.views.items()]
        return (
            states,
            answers,
            len(self.person.wallets),
            len(self.person.unread),
            proposals_stamp(self.person),
        )

    @property
    def wallets(self) -> list[Wallet]:
        """The wallets that this approver knows."""
        return list(self.person.wallets.values())

    async def papers(self) -> Papers:
        """Return everything except the seed that is needed to restore this phone."""
        return Papers(self._roster_exact).in_epoch(self.person.roster_store.history)

    async def take_back(self) -> None:
        """Do nothing, because an approver has no share to lock."""

    async def ask(self, request: Mapping[str, object], seed: Seed | None = None) -> dict[str, object]:
        """Handle a request from the page, such as `status`. To approve anything, pass `seed`, which is then wiped."""
        is_proven = seed is not None and self._is_mine(seed)
        match request.get("do"):
            case "answer":
                return await self._answer(request, is_proven=is_proven)
            case "propose-payee":
                return await self._propose(ProposePayee.from_json(request), is_proven=is_proven)
            case "remove-payee":
                return await self._propose(RemovePayee.from_json(request), is_proven=is_proven)
            case "freeze":
                return await self._freeze(FreezeWallet.from_json(request))
        if (reply := self._views.read(request)) is None:
            raise UsageError(
                "an approver's device does not support this command, because it has no key share and no policy"
            )
        return reply

    async def node_policies(self, wallet: str) -> dict[str, object]:
        """Ask a wallet's nodes for their policies, and return these with their payees."""
        return await self._policy_reader.read(called(wallet, self.wallets))

    @cached_property
    def _policy_reader(self) -> PolicyReader:
        from cluster.features.phone.device.approver.person_policies import PolicyReader

        return PolicyReader(lambda: self.person, self.running, self._world)

    @property
    def _views(self) -> ApproverViews:
        records, now_ms = self._journal.records, self._world.now().wall_ms
        return ApproverViews(self.person, records, self.answered, self._freezes, now_ms)

    def _is_mine(self, seed: Seed) -> bool:
        public = seed.keys(self.roster.network).identity().public
        seed.wipe()
        return public == self.identity.public

    async def _answer(self, request: Mapping[str, object], *, is_proven: bool) -> dict[str, object]:
        request_id, yes = text_of(request, "id"), request.get("yes") is True
        view = next((view for one, view in self.person.views.items() if one.hex() == request_id), None)
        proposal = next((it for it in self._views.proposals.find(request_id) if it["id"] == request_id), None)
        if view is None and proposal is None:
            raise StateError("this request is no longer open", code="request-closed")
        if yes and not is_proven:
            raise AuthenticationError(
                "approving requires unlocking this phone's key", code="passkey-required"
            )
        if view is None:
            await self.running.do(partial(reply_to_proposal, self.person, Decide.from_json(request)))
            return {"answered": yes, "about": self._views.proposals.find(request_id)[0]}

        def act(now: Now, entropy: bytes) -> Step:
            try:
                return self.person.says(view.subject.request_id, yes, now, entropy)
            except ValueError as error:
                raise StateError(f"{error}; no reply was sent") from None

        await self.running.do(act)
        return {"answered": yes, "about": self._views.describe(view)}

    async def _propose(self, request: ProposePayee | RemovePayee, *, is_proven: bool) -> dict[str, object]:
        if not is_proven:
            raise AuthenticationError(
                "adding or removing a payee requires unlocking this phone's key", code="passkey-required"
            )
        await self.running.do(partial(propose, self.person, request))
        return self._views.proposals.proposed()

    async def _freeze(self, request: FreezeWallet) -> dict[str, object]:
        """Ask every node to freeze a wallet, or all. Freezing cannot release funds, so it needs no passkey."""
        wallets = all_called(request.wallet, self.wallets)
        if not 0 < request.everywhere_ms <= MAX_FREEZE_MS:
            raise UsageError("an approver's freeze needs a duration of at most 30 days", code="invalid-field")
        named = wallets[0] if request.wallet else None
        await self.running.do(
            lambda now, entropy: self.person.freeze(named, request.everywhere_ms, now, entropy)[1]
        )
        await self._store_freezes()
        return {"wallet": wallets[0].charter.name, **self._views.freeze_facts(wallets[0])}
