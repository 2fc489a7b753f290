"""Runs an air-gapped signer on one bundle, committing each step and producing one answer.

The device's date is never used. The bundle's timestamp serves as the current time, so that the bundle's
messages do not count as expired. That timestamp comes from an untrusted coordinator, so it neither advances the
clock that policies use nor frees up any spending limit.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, fields

from cluster.errors import UsageError
from cluster.features.airgap.protocol.bundled_board import (
    ANSWER_ROOM,
    PAYMENT_ROOM,
    for_answer,
    lacked_stops,
    unknown_to_coordinator,
)
from cluster.features.airgap.protocol.bundled_members import items_beyond
from cluster.features.airgap.protocol.bundles import ANSWER_KINDS, read_bundle, read_reserved
from cluster.protocol.board.statements import Kept
from cluster.protocol.machine.step import Notice, Now, Outgoing, Step
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.members.exchange import Offer
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.device_notes import Device
from cluster.protocol.messages.codec import BadMessage, Message, decode, header_of, stored_message
from cluster.protocol.messages.kinds import NO_ID, Header, Kind, Propose, SignedMessage
from cluster.protocol.messages.spending.offline import (
    Bundle,
    BundleAnswer,
    Drilled,
    HeldOffline,
    Reserved,
    SignedOffline,
)
from cluster.protocol.records.log import Record
from cluster.protocol.records.offline import OfflineRunRecord
from cluster.protocol.records.past import RecordLog
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import OwnerCommand
from cluster.signer.node.vault import Vault
from policy.judging import tags
from policy.judging.facts import ChainFacts, ChainUnknown


@contextmanager
def rejecting_bad_messages(what: str = "bundle") -> Iterator[None]:
    """Convert a BadMessage raised in the block into a UsageError that tells the user to export again."""
    try:
        yield
    except BadMessage as bad:
        raise UsageError(
            f"this {what} is refused: {str(bad).partition(': ')[2]}; export it again", code="invalid-bundle"
        ) from None


@dataclass(frozen=True, slots=True)
class VerifiedBundle:
    """A bundle (file for an air-gapped signer) with verified signatures. `reserved` has the online nodes' reports."""

    header: Header
    bundle: Bundle
    letters: Sequence[Message]
    reserved: dict[bytes, Reserved]

    @classmethod
    def read(cls, signed: SignedMessage, roster: Roster, me: bytes) -> VerifiedBundle:
        """Parse a coordinator's file for the air-gapped signer `me`. Raise UsageError if invalid or not for `me`."""
        with rejecting_bad_messages():
            header, bundle, messages = read_bundle(signed, roster, me)
            # A wallet may keep a removed node that this device, which lacks the wallet, does not count.
            reports = [
                it for it in bundle.reserved if not roster.standing(header_of(it.letter).sender).is_gone
            ]
            reserved = dict(read_reserved(item, roster, me, header.request_id) for item in reports)
            asked = (
                header_of(item.body.request.letter) for item in messages if isinstance(item.body, Propose)
            )
            proposed = [(item.wallet_id, item.request_id) for item in asked]
            wanted = [] if header.request_id == NO_ID else [(header.wallet_id, header.request_id)]
            if proposed != wanted or len(reserved) != len(reports):
                raise BadMessage("bundle-mixed", "it mixes parts of several bundles")
            if not wanted and roster.coordinator(header.sender) is None:
                raise BadMessage(
                    "rescue-only", "it comes from an emergency coordinator, which may only request a rescue"
                )
        return cls(header, bundle, messages, reserved)


@dataclass(slots=True)
class RunContext:
    """The node, keys and storage with which an air-gapped signer runs.

    `commit` returns once the given records are safely on disk. `entropy` returns 32 random bytes. `load`
    returns another context, whose node is built from the records as they are then.
    """

    node: Node
    vault: Vault
    judge: Judge
    chain: RecordLog
    commit: Callable[[Sequence[Record]], object]
    entropy: Callable[[], bytes]
    load: Callable[[], RunContext]

    def reload(self) -> None:
        """Replace the node with one that obeys the stored links, for all who hold this context."""
        loaded = self.load()
        loaded.node.take_over(self.node)
        for item in fields(self):
            setattr(self, item.name, getattr(loaded, item.name))


