"""Runs the ordinary node state machine on a phone, where the key share is unlocked separately for each approval."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from msgspec import Struct, to_builtins

from cluster.admin.control.proofs import proof_of
from cluster.admin.control.request_fields import text_of
from cluster.admin.control.requests import ConfirmCopy, Decide, GetBackup, GetChallenge, Request
from cluster.admin.facts import called
from cluster.admin.node_handler import NodeHandler
from cluster.admin.policy.payee_verbs import PAYEES
from cluster.admin.signing.answered import Answered
from cluster.errors import AuthenticationError
from cluster.features.airgap.admin import AIR_GAP
from cluster.features.channels.feature import CHANNEL_KEYGEN, CHANNELS
from cluster.features.oracles.feature import ORACLES
from cluster.features.phone.device.backup import Papers
from cluster.features.phone.device.granting import GrantForm, signing_roles
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.others import Others, kind_of
from cluster.features.phone.device.running import SIGNATURE_BYTES, Running
from cluster.features.phone.device.shares import expects_dealing
from cluster.features.phone.device.vault import NO_FILTERS, AskingJudge, LentVault, locked
from cluster.features.proofs.feature import PROOFS
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.keys.seed import Seed
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.thefts import deposit_warning
from cluster.protocol.messages.changes.device_notes import Device
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.types import Bytes32, SignedMessage
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.log import GENESIS, NO_ANCHOR, Anchored, Head
from cluster.protocol.records.snapshots import EVERY
from cluster.protocol.requests.subject import request_number
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.node import Node
from cluster.signer.node.wallets.wallet_proposals import Stage
from curve import blind

__all__ = ["ANCHOR", "LENT_MS", "PhoneNode", "new_anchor"]


LENT_MS = 5 * 60_000
"""How long the share stays unlocked for an approved payment or a change of nodes that waits for other nodes."""

HELD_MS = 2 * 60_000
"""How long the share stays unlocked for a drill (test signature)."""

ADDRESSES_AT_ONCE = 5

ANCHOR = "anchor"

FEATURES = (AIR_GAP, PAYEES, ORACLES, CHANNEL_KEYGEN, CHANNELS, PROOFS)
"""A phone refuses to join a channel wallet. It lacks their code, so it would sign nothing for one."""

_MAKING = frozenset({Stage.AGREED, Stage.RUNNING, Stage.UNDECIDED})


class AnchorRecord(Struct, array_like=True, frozen=True):
    """A copy of the newest log record's number and hash, with which a phone detects that its log was rolled back."""

    lineage: int
    height: int
    head: Bytes32


def new_anchor() -> dict[str, bytes]:
    """Return the initial rollback-detection entry for a new phone's storage. It describes an empty record log."""
    return {ANCHOR: encode(AnchorRecord(0, 0, GENESIS))}


def _anchored(journal: Journal) -> Anchored:
    raw = journal.things.get(ANCHOR)
    if not raw:
        return NO_ANCHOR
    anchor = decode(raw, AnchorRecord)
    return Anchored(Head(anchor.height, anchor.head), anchor.lineage, "")


