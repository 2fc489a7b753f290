"""A node's part in changing the roster: it counts the delay, signs for its owner, and acknowledges new epochs.

A phone or an air-gapped signer cannot count a delay safely. It takes the age from its peers or its own clock, and
signs only if its owner approves after the delay has passed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.protocol.machine.member_sync import MemberSync
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.device_members import parts_of
from cluster.protocol.members.inherited import inherited_changes, links_to_sign
from cluster.protocol.members.proposing import propose, withdraw
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import (
    LINK,
    Answer,
    Countdown,
    Edits,
    Endorsement,
    Timing,
    Vote,
    link_id,
)
from cluster.protocol.messages.changes.holds import HoldKind
from cluster.protocol.messages.changes.members import WalletProof
from cluster.protocol.messages.codec import Identity
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import (
    HoldersApproved,
    LinkRecord,
    LinkSigned,
    NodeJoined,
    ProposalAnswered,
    ProposalSeen,
    Resumed,
    Suspended,
)
from cluster.protocol.records.signer.clocks import PeersHeardRecord
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.members.acknowledging import acknowledge_for_owner, acknowledge_if_safe
from cluster.signer.node.members.countdowns import Outlook, forecast
from cluster.signer.node.members.member_reports import MemberReports, next_report_ms
from cluster.signer.node.members.member_rules import (
    Delay,
    Trust,
    delay_of,
    replaces_coordinator,
    strictest_rule,
)
from cluster.signer.node.owner_commands import (
    EpochAcknowledged,
    MemberCommand,
    MembersAnswered,
    MembersProposed,
)
from cluster.signer.peers.ages import witnessed_age
from cluster.signer.peers.heartbeats import BeatHandler
from cluster.signer.peers.last_heard import LastHeard
from policy.budget.elapsed import Moment
from policy.profile.profile import Profile


@dataclass(frozen=True, slots=True)
class Standing:
    """How far a proposal has got at one node. `void` says why the node will not sign it at all, or is ""."""

    age_ms: int
    delay: Delay
    answer: Answer
    is_signed: bool
    void: str
    is_behind: bool = False
    """True if the delay has passed, but the node may have missed a refusal or a withdrawal."""

    @property
    def wait_ms(self) -> int:
        """The time until the delay has passed, if no vote changes."""
        return max(0, self.delay.ms - self.age_ms)


class MemberHandler:
    """Handles proposals to change the roster, the owner's answers to them, and suspensions."""

    def __init__(
        self,
        roster: Roster,
        identity: Identity,
        judge: Judge,
        beats: BeatHandler,
        wallets: Mapping[bytes, Wallet],
        proofs: Callable[[], Iterable[WalletProof]],
        check: Callable[[Edits], None],
        may_ripen: Callable[[int], bool],
    ) -> None:
        self.roster_store = RosterStore(roster.first, identity.public)
        self.sync = MemberSync(self.roster_store, with_statements=lambda coordinator: True)
        self.counts_delays = True
        """False on a phone or an air-gapped signer."""
        self.is_offline = False
        """True on an air-gapped signer, whose votes leave in a file."""
        self.check = check
        """Raises ValueError for edits that this node's owner must not approve."""
        self._may_ripen = may_ripen
        self._last_heard = LastHeard(judge, beats.peers)
        self._identity = identity
        self._judge = judge
        self._beats = beats
        self._wallets = wallets
        self._proofs = proofs
        self._seen: dict[bytes, ProposalSeen] = {}
        self._answers: dict[bytes, ProposalAnswered] = {}
        self._signed: set[LinkSigned] = set()
        self._signed_ids: set[bytes] = set()
        self._inherited: frozenset[bytes] = frozenset()
        self._reports = MemberReports(self.roster_store, identity)

    def apply(self, entry: Body) -> None:
        """Update the roster store and this node's own part from a new or replayed record."""
        self.roster_store.apply(entry)
        self._last_heard.apply(entry)
        self._reports.apply(entry, self._answers)
        match entry:
            case ProposalSeen():
                self._seen[entry.proposal_id] = entry
                self._answers.pop(entry.proposal_id, None)
            case ProposalAnswered():
                self._answers[entry.proposal_id] = entry
            case LinkSigned():
                self._signed.add(replace(entry, at_ms=0))
                self._signed_ids.add(entry.proposal_id)
            case NodeJoined():
                self._inherited = inherited_changes(
                    self.roster_store.history, self.roster_store.me, self._answers
                )
            case Suspended():
                self._drop_approvals(entry.member)
            case _:
                pass

    def _drop_approvals(self, proposer: bytes) -> None:
        """Forget the owner's approvals of a suspended party's proposals, unless they are signed or remove it."""
        for change in (*self.roster_store.proposals.values(), *self.roster_store.open.values()):
            if change.author == proposer and proposer not in change.body.edits.removed:
                answered = self._answers.get(change.id)
                if answered is not None and answered.yes and change.id not in self._signed_ids:
                    del self._answers[change.id]

    def needs(self, entry: Body) -> bool:
        """Return False for a record about a proposal that has been replaced, and True for any other."""
        if isinstance(entry, PeersHeardRecord):
            return self._last_heard.needs(entry)
        if isinstance(entry, ProposalSeen | ProposalAnswered):
            is_newest = any(change.id == entry.proposal_id for change in self.roster_store.proposals.values())
            return is_newest or bool(self.roster_store.history.signers(entry.proposal_id))
        return self.roster_store.needs(entry)

    # Queries.

    def waiting(self) -> tuple[Change, ...]:
        """Return the open proposals, except those to resume parties that are not suspended here."""
        suspended = self._judge.suspensions.keys
        changes = self.roster_store.open.values()
        return tuple(c for c in changes if not c.body.edits.resumed or suspended & set(c.body.edits.resumed))

    def has_seen(self, proposal_id: bytes) -> bool:
        """Return True if this node has begun to count a proposal's delay."""
        return proposal_id in self._seen

    def has_signed(self, proposal_id: bytes) -> bool:
        """Return True if this node has signed a proposal, after its owner's approval and its own delay."""
        return proposal_id in self._signed_ids

    def standing(self, change: Change, now: Now) -> Standing:
        """Return a proposal's age, delay and answer at this node."""
        age_ms = self._own_age_ms(change, now)
        if not self.counts_delays and (
            age := witnessed_age(self.reported_ages_ms(change), self._wallets.values())
        ):
            age_ms = max(age_ms, age.ms)
        answered = self._answers.get(change.id)
        answer = Answer.NONE if answered is None else Answer.YES if answered.yes else Answer.NO
        delay = delay_of(change, self.roster_store, self._profiles(), self._trust(change, now), age_ms)
        is_signed = change.id in self._signed_ids
        is_behind = (
            delay.ms <= age_ms
            and not is_signed
            and not self._may_ripen(delay.ms)
            and not replaces_coordinator(change.body.edits, self.roster_store)
        )
        return Standing(age_ms, delay, answer, is_signed, self._void(change), is_behind)

    def countdown(self, change: Change, standing: Standing, now: Now) -> Countdown:
        """Return this node's forecast for a proposal, without a serial number."""
        hidden = {key for key, peer in self._beats.peers.items() if peer.hidden}
        outlook, seen = (
            Outlook(self.roster_store, now.wall_ms, hidden, self._heard(now)),
            self._seen.get(change.id),
        )
        is_undated = not self.counts_delays and seen is not None and seen.at_ms > now.wall_ms
        at_ms, age_ms = 0 if is_undated else now.wall_ms, self._own_age_ms(change, now)
        timing = self._timing(change, outlook) if self.counts_delays else Timing.ASKS
        own = Countdown(0, change.id, at_ms, age_ms, standing.answer, bool(standing.void), timing)
        return forecast(change, outlook, standing.delay, own)

    def _timing(self, change: Change, outlook: Outlook) -> Timing:
        seen = self._seen.get(change.id)
        running = {key for key in self._beats.peers if outlook.running_age_ms(change, key) is not None}
        return Timing.RUNNING if seen is None else self.timing(Moment(seen.policy_ms, seen.sure), running)

    def timing(self, since: Moment, running: set[bytes]) -> Timing:
        """Return CALENDAR if peers had confirmed the clock when a wait began, and enough are on to do so again."""
        charters = [wallet.charter for wallet in self._wallets.values()]
        is_confirmable = all(len(c.participants(running)) >= max(1, min(c.t, c.n - 1)) for c in charters)
        is_sure = self._judge.corrections.corrected(since).sure
        return Timing.CALENDAR if is_sure and charters and is_confirmable else Timing.RUNNING

    def reported_ages_ms(self, change: Change) -> dict[bytes, int]:
        """Return how long each other node that is not suspended says that it has known a proposal."""
        votes, roster = self.roster_store.votes(change.id), self.roster_store.roster
        believed = self._judge.suspensions.counted(votes) - {self.roster_store.me}
        return {author: votes[author].body.age_ms for author in believed if roster.node(author)}

    def _own_age_ms(self, change: Change, now: Now) -> int:
        seen = self._seen.get(change.id)
        if seen is None:
            return 0
        if not self.counts_delays:
            return max(0, now.wall_ms - seen.at_ms)
        return self._judge.corrections.elapsed_ms(
            Moment(seen.policy_ms, seen.sure), self._judge.budget_time(now)
        )

    def _profiles(self) -> list[Profile]:
        profiles = self._judge.profiles
        return [profile for wallet_id in profiles.kept if (profile := profiles.profile_for(wallet_id))]

    def _trust(self, change: Change, now: Now) -> Trust:
        counted = self._judge.suspensions.counted((*self.roster_store.votes(change.id), self.roster_store.me))
        return Trust(counted, self._heard(now), self._judge.suspensions.keys)

    def _heard(self, now: Now) -> dict[bytes, int]:
        """Return the peers that this node does not accept as spares, each with the time until it would."""
        # Hiding a node for the whole long delay, to pass it off as a spare, would gain a coordinator no time.
        long_ms = strictest_rule(self._profiles()).contested_delay_ms
        silences = self._last_heard.silences_ms(now, by_wall_clock=not self.counts_delays)
        return {key: long_ms - silent_ms for key, silent_ms in silences.items() if silent_ms < long_ms}

    def _void(self, change: Change) -> str:
        if self.roster_store.linked(change.id):
            return ""  # nobody can propose it again, and a wallet may still need signatures
        answered = self._answers.get(change.id)
        is_own_exit = change.author in change.body.edits.removed and answered is not None and answered.yes
        if change.author in self._judge.suspensions.keys and not is_own_exit:
            return f"its proposer {self.roster_store.roster.name_of(change.author)} is suspended at this node"
        return ""

    # The owner's commands. Each raises ValueError, with the state unchanged, if it cannot be carried out.

    def obey(self, command: MemberCommand, turn: Turn) -> None:
        """Carry out one of the commands below."""
        if isinstance(command, MembersProposed):
            self.propose(command.edits, turn)
        elif isinstance(command, MembersAnswered):
            self.answer(command.proposal_id, command.yes, turn)
        elif isinstance(command, EpochAcknowledged):
            acknowledge_for_owner(
                command.epoch_id, self.roster_store.history, self._signed, self._identity, turn
            )
        else:
            # Whoever has a node's device also has the keys of its client and its coordinator.
            for key in (command.member, *parts_of(self.roster_store, command.member)):
                self.suspend(key, turn)

    def propose(self, edits: Edits, turn: Turn) -> None:
        """Propose a change, which also approves it."""
        self.check(edits)
        proposal_id = propose(
            self.roster_store, edits, self.waiting(), self._identity, turn.now.wall_ms, turn.store
        )
        self.answer(proposal_id, True, turn)

    def answer(self, proposal_id: bytes, yes: bool, turn: Turn) -> None:
        """Approve or refuse a proposal. Approval suspends whom it removes, and refusing one's own withdraws it."""
        change = self.roster_store.open.get(proposal_id)
        if change is None:
            raise ValueError("this node has no open change of members with that id")
        if not yes and change.author == self.roster_store.me and not self.roster_store.linked(change.id):
            withdraw(self.roster_store, self._identity, turn.now.wall_ms, turn.store)
            return
        if yes and (void := self._void(change)):
            raise ValueError(f"the change cannot be approved, because {void}")
        if yes:
            self.check(change.body.edits)
        if not yes and change.id in self._signed_ids:
            raise ValueError("this node has signed the change, and a signature cannot be taken back")
        if change.id not in self._seen:
            self._begin(change, turn)
        turn.store(ProposalAnswered(turn.now.wall_ms, change.id, yes, False))
        if yes:
            self._note_holders(change, turn)
        for key in change.body.edits.removed if yes else ():
            works = self.roster_store.history.current.still_works(key, change.body.edits)
            if self.roster_store.roster.standing(key).may_act and key != self.roster_store.me and not works:
                self.suspend(key, turn)
        if yes and not self.standing(change, turn.now).wait_ms:
            turn.store(ProposalAnswered(turn.now.wall_ms, change.id, yes, True))

    def _note_holders(self, change: Change, turn: Turn) -> None:
        """Store the holders that an approval showed. Other changes may alter them before this node deals."""
        current, edits = self.roster_store.history.current, change.body.edits
        is_shown_as_made = self.roster_store.linked(change.id) or not edits.wallets
        for target in (current if is_shown_as_made else current.after(change.id, edits)).targets.values():
            if change.id in target.changes:
                turn.store(
                    HoldersApproved(turn.now.wall_ms, change.id, target.key_id, target.t, target.holders)
                )

    def suspend(self, key: bytes, turn: Turn) -> None:
        """Void a member's requests and approvals at this node, at once. A repeat changes nothing."""
        if key == self.roster_store.me:
            raise ValueError("a node cannot suspend itself; run `assent freeze` to stop it from signing")
        if not self.roster_store.roster.standing(key).may_act:
            raise ValueError("that party is not in the cluster")
        # A repeat makes a restored suspension the owner's own, which no late release ends.
        if key not in self._judge.suspensions.keys or self._judge.restored.on(HoldKind.SUSPENSION, key):
            turn.store(Suspended(turn.now.wall_ms, key))
            self._restart_resumptions(key, turn)

    def suspend_again(self, key: bytes, turn: Turn) -> bool:
        """Apply a suspension that this node has lost in a restore. Return True if the member was not suspended."""
        is_new = key not in self._judge.suspensions.keys and key != self.roster_store.me
        if is_new:
            turn.store(Suspended(turn.now.wall_ms, key))
        self._restart_resumptions(key, turn)
        return is_new

    def _restart_resumptions(self, key: bytes, turn: Turn) -> None:
        """Void the delay and approval of each proposal to resume a member, as they were about another suspension."""
        for change in self.roster_store.open.values():
            if key in change.body.edits.resumed:
                self._begin(change, turn)

    # Timers.

    def tick(self, turn: Turn) -> int | None:
        """Vote, sign and acknowledge where that is due, and return the next deadline on the monotonic clock."""
        spares = {key for change in self.roster_store.open.values() for key in change.body.edits.spares}
        self._last_heard.tick(spares, turn)
        if self.roster_store.is_empty:
            return None
        self._sign_inherited(turn)
        waits_ms = [self._advance(change, turn) for change in list(self.roster_store.open.values())]
        self.assemble(turn)
        acknowledge_if_safe(self.roster_store.history, self._signed, self._identity, turn)
        return turn.now.monotonic_ms + min(waits_ms) if waits_ms else None

    def assemble(self, turn: Turn) -> None:
        """Store the links that the statements on the roster store complete."""
        # A link may drop the only coordinator, which must first get the signature for the other nodes.
        if self.is_offline or all(map(self.sync.has_left, self._signed_ids & self.roster_store.open.keys())):
            self.sync.assemble(self._proofs, turn)

    def _sign_inherited(self, turn: Turn) -> None:
        """Sign inherited links. No `LinkSigned` is stored, because that would also let this node deal for them."""
        history = self.roster_store.history
        for key in list(links_to_sign(self.roster_store, self._inherited)):
            link, own = history.links[key], history.signatures.sign(LINK, key, self._identity)
            turn.store(LinkRecord(turn.now.wall_ms, replace(link, signatures=(*link.signatures, own))))

    def _begin(self, change: Change, turn: Turn) -> None:
        moment = self._judge.moment(turn.now)
        turn.store(ProposalSeen(turn.now.wall_ms, change.id, moment.policy_ms, moment.sure))

    def _advance(self, change: Change, turn: Turn) -> int:
        """Do what is due for one proposal, and return the time until its age must be reported again."""
        if change.id not in self._seen:
            self._begin(change, turn)
            self._reports.notify(change, change.author, "proposes", turn)
        if change.id in self._reports.forgotten_refusals and change.id not in self._signed_ids:
            turn.store(ProposalAnswered(turn.now.wall_ms, change.id, False, False))
        self._reports.show_refusals(change, turn)
        standing, answered = self.standing(change, turn.now), self._answers.get(change.id)
        endorsement = None
        if answered is not None and answered.yes and not standing.void:
            is_due = not standing.wait_ms and (self.counts_delays or answered.is_after_delay)
            if (is_due and not standing.is_behind) or standing.is_signed:
                endorsement = self._carry_out(change, turn)
        age_ms = self._own_age_ms(change, turn.now)
        vote = Vote(0, change.id, standing.answer, age_ms, endorsement)
        has_voted = self._reports.vote(vote, standing.delay, turn)
        # A countdown alone is not worth a round trip from an air-gapped signer.
        if not change.body.edits.resumed and (change.id in self._reports.voted or not self.is_offline):
            countdown = self.countdown(change, standing, turn.now)
            self._reports.count_down(change, countdown, turn, has_voted=has_voted)
        return next_report_ms(age_ms, standing.delay) - age_ms

    def _carry_out(self, change: Change, turn: Turn) -> Endorsement | None:
        """End the suspensions that a proposal names, or sign its link behind the newest epoch."""
        if change.body.edits.resumed:
            for key in sorted(self._judge.suspensions.keys.intersection(change.body.edits.resumed)):
                turn.store(Resumed(turn.now.wall_ms, key))
            return None
        history = self.roster_store.history
        linked = self.roster_store.linked(change.id)
        parent = history.epochs[history.links[linked].parent] if linked else history.current
        signed = LinkSigned(0, change.id, parent.id, parent.number + 1)
        if signed not in self._signed:
            turn.store(replace(signed, at_ms=turn.now.wall_ms))
        vote = self.roster_store.votes(change.id).get(self.roster_store.me)
        if (
            vote is not None
            and vote.body.endorsement is not None
            and vote.body.endorsement.parent == parent.id
        ):
            return vote.body.endorsement
        signature = history.signatures.sign(
            LINK, link_id(parent.id, signed.number, change.id), self._identity
        )
        return Endorsement(parent.id, signature.signature)