class SignerRun:
    """One use of an air-gapped signer's node, which commits each step."""

    def __init__(self, premises: RunContext, brought: VerifiedBundle | None = None) -> None:
        """Run at the date of the bundle `brought`, or else at that of the last bundle."""
        self.premises, self._brought = premises, brought
        self._stated: dict[bytes, ChainFacts | ChainUnknown] = {}
        self.is_behind = False
        self._take_node()
        history = self.node.members.roster_store.history
        self.share_links = {key: chain.links.get(chain.current.id) for key, chain in history.shares.items()}
        """The link of each key's current shares, with its acknowledgements, before this run's first step."""
        self._waited = [change.terms.id for change in self.node.policies.own.pending.values()]
        self.sent: list[Outgoing] = []
        self.notices: list[Notice] = []
        self._earlier_runs = [
            decode(record.body, OfflineRunRecord)
            for record, _ in premises.chain.standing()
            if record.kind == "visit"
        ]
        last_ms = self._earlier_runs[-1].at_ms if self._earlier_runs else 0
        self.now = Now(last_ms if brought is None else brought.bundle.made_at_ms, 0)
        self._reserved = {} if brought is None else brought.reserved

    def _take_node(self) -> None:
        premises = self.premises
        self.node = premises.node
        self.node.policies.own.is_offline = self.node.members.is_offline = True
        self.node.catch_up.is_offline = not self.is_behind
        self.node.notes.device = Device.AIR_GAPPED
        self.node.members.counts_delays = self.node.asks_oracles = False
        premises.judge.use_oracles(lambda subject, now: self.stated(subject))

    @property
    def ended_changes(self) -> list[bytes]:
        """The ids of this signer's policy changes that have ended in this run."""
        return [change_id for change_id in self._waited if change_id in self.node.policies.own.ended]

    def stated(self, subject: Subject) -> ChainFacts | ChainUnknown:
        """Return what the bundle's statements say about a request whose profile names oracles."""
        brought, profile = self._brought, self.premises.judge.profiles.profile_for(subject.wallet.wallet_id)
        assert profile is not None
        assert profile.oracles is not None  # callers ask only then
        if brought is None or brought.header.request_id != subject.request_id:
            return ChainUnknown(tags.CHAIN_QUORUM, "this request's bundle is not being read", is_pending=True)
        if profile.digest not in self._stated:
            from cluster.features.airgap.device.statements import bundled_facts

            with rejecting_bad_messages():
                facts = bundled_facts(
                    brought.bundle.coin_statements,
                    profile.oracles,
                    subject,
                    self.premises.chain,
                    self.now.wall_ms,
                )
            self._stated[profile.digest] = facts
        return self._stated[profile.digest]

    def obey_links(self) -> None:
        """Rebuild the node after each link that this run has completed, as an online node's process does."""
        while self.node.next_roster is not None:
            self.premises.reload()
            self._take_node()
            self._apply_step(self.node.start(self.now, self.premises.entropy()))

    def begin(self) -> bool:
        """Start the node. Return False if its data directory may have been restored from an older backup.

        A restore is detected by the anchor file or by the other nodes, which both remember the newest record.
        """
        node = self.node
        self._apply_step(node.start(self.now, self.premises.entropy()))

        def compare(turn: Turn) -> None:
            for peer, report in self._reserved.items():
                if report.statement is not None:
                    node.heads.check_own_statement(peer, report.statement, turn)
            node.heads.confirm_offline(turn)

        self.do(compare)
        return node.heads.settled

    def apply_owner_command(self, reply: OwnerCommand) -> None:
        """Pass the owner's reply or command to the node. Raise NothingToAnswer if it does not apply."""
        self._apply_step(self.node.answer(reply, self.now, self.premises.entropy()))

    def do[T](self, act: Callable[[Turn], T]) -> T:
        """Run `act` as one step of the node. Its records are saved before its result or BadMessage is passed on."""
        outcomes: list[T | BadMessage] = []

        def caught(turn: Turn) -> None:
            try:
                outcomes.append(act(turn))
            except BadMessage as bad:
                outcomes.append(bad)

        self._apply_step(self.node.visited(caught, self.now, self.premises.entropy()))
        if isinstance(outcomes[0], BadMessage):
            raise outcomes[0]
        return outcomes[0]

    def _apply_step(self, step: Step) -> None:
        if step.store:
            self.premises.commit(step.store)
        self.sent += step.send
        self.notices += step.notify


