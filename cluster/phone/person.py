"""An approver's phone. It verifies each request itself and signs an approval or rejection, but holds no key share."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import to_builtins

from cluster.admin.answered import Answered
from cluster.admin.app_views import invoices_of
from cluster.admin.facts import called
from cluster.admin.request_details import approvals_at_approver, named_payments, requester_says
from cluster.admin.request_fields import text_of
from cluster.admin.requests import FreezeWallet
from cluster.admin.wallet_facts import wallet_facts
from cluster.devices.approver_records import ApproverRecords
from cluster.devices.person import Person
from cluster.devices.person_requests import RequestView
from cluster.devices.replaced import approved_before
from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.keys.seed import Seed
from cluster.machine.step import Now, Step
from cluster.members.board import Board
from cluster.messages.kinds import Decision
from cluster.phone.backup import Papers
from cluster.phone.device import coordinator_of
from cluster.phone.host import Journal, PhoneHost
from cluster.phone.own_freezes import OwnFreezes
from cluster.phone.running import Running
from cluster.requests.match_words import request_words
from cluster.roster.roster import Roster, digest
from cluster.settings.files import profile_of_texts
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Unusual, describe
from policy.reading.alarms import MAX_FREEZE_MS

__all__ = ["PhonePerson"]

LOOK_EVERY_MS = 5_000
"""The interval for polling open requests, which the coordinator does not push."""

_ENDED = frozenset({"final", "expired", "closed", "rejected", "refused"})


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

    def _build(self, roster: Roster) -> Person:
        records, me = self._journal.records, self.identity.public
        self.roster, self._polled_ms = roster, None
        self.person = Person(
            book=ApproverRecords.of(records),
            read_texts=profile_of_texts,
            roster=roster,
            roster_digest=digest(self._roster_exact),
            identity=self.identity,
            boot_id=self._world.random(16),
            coordinators=[coordinator_of(self._journal, roster) or roster.coordinators[0].identity],
            board=Board.of(records, me) or Board(roster.first, me),
        )
        self._freezes.restore(self.person, self._world.now().wall_ms)
        return self.person

    @property
    def board(self) -> Board:
        """The roster changes that this phone knows."""
        return self.person.board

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
        return await self.running.tick()

    async def receive(self, message: bytes) -> None:
        """Process a signed message, and notify the page if any request or wallet that it displays has changed."""
        before = self._shown()
        await self.running.receive(message)
        if await self._store_freezes() or self._shown() != before:
            self._world.tell("step", {})

    async def _store_freezes(self) -> bool:
        return await self._freezes.store(self.person, self._world.now().wall_ms)

    def _shown(self) -> object:
        views = [
            (key, view.state, view.acknowledged_nodes(), approvals_at_approver(self.person, view))
            for key, view in self.person.views.items()
        ]
        return views, len(self.person.wallets), len(self.person.unread)

    def _others(self, view: RequestView) -> dict[str, str]:
        verdicts = {node: reply.verdict for node, reply in view.nodes.items() if reply.verdict is not None}
        return {
            self.roster.name_of(node): Decision(reply.decision).name.lower()
            for node, reply in verdicts.items()
        }

    @property
    def wallets(self) -> list[Wallet]:
        """The wallets that this approver knows."""
        return list(self.person.wallets.values())

    async def papers(self) -> Papers:
        """Return everything except the seed that is needed to restore this phone."""
        return Papers(self._roster_exact).in_epoch(self.person.board.history)

    async def take_back(self) -> None:
        """Do nothing, because an approver has no share to lock."""

    async def ask(self, request: Mapping[str, object], seed: Seed | None = None) -> dict[str, object]:
        """Handle a request from the page, such as `status`. To approve a payment, pass `seed`, which is then wiped."""
        is_proven = seed is not None and self._is_mine(seed)
        match request.get("do"):
            case "status":
                return self._status()
            case "wallets":
                return {"wallets": self._status()["wallets"]}
            case "pending":
                return {"pending": [self._describe(view) for view in self._open()]}
            case "open":
                return {
                    "open": [
                        self._describe(view)
                        for view in self.person.views.values()
                        if view.state not in _ENDED
                    ]
                }
            case "others":
                view = self.person.views.get(bytes.fromhex(text_of(request, "id")))
                return {"others": {} if view is None else self._others(view)}
            case "find":
                prefix = text_of(request, "prefix")
                matches = [view for one, view in self.person.views.items() if one.hex().startswith(prefix)]
                return {"found": [self._describe(view) for view in matches]}
            case "answer":
                return await self._answer(
                    text_of(request, "id"), yes=request.get("yes") is True, is_proven=is_proven
                )
            case "freeze":
                return await self._freeze(FreezeWallet.from_json(request))
            case _:
                raise UsageError(
                    "an approver's device does not support this command, because it has no key share and no policy"
                )

    def _is_mine(self, seed: Seed) -> bool:
        public = seed.keys(self.roster.network).identity().public
        seed.wipe()
        return public == self.identity.public

    async def _answer(self, request_id: str, *, yes: bool, is_proven: bool) -> dict[str, object]:
        view = next((view for one, view in self.person.views.items() if one.hex() == request_id), None)
        if view is None:
            raise StateError("this request is no longer open", code="request-closed")
        if yes and not is_proven:
            raise AuthenticationError("approving requires this phone's passkey", code="passkey-required")

        def act(now: Now, entropy: bytes) -> Step:
            try:
                return self.person.says(view.subject.request_id, yes, now, entropy)
            except ValueError as error:
                raise StateError(f"{error}; no reply was sent") from None

        await self.running.do(act)
        return {"answered": yes, "about": self._describe(view)}

    async def _freeze(self, request: FreezeWallet) -> dict[str, object]:
        """Ask every node to freeze a wallet. Freezing cannot release funds, so it needs no passkey."""
        wallet = called(request.wallet, self.wallets)
        if not 0 < request.everywhere_ms <= MAX_FREEZE_MS:
            raise UsageError("an approver's freeze needs a duration of at most 30 days", code="invalid-field")
        await self.running.do(
            lambda now, entropy: self.person.freeze(wallet, request.everywhere_ms, now, entropy)[1]
        )
        await self._store_freezes()
        return {"wallet": wallet.charter.name, **self._freeze_facts(wallet)}

    def _freeze_facts(self, wallet: Wallet) -> dict[str, object]:
        return self._freezes.facts(self.person, wallet.wallet_id, self._world.now().wall_ms)

    def _open(self) -> list[RequestView]:
        """Return the open requests that this approver has not answered."""
        return [view for view in self.person.views.values() if view.state not in _ENDED and view.said is None]

    def _status(self) -> dict[str, object]:
        return {
            "role": "person",
            "name": self.roster.name_of(self.identity.public),
            "network": self.roster.network,
            "records": len(self._journal.records),
            "wallets": [
                to_builtins(wallet_facts(wallet, "complete")) | self._freeze_facts(wallet)
                for wallet in self.wallets
            ],
            "pending": len(self._open()),
            "unread": {one.hex(): code for one, code in self.person.unread.items()},
            "trouble": self.person.trouble,
        }

    def _describe(self, view: RequestView) -> dict[str, object]:
        """Return a signing request's details for the page, including which nodes have stored this approver's reply."""
        subject, spend = view.subject, view.subject.spend
        unusual = Unusual.of(spend, approved_before(self._journal.records, self.person.wallets, spend))
        return {
            "kind": "request",
            "id": subject.request_id.hex(),
            "wallet": subject.wallet.charter.name,
            "state": view.state if view.state in _ENDED else "open",
            "match_words": request_words(subject.request_id),
            "expires_at_ms": view.expires_at_ms,
            "lines": list(describe(spend, unusual.replaces)),
            "warnings": list(unusual.lines()),
            "why": [],
            "reasons": [],
            "decision": "ask",
            "codes": list(view.codes),
            "number": False,
            "client": self.roster.name_of(subject.client),
            "note": subject.note,
            "requester_says": to_builtins(requester_says(subject)),
            "approvals": to_builtins(approvals_at_approver(self.person, view)),
            "sent_sats": spend.sent_sats,
            "fee_sats": spend.fee_sats,
            "change_sats": spend.change_sats,
            "payments": to_builtins(
                named_payments(
                    subject, lambda payee: self.answered.has_paid(subject, payee, self.person.wallets)
                )
            ),
            "txid": spend.txid_hex,
            "asked_because": [{"why": "people"}],
            "invoices": to_builtins(invoices_of(spend)),
            "said": None if view.body is None else view.body.yes,
            "kept_by": sorted(self.roster.name_of(node) for node in view.acknowledged_nodes()),
            **unusual.facts(),
        }
