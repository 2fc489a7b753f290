"""The coordinator: carries letters between clients, people and nodes and gathers quorums. Nobody needs to trust it.

A pure machine with three doors, `receive`, `submit` and `tick`; each returns one Step.
"""

from __future__ import annotations

from typing import Protocol

from cluster.coordinator.drills import DrillHolder
from cluster.coordinator.held_wallets import HeldWallets
from cluster.coordinator.keygen import KeygenDesk
from cluster.coordinator.mailbox import Mailbox
from cluster.coordinator.offline.handler import OfflineDesk
from cluster.coordinator.offline.known import Known
from cluster.coordinator.offline.packing import Packer
from cluster.coordinator.people import PeopleDesk
from cluster.coordinator.policies import PolicyCarrier
from cluster.coordinator.presence import Presence
from cluster.coordinator.rebuilding import RebuildingDesk
from cluster.coordinator.relays import ClockCarrier, FreezeCarrier, HeadCarrier, SwapCarrier, TrialCarrier
from cluster.coordinator.signing import SigningDesk
from cluster.machine.complaints import Complaints
from cluster.machine.rest import SIGNING, Rest
from cluster.machine.restoring import sense_made_of
from cluster.machine.step import Now, Step
from cluster.machine.turn import Turn
from cluster.messages.codec import BadLetter, Ear, Identity, Letter, Mouth, open_letter
from cluster.messages.kinds import (
    KINDS,
    NO_ID,
    PROTOCOL_VERSION,
    Cosigned,
    Hello,
    Kind,
    NodeStatus,
    OpenList,
    Status,
    StatusQuery,
)
from cluster.messages.states import Told
from cluster.records.clocks import BootKept
from cluster.records.journal import read
from cluster.records.log import Body, Head
from cluster.records.past import Chain
from cluster.records.standing import snapshot_of
from cluster.roster.roster import Roster
from cluster.wallets.scheme_table import SCHEMES

_KEYGEN_KINDS = range(Kind.KEYGEN_REQUEST, Kind.KEYGEN_FINAL + 1)
_HELD_KINDS = range(Kind.HELD_LIST, Kind.HELD_FINAL + 1)
_POLICY_KINDS = (Kind.POLICY_CHANGE, Kind.POLICY_CONSENT, Kind.POLICY_ENDED, Kind.POLICY_RECEIPT)
_DRILL_KINDS = range(Kind.DRILL_REQUEST, Kind.DRILL_FINAL + 1)

_LATE = (Kind.HELLO, Kind.HEARTBEAT)
"""By these a party whose clock is far behind is known to be there, hears what time it is here, and is told of."""


class Carrier(Protocol):
    """Passes on what others say to each other, whole."""

    def carry(self, letter: Letter, turn: Turn) -> None:
        """Pass a letter on; the receiver checks who signed it."""