class OfflineRun(SignerRun):
    """A run on one bundle. It passes the imported messages to the node and collects the replies."""

    def __init__(self, premises: RunContext, brought: VerifiedBundle) -> None:
        super().__init__(premises, brought)
        self.brought, self.maker = brought, brought.header.sender
        self.verdict: SignedMessage | None = None
        self.signed: list[SignedOffline] = []
        self.held: list[HeldOffline] = []
        self.drilled: list[Drilled] = []
        self._newer_run: OfflineRunRecord | None = None
        self.has_all_acks = False

    @property
    def said(self) -> list[Message]:
        """The messages that the node has sent to the bundle's coordinator so far."""
        ours = (outgoing for outgoing in self.sent if outgoing.addressee == self.maker)
        return [stored_message(SignedMessage(outgoing.letter, outgoing.signature)) for outgoing in ours]

    def check_age(self) -> None:
        """Raise UsageError if this bundle is outdated. That is so if this device has already processed a newer
        bundle for the same request, or any bundle that was created after this one expired.

        Only a run that skips this check sets the device's date back.
        """
        header = self.brought.header
        same = [run for run in self._earlier_runs if run.request_id == header.request_id]
        is_replaced = bool(same) and self.now.wall_ms < same[-1].at_ms
        if is_replaced or (self._earlier_runs and header.expires_at_ms < self._earlier_runs[-1].at_ms):
            raise UsageError(
                "this bundle is older than one that this device already processed; export it again, "
                "or pass --older if the earlier bundle was exported while the coordinator's clock was ahead",
                code="bundle-outdated",
            )
        self._newer_run = next((run for run in self._earlier_runs[-1:] if run.at_ms > self.now.wall_ms), None)

    def _store_run(self, turn: Turn) -> None:
        turn.store(OfflineRunRecord(turn.now.wall_ms, self.brought.header.request_id))
        if self._newer_run is not None:  # the last record holds the device's date
            turn.store(self._newer_run)

    def receive(self, message: Message) -> None:
        """Pass one of the bundle's messages to the node. Raise BadMessage if it is invalid."""
        self.do(
            lambda turn: self.node.handle(self.maker, message.signed.letter, message.signed.signature, turn)
        )

    def take_statements(self, turn: Turn) -> None:
        """Store the bundle's statements that are new. This signer is behind if the bundle has left out a stop."""
        bundled, board = self.brought.bundle.board, self.node.board
        board.take(bundled.statements, turn)
        self.is_behind = bundled.has_more_stops or bool(lacked_stops(bundled, board, self.now.wall_ms))
        self.node.catch_up.is_offline = not self.is_behind

    def _is_worth_the_way(self, kept: Kept) -> bool:
        # The online devices wait for a note of this release. Any other note can go with the next answer.
        return kept.kind is not StatementKind.NOTE or self.brought.bundle.wants_note

    def answer(self, *, with_members: bool = True) -> SignedMessage | None:
        """Return this air-gapped signer's signed reply for the coordinator, or None if it has nothing to report."""
        header = self.brought.header
        self.do(self._store_run)
        self.do(lambda turn: self.node.beats.send(self.node.heads.deeds, turn))
        *_, beat = (message for message in self.said if message.header.kind is Kind.HEARTBEAT)
        news = [
            message
            for message in self.said
            if message.header.kind in ANSWER_KINDS and message.header.kind is not Kind.HEARTBEAT
        ]
        changes = self._changes_of_members() if with_members else Offer()
        bundled, board = self.brought.bundle.board, self.node.board
        unknown = unknown_to_coordinator(bundled, board, header.request_id, self.now.wall_ms)
        has_statements = self.is_behind or any(map(self._is_worth_the_way, unknown))
        if not (has_statements or news or self.verdict or self.held or self.drilled or changes != Offer()):
            return None
        unique = {
            (message.header.kind, message.header.request_id, message.body): message.signed
            for message in (*news, beat)
        }
        body = BundleAnswer(
            tuple(unique.values()),
            self.verdict,
            tuple(self.signed),
            tuple(self.drilled),
            links=changes.links,
            statements=changes.statements,
            names_oracles=self._names_oracles(),
            has_all_acks=self.has_all_acks,
            board=for_answer(
                bundled, board, unknown, ANSWER_ROOM if header.request_id == NO_ID else PAYMENT_ROOM
            ),
            lacked_stops=lacked_stops(bundled, board, self.now.wall_ms),
            offline=self.brought.bundle.offline,
            held=tuple(self.held),
        )
        topic, life_ms = Topic(header.wallet_id, header.request_id), header.expires_at_ms - self.now.wall_ms
        kind, epoch = Kind.BUNDLE_ANSWER, header.session_id
        return self.do(
            lambda turn: turn.write(topic, kind, self.maker, body, session_id=epoch, life_ms=life_ms)
        )

    def _names_oracles(self) -> bool:
        """Return True if a policy names oracles. A pending one counts, since its last answer may never be imported."""
        profiles, pending = self.premises.judge.profiles, self.node.policies.own.pending.values()
        known = (
            *map(profiles.profile_for, profiles.kept),
            *(profiles.read(change.texts) for change in pending),
        )
        return any(profile is not None and profile.oracles for profile in known)

    def _changes_of_members(self) -> Offer:
        # A vote in a payment's answer could complete a link, and the online nodes would then lose their nonces.
        with_statements = self.brought.header.request_id == NO_ID
        return items_beyond(
            self.brought.bundle, self.node.members.roster_store, with_statements=with_statements
        )