class PhoneNode:
    """A signing node that runs on a phone. Its seed and key shares are in memory only while the owner approves."""

    def __init__(
        self, seed: Seed, roster: Roster, roster_exact: bytes, journal: Journal, world: PhoneHost
    ) -> None:
        """Rebuild the node from its stored records. The caller remains responsible for wiping `seed`."""
        blind(world.random(32))
        keys = seed.keys(roster.network)
        self.identity = keys.identity()
        self.roster = roster
        self._world = world
        self._lent: Seed | None = None
        self._lent_until_ms = 0
        self._borrowers = 0
        self._held_until_ms = 0
        self.expects_request = False
        """True while the owner has approved a draft whose signing request has not arrived."""
        self._others = Others(lambda: self.roster)
        self._grant_form = GrantForm()
        self._answered_index = Answered(self.identity.public)
        self._previous: Node | None = None
        self._roster_exact = roster_exact
        self.sealing_key = keys.sealing_key()
        self._vault = LentVault(locked, self.sealing_key)
        self._journal = journal
        self.running = Running(self._build, roster, journal, world, self._anchor)

    def _build(self, roster: Roster, rescuer: bytes) -> Node:
        """Replay the records into a new node. That needs no seed, and an unlocked share stays unlocked."""
        self._vault.take_back()  # the new node must not find the old one's nonces
        self._vault = LentVault(locked, self.sealing_key)
        self.roster, journal = roster, self._journal
        records = MemoryLog(journal.records)
        self.judge = judge = AskingJudge(roster, self.identity.public, profile_of_texts, records)
        judge.vault, judge.profiles.filters_fault = self._vault, NO_FILTERS
        self.node = Node(
            roster=roster,
            roster_digest=digest(self._roster_exact),
            identity=self.identity,
            boot_id=self._world.random(16),
            vault=self._vault,
            judge=judge,
            records=records,
            features=FEATURES,
            rescuers=[rescuer] if rescuer else [],
            anchored=_anchored(journal),
        )
        if self._previous is not None:
            self.node.take_over(self._previous)
        self._previous = self.node
        self.node.policies.run_on_phone()
        self.node.notes.device = Device.PHONE
        self.node.members.counts_delays = False
        self._handler = NodeHandler(self.node, self._roster_exact, judge, lambda: journal.records)
        if self._lent is not None:
            self._vault.lend(self._lent.keys(roster.network).secrets)
        return self.node

    @property
    def roster_store(self) -> RosterStore:
        """The roster changes that this phone knows."""
        return self.node.members.roster_store

    @property
    def answered(self) -> Answered:
        """The requests that this node has stored, and what it answered."""
        return self._answered_index.catch_up(self._journal.records)

    async def start(self) -> None:
        """Start the node, and snapshot its state if many records were logged since the last snapshot."""
        await self.running.do(self.node.start)
        since = next(
            (n for n, record in enumerate(reversed(self._journal.records)) if record.kind == "snapshot"), None
        )
        if (len(self._journal.records) if since is None else since) > EVERY:
            await self.running.do(self.node.snapshot)

    async def ask(self, request: Mapping[str, object], seed: Seed | None = None) -> dict[str, object]:
        """Handle a node control request from the page, such as `status`, and return the reply.

        Pass `seed` to authenticate the request as the owner's and unlock the key share. The node takes
        ownership of `seed` and wipes it.
        """
        if seed is None:
            return await self._unproven(request)
        with self.lent(seed):
            if request.get("do") == "lend":
                self._held_until_ms = self._world.now().monotonic_ms + HELD_MS
                await self.running.do(self.node.on_vault_locked)
                return {"lent_ms": HELD_MS}
            if request.get("do") == "deal":
                await self.running.do(self.node.tick)
                return {}
            if request.get("do") == "copy":
                wallet = called(text_of(request, "wallet"), self.wallets)
                request = ConfirmCopy(wallet.wallet_id, wallet.acknowledgement).to_json()
            if request.get("do") == "confirm-grant":
                request = self._grant_form.confirm(text_of(request, "id"), self.identity.sign).to_json()
            return await self._proven(request)

    async def _unproven(self, request: Mapping[str, object]) -> dict[str, object]:
        match request.get("do"):
            case "others":
                return {"others": self._others.of(text_of(request, "id"))}
            case "review-files":
                from cluster.features.phone.device.chosen_files import review_files_at

                return review_files_at(self.node, request)
            case "receive":
                charter = called(text_of(request, "wallet"), self.wallets).first_charter
                is_unsafe = bool(deposit_warning(self.roster_store.history, charter))
                return {**await self._answered(request), "is_unsafe": is_unsafe}
            case "grant-roles":
                return {"roles": signing_roles(self.node, request)}
            case "draft-grant":
                now_ms = self._world.now().wall_ms
                return self._grant_form.draft(self.node, request, now_ms, self._world.random(32))
            case "copy" | "confirm-grant":
                raise AuthenticationError(
                    "confirming a backup or a grant requires unlocking this phone's key",
                    code="passkey-required",
                )
            case _:
                return await self._answered(request)

    async def call[R: Struct](self, request: Request[R]) -> R:
        """Run a node control request that does not need the owner's signature, and return the parsed reply."""
        return request.parse_reply(await self._answered(request.to_json()))

    async def approve_wallet(self, subject: bytes) -> None:
        """Approve the proposed wallet with this charter digest. The seed must be unlocked."""
        await self._proven(Decide(subject, True).to_json())

    async def approve_typed(self, request_id: bytes) -> None:
        """Approve the signing request for a payment that the owner entered on this phone. Unlock the seed
        first.

        To approve another device's request, the owner must type a number that it displays. This phone made the
        request itself, so it supplies that number.
        """
        await self._proven(Decide(request_id, True, request_number(request_id)).to_json())

    async def confirm_policies(self) -> None:
        """Take the present policies as the owner's choice, in place of any that this restored phone lacks."""
        await self.running.do(
            lambda now, entropy: self.node.visited(self.node.holds.confirm_all, now, entropy)
        )

    async def _proven(self, request: Mapping[str, object]) -> dict[str, object]:
        challenge = (await self.call(GetChallenge())).challenge
        return await self._answered(proof_of({**request, "challenge": challenge}, self.identity.sign))

    async def receive(self, message: bytes, *, is_other: bool = False) -> None:
        """Process a message from the gateway: either one for this node, or a copy of another node's verdict."""
        signature, msg = message[:SIGNATURE_BYTES], message[SIGNATURE_BYTES:]
        kind = kind_of(msg)
        if kind is Kind.VERDICT:
            is_news = self._others.receive(SignedMessage(msg, signature))
        else:
            await self.running.receive(message, is_other=is_other)
            is_news = kind is Kind.ACTIVITY  # it stores nothing, but changes who is shown to have answered
        if is_news:
            self._world.tell("step", {})

    @property
    def wallets(self) -> list[Wallet]:
        """The wallets in which this node has a share."""
        return list(self.node.keygen.wallets.values())

    async def papers(self) -> Papers:
        """Return everything except the seed that is needed to restore this phone."""
        files = [(await self.call(GetBackup(wallet.charter.name))).file for wallet in self.wallets]
        policies = [
            (wallet_id, policy.text, policy.base)
            for wallet_id, policy in sorted(self.node.policies.profiles.kept.items())
        ]
        used = tuple((wallet.wallet_id, *wallet.next_indexes) for wallet in self.wallets)
        return Papers(self._roster_exact, tuple(files), tuple(policies), used).in_epoch(
            self.node.members.roster_store.history
        )

    @contextmanager
    def lent(self, seed: Seed) -> Iterator[None]:
        """Unlock the key shares with `seed` for a `with` block. Raise AuthenticationError if it is another
        device's.

        The shares stay unlocked until requests approved in the block are signed or time out. Then `seed` is
        wiped.
        """
        if seed.keys(self.roster.network).identity().public != self.identity.public:
            seed.wipe()
            raise AuthenticationError("this seed belongs to another device", code="wrong-seed")
        if self._lent is None:
            self._lent = seed
            self._vault.lend(seed.keys(self.roster.network).secrets)
        else:
            seed.wipe()
        self._borrowers += 1
        try:
            yield
        finally:
            self._borrowers -= 1
            self._lent_until_ms = self._world.now().monotonic_ms + LENT_MS

    def has_approved_request(self) -> bool:
        """Return True if the owner's approval still applies to a request that is neither finished nor expired."""
        tickets, now_ms = self.node.signing.tickets, self._world.now().wall_ms
        # A request that this node has signed needs it again if another signer dropped out of that session.
        current = (ticket for ticket in tickets.live() if not ticket.signed or now_ms <= ticket.expires_at_ms)
        answers = (tickets.words(ticket, now_ms).owner for ticket in current)
        return any(answer is not None and answer.yes for answer in answers)

    def awaits_share(self) -> bool:
        """Return True if something that the owner need not approve again still needs the share."""
        return self.expects_request or self.has_approved_request() or expects_dealing(self.node)

    async def take_back(self) -> None:
        """Wipe the seed, shares and nonces. A request that is approved but not yet signed needs approval again."""
        if self._lent is None:
            return
        self._vault.take_back()
        self._lent.wipe()
        self._lent = None
        await self.running.do(self.node.on_vault_locked)

    async def tick(self) -> int:
        """Do periodic work, such as locking an idle key share. Return the milliseconds until the next call is due."""
        if self._lent is not None and not self._needs_share():
            await self.take_back()
        again_ms = await self.running.tick()
        is_deriving = any(
            wallet.public.look_ahead(
                ADDRESSES_AT_ONCE, next_receive=wallet.next_receive, next_change=wallet.next_change
            )
            for wallet in self.node.keygen.wallets.values()
        )
        return 1 if is_deriving else again_ms

    def _needs_share(self) -> bool:
        if self._borrowers or self._is_generating_key():
            return True
        if self._world.now().monotonic_ms < self._held_until_ms:
            return True
        is_approved = any(ticket.judgement.approves for ticket in self.node.signing.tickets.live())
        # After a restart no verdict approves until the rollback check ends and the others' replies are back.
        is_needed = is_approved or self.awaits_share()
        return is_needed and self._world.now().monotonic_ms < self._lent_until_ms

    def _is_generating_key(self) -> bool:
        # An attempt that timed out stays in its stage, but is obsolete once a retry has made the wallet.
        made = {wallet.charter.name for wallet in self.wallets}
        plans = self.node.keygen.plans.values()
        return any(plan.stage in _MAKING and plan.charter.name not in made for plan in plans)

    async def _answered(self, request: Mapping[str, object]) -> dict[str, object]:
        def act(now: Now, entropy: bytes) -> tuple[object, Step | None]:
            return self._handler.handle(request, now, entropy)

        reply = to_builtins(await self.running.answer(act))
        assert isinstance(reply, dict)
        return reply

    def _anchor(self) -> dict[str, bytes]:
        """Return the storage entry for detecting log rollback, or {} while the log itself may be a rolled-back copy."""
        if not self.node.heads.settled:
            return {}
        head = self.node.head
        return {ANCHOR: encode(AnchorRecord(self.node.heads.lineage, head.height, head.hash))}