class Coordinator:
    """One coordinator of one cluster, over the records of its earlier runs."""

    def __init__(
        self,
        *,
        roster: Roster,
        roster_digest: bytes,
        identity: Identity,
        boot_id: bytes,
        records: Chain,
    ) -> None:
        """Read the records again, in order; raises ValueError when one of them makes no sense."""
        self.roster = roster
        self._roster_digest = roster_digest
        self._mouth = Mouth(identity, roster.cluster_id, boot_id)
        coordinators = [entry.identity for entry in roster.coordinators]
        self._ear = Ear.of(roster.cluster_id, identity.public, coordinators, _LATE)
        self._presence = Presence(SCHEMES)
        self.keygen = KeygenDesk(roster, self._presence)
        self.signing = SigningDesk(roster, self._presence, self.keygen.wallets, records)
        self._known = Known()
        mailbox = Mailbox()
        self.policies = PolicyCarrier(roster, mailbox, self._known.nodes)
        self._freezes = FreezeCarrier(roster, mailbox)
        self.heads = HeadCarrier(roster)
        self._carriers: dict[Kind, Carrier] = {
            **dict.fromkeys(_POLICY_KINDS, self.policies),
            **dict.fromkeys((Kind.FREEZE, Kind.FREEZE_RECEIPT), self._freezes),
            **dict.fromkeys((Kind.CLOCK_ASK, Kind.CLOCK_SAID), ClockCarrier(roster)),
            **dict.fromkeys((Kind.SWAPS_ASK, Kind.SWAPS_SAID), SwapCarrier(roster)),
            **dict.fromkeys((Kind.TRIAL, Kind.TRIAL_SAID), TrialCarrier(roster, self.signing.jobs)),
            **dict.fromkeys((Kind.HEARTBEAT, Kind.HEAD_ASK, Kind.HEAD_SAID), self.heads),
        }
        self._drills = DrillHolder(roster, self._presence, self.keygen.wallets)
        self.people = PeopleDesk(roster, self._presence, self.signing.jobs, self.keygen.kept, mailbox)
        self._rebuilding = RebuildingDesk(HeldWallets(roster, self.keygen.kept), self.signing, self.people)
        packer = Packer(roster, self._known, self.keygen, self.people, self.policies)
        self._offline = OfflineDesk(packer, self._presence, self.signing, self._carried)
        self._carriers |= dict.fromkeys((Kind.BUNDLE_ASK, Kind.RESERVED), self._offline)
        self.complaints = Complaints(roster)
        self.head = Head()
        self._rest = Rest()
        self._chain = records
        for record, head in records.standing():
            with sense_made_of(record, head.height - 1):
                self._apply(read(record), record.wallet_id)
                self.head = head

    def start(self, now: Now, entropy: bytes) -> Step:
        """The first step after a start: remember it, and repeat whatever is open."""
        turn = self._turn(now, entropy)
        turn.note(BootKept(now.wall_ms, self._mouth.boot_id))
        return self._end(turn)

    def receive(self, sender: bytes, letter: bytes, signature: bytes, now: Now, entropy: bytes) -> Step:
        """A letter arrived from the holder of an identity key; whatever is wrong with it is a complaint."""
        turn = self._turn(now, entropy)
        try:
            self._hear(sender, letter, signature, turn)
        except BadLetter as bad:
            self.complaints.add(sender, bad.code, turn)
        return self._end(turn)

    def submit(self, letter: bytes, signature: bytes, sender: bytes, now: Now, entropy: bytes) -> Step:
        """A client's signed request came by file instead of by wire: the same checks, the same path."""
        return self.receive(sender, letter, signature, now, entropy)

    def tick(self, now: Now, entropy: bytes) -> Step:
        """Time has passed: repeat, pass over, expire."""
        return self._end(self._turn(now, entropy))

    def snapshot(self, now: Now, entropy: bytes) -> Step:
        """Put away what has ended, so that neither memory nor the next start grows with it (`cluster.records`)."""
        turn, jobs = self._turn(now, entropy), self.signing.jobs
        jobs.choose(now.wall_ms)
        if not turn.noted:  # else it is not the moment: a snapshot follows what is on the disk
            turn.note(
                snapshot_of(
                    self._chain.standing(),
                    turn.head,
                    lambda entry, _: jobs.needs(entry) and self.policies.needs(entry, now.wall_ms),
                    at_ms=now.wall_ms,
                    ended=jobs.counts_away(),
                )
            )
        return self._end(turn)

    # Inside.

    def _apply(self, entry: Body, wallet_id: bytes) -> None:
        """What outlives a restart changes here only, by one record: as it is written, and when a start reads it."""
        self.keygen.kept.apply(entry, wallet_id)
        self.signing.jobs.apply(entry, wallet_id)
        self.people.apply(entry)
        self.policies.apply(entry)
        self._known.apply(entry, wallet_id)

    def _turn(self, now: Now, entropy: bytes) -> Turn:
        turn = Turn(now, entropy, self.head, self._mouth, apply=self._apply)
        self.signing.read(turn)
        return turn

    def _end(self, turn: Turn) -> Step:
        ticks = (
            self._rest.tick(self._wake_desks, turn),
            self.signing.tick(turn),
            self.people.tick(turn),
            self._offline.tick(turn),
        )
        wakes = [wake for wake in ticks if wake is not None]
        self.head = turn.head
        return turn.step(min(wakes, default=None))

    def _wake_desks(self, turn: Turn) -> tuple[int | None, ...]:
        return (
            self.keygen.tick(turn),
            self._rebuilding.tick(turn),
            self._drills.tick(turn),
            self.heads.tick(turn),
        )

    def _hear(self, sender: bytes, letter: bytes, signature: bytes, turn: Turn) -> None:
        role = self.roster.role_of(sender)
        if not role:
            raise BadLetter("letter-stranger", "the sender is not in the roster")
        opened = open_letter(letter, signature, sender)
        # No coordinator speaks to another: its Hello would be answered, and that answer too, for ever.
        if role == "coordinator" or role not in KINDS[opened.header.kind].senders:
            raise BadLetter("letter-role", f"a {role} may not send it a {opened.header.kind.name}")
        self._ear.check(opened.header, turn.now.wall_ms)
        started = self._presence.heard(sender, opened.header.boot_id, turn.now.monotonic_ms)
        if started and role == "node":
            self._rest.disturb()
            self.keygen.greeted(sender, turn)
            self.signing.greeted(sender, turn)
            self.people.greeted(sender)
            self._freezes.greeted(sender, turn)
            self.policies.greeted(sender, turn)
        self._presence.hear_clock(opened, turn.now.wall_ms)
        self._handle(opened, role, turn)

    def _carried(self, letter: Letter, turn: Turn) -> None:
        """A letter out of an offline node's answer: it may be days old, and says nothing of who is there."""
        self._handle(letter, "node", turn)

    def _handle(self, letter: Letter, role: str, turn: Turn) -> None:
        kind = letter.header.kind
        if kind not in SIGNING:
            self._rest.disturb()
        if isinstance(letter.body, Hello):
            self._hello(letter, letter.body, turn)
        elif kind is Kind.REQUEST:
            self.signing.request(letter, turn)
        elif isinstance(letter.body, Cosigned):
            self.signing.cosigned(letter, letter.body, turn)
        elif kind is Kind.KEYGEN_REQUEST:
            self.keygen.request(letter, turn)
        elif kind is Kind.STATUS_QUERY:
            self._asked(letter, turn) if role == "person" else self._query(letter, turn)
        elif kind is Kind.PERSON_SAYS:
            self.people.says(letter, turn)
        elif kind is Kind.PERSON_RECEIPT:
            self.people.receipt(letter, turn)
        elif kind in self._carriers:
            self._carriers[kind].carry(letter, turn)
        elif kind in _DRILL_KINDS:
            self._drills.receive(letter, turn)
        elif kind in _HELD_KINDS or (
            kind is Kind.RECOVERY_ACK and letter.header.request_id not in self.keygen.makings
        ):
            self._rebuilding.receive(letter, turn)
        elif role == "node" and kind in _KEYGEN_KINDS:
            self.keygen.receive(letter, turn)
        elif role == "node":
            self.signing.receive(letter, turn)
        else:
            raise BadLetter("letter-kind", f"the coordinator has no use for a {kind.name}")

    def _hello(self, letter: Letter, hello: Hello, turn: Turn) -> None:
        sender = letter.header.sender
        was_greeted = self._presence.hello(sender) is not None
        mismatch = self._presence.greeted(sender, hello)
        self.signing.heard(sender)
        turn.tell(Kind.HELLO, sender, self._own_hello(turn))
        self.keygen.hear_stages(sender, hello.wallets, turn)
        if mismatch:
            raise BadLetter("version-mismatch", mismatch)
        if hello.roster_digest != self._roster_digest:
            raise BadLetter("roster-mismatch", "it goes by another roster")
        if was_greeted and self.roster.role_of(sender) == "node":
            self._rebuilding.remind(sender, hello, turn)

    def _own_hello(self, turn: Turn) -> Hello:
        return Hello(
            protocol=PROTOCOL_VERSION,
            schemes=SCHEMES,
            roster_digest=self._roster_digest,
            chain_height=turn.head.height,
            chain_head=turn.head.hash,
            clock_ms=turn.now.wall_ms,
            wallets=(),
        )

    def _asked(self, letter: Letter, turn: Turn) -> None:
        """A person asks: of changes of policies, or of requests and wallets."""
        if not self.policies.query(letter, turn):
            self.people.query(letter, turn)

    def _query(self, letter: Letter, turn: Turn) -> None:
        """A client asks: of the wallets there are, of a request or a wallet in the making, or of the cluster."""
        assert isinstance(letter.body, StatusQuery)
        wallets = self.keygen.kept
        if letter.body.want == "wallets":
            turn.reply(letter, Kind.OPEN_LIST, OpenList(wallets.listed(whole=False), ()))
            self._rebuilding.vouch(letter, turn)
            return
        if letter.body.want == "wallet":
            if letter.header.wallet_id in wallets.listed(whole=False):
                turn.reply(letter, Kind.WALLET_SHOWN, wallets.shown(letter.header.wallet_id))
            return
        if letter.header.request_id != NO_ID:
            if not self.keygen.query(letter, turn):
                self.signing.query(letter, turn)
            return
        nodes = tuple(
            NodeStatus(
                entry.identity,
                self.reach(entry.identity, turn.now),
                None,
                beat=self.heads.newest(entry.identity),
            )
            for entry in self.roster.nodes
        )
        turn.tell(Kind.STATUS, letter.header.sender, Status(Told.RUNNING, (), nodes))

    def reach(self, node: bytes, now: Now) -> str:
        """How a node stands, in one word: `online`, `unreachable` or `version-mismatch`."""
        if self._presence.mismatched(node):
            return "version-mismatch"
        return "online" if self._presence.online(node, now.monotonic_ms) else "unreachable"
