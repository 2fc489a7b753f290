"""A treasurer's phone: it reads each request itself, and signs a yes or no, but holds no share."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import to_builtins

from cluster.admin.app_views import invoices_of, payments_of
from cluster.admin.facts import text_of
from cluster.admin.wallet_facts import wallet_facts
from cluster.devices.person import Person
from cluster.devices.person_book import PersonBook
from cluster.devices.person_requests import RequestView
from cluster.devices.replaced import approved_before
from cluster.errors import AuthenticationError, StateError, UsageError
from cluster.keys.seed import Seed
from cluster.machine.step import Now, Step
from cluster.messages.kinds import Decision
from cluster.phone.parcel import Papers
from cluster.phone.running import Running
from cluster.phone.world import Journal, World
from cluster.requests.confirmation_code import request_words
from cluster.roster.roster import Roster, digest
from cluster.settings.files import profile_of_texts
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Unusual, describe

__all__ = ["PhonePerson"]

LOOK_EVERY_MS = 5_000
"""How often it asks what is open: a coordinator does not say so by itself."""

_OVER = frozenset({"final", "expired", "closed", "rejected", "refused"})


class PhonePerson:
    """A person's running device. Each yes takes the seed, as a node's does; a no does not."""

    def __init__(
        self, seed: Seed, roster: Roster, roster_exact: bytes, journal: Journal, world: World
    ) -> None:
        """Read the records again; `seed` is left to the caller."""
        self.identity = seed.keys(roster.network).identity()
        self.roster = roster
        self._journal, self._world = journal, world
        self._looked_ms: int | None = None
        self._roster_exact = roster_exact
        self.sealing_key = seed.keys(roster.network).sealing_key()
        coordinator = roster.coordinators[0].identity
        self.person = Person(
            book=PersonBook.of(journal.records),
            read_texts=profile_of_texts,
            roster=roster,
            roster_digest=digest(roster_exact),
            identity=self.identity,
            boot_id=world.random(16),
            coordinators=[coordinator],
        )
        self.running = Running(self.person, coordinator, journal, world)

    async def start(self) -> None:
        """The first step."""
        await self.running.do(self.person.start)

    async def tick(self) -> int:
        """Time has passed: look again at what is open."""
        now_ms = self._world.now().monotonic_ms
        if self._looked_ms is None or now_ms - self._looked_ms >= LOOK_EVERY_MS:
            self._looked_ms = now_ms
            await self.running.do(lambda now, entropy: self.person.look(None, now, entropy))
        return await self.running.tick()

    async def letter(self, message: bytes) -> None:
        """The line brought a signature and a letter; little of what it tells is written down."""
        before = self._shown()
        await self.running.letter(message)
        if self._shown() != before:
            self._world.tell("step", {})

    def _shown(self) -> object:
        views = [(key, one.state, one.kept_by(), self._others(one)) for key, one in self.person.views.items()]
        return views, len(self.person.wallets), len(self.person.unread)

    def _others(self, view: RequestView) -> dict[str, str]:
        said = {node: one.verdict for node, one in view.nodes.items() if one.verdict is not None}
        return {self.roster.name_of(node): Decision(one.decision).name.lower() for node, one in said.items()}

    @property
    def wallets(self) -> list[Wallet]:
        """Those that it has heard of."""
        return list(self.person.wallets.values())

    async def papers(self) -> Papers:
        """What it would need after a loss, beside its seed."""
        return Papers(self._roster_exact)

    async def take_back(self) -> None:
        """Nothing is lent to a person's device."""

    async def ask(self, request: Mapping[str, object], seed: Seed | None = None) -> dict[str, object]:
        """The same requests as a node's, as far as a person has an answer to them. The seed is ours from here on."""
        is_proven = seed is not None and self._is_mine(seed)
        match request.get("do"):
            case "status":
                return self._status()
            case "wallets":
                return {"wallets": self._status()["wallets"]}
            case "pending":
                return {"pending": [self._about(view) for view in self._open()]}
            case "open":
                return {
                    "open": [self._about(one) for one in self.person.views.values() if one.state not in _OVER]
                }
            case "others":
                view = self.person.views.get(bytes.fromhex(text_of(request, "id")))
                return {"others": {} if view is None else self._others(view)}
            case "find":
                prefix = text_of(request, "prefix")
                found = [view for one, view in self.person.views.items() if one.hex().startswith(prefix)]
                return {"found": [self._about(view) for view in found]}
            case "answer":
                return await self._answer(
                    text_of(request, "id"), yes=request.get("yes") is True, is_proven=is_proven
                )
            case _:
                raise UsageError(
                    "a person's device does not know this command: it has no share and no policy"
                )

    def _is_mine(self, seed: Seed) -> bool:
        public = seed.keys(self.roster.network).identity().public
        seed.wipe()
        return public == self.identity.public

    async def _answer(self, request_id: str, *, yes: bool, is_proven: bool) -> dict[str, object]:
        view = next((view for one, view in self.person.views.items() if one.hex() == request_id), None)
        if view is None:
            raise StateError("this request is not open any more")
        if yes and not is_proven:
            raise AuthenticationError("a yes takes this phone's passkey")

        def act(now: Now, entropy: bytes) -> Step:
            try:
                return self.person.says(view.subject.request_id, yes, now, entropy)
            except ValueError as error:
                raise StateError(f"{error}; nothing was said") from None

        await self.running.do(act)
        return {"answered": yes, "about": self._about(view)}

    def _open(self) -> list[RequestView]:
        """What waits for this person's first word."""
        return [view for view in self.person.views.values() if view.state not in _OVER and view.said is None]

    def _status(self) -> dict[str, object]:
        return {
            "role": "person",
            "name": self.roster.name_of(self.identity.public),
            "network": self.roster.network,
            "records": len(self._journal.records),
            "wallets": to_builtins([wallet_facts(one, "complete") for one in self.person.wallets.values()]),
            "pending": len(self._open()),
            "unread": {one.hex(): code for one, code in self.person.unread.items()},
            "trouble": self.person.trouble,
        }

    def _about(self, view: RequestView) -> dict[str, object]:
        """A request as a node shows it, with who has this person's word."""
        subject, spend = view.subject, view.subject.spend
        unusual = Unusual.of(spend, approved_before(self._journal.records, self.person.wallets, spend))
        return {
            "kind": "request",
            "id": subject.request_id.hex(),
            "wallet": subject.wallet.charter.name,
            "state": view.state if view.state in _OVER else "open",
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
            "sent_sats": spend.sent_sats,
            "fee_sats": spend.fee_sats,
            "change_sats": spend.change_sats,
            "payments": to_builtins(payments_of(spend)),
            "invoices": to_builtins(invoices_of(spend)),
            "said": None if view.body is None else view.body.yes,
            "kept_by": sorted(self.roster.name_of(node) for node in view.kept_by()),
            **unusual.facts(),
        }
