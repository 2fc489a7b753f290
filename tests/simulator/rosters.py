"""Changes the roster in mid-run, while compromised nodes forge changes of their own, and checks the outcome.

The checks read the honest machines' disks, and compare them with what the honest owners really did.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterator
from random import Random

from simulator.simulated import Simulated
from simulator.weather import Network
from worlds.forging import Forger
from worlds.world import TestIdentity

from cluster.protocol.members.history import id_of
from cluster.protocol.members.statements import Edits, Member, statement_id
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.members import LinkRecord, LinkSigned, Resumed, Suspended
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import MembersAnswered, MembersProposed, NothingToAnswer, Suspend
from curve import tagged_hash

FIRST_SEED = 100_001
COOLDOWN_MS, OR_AFTER_MS = 2_000, 5_000
CHANGE_RULE = "change: {cooldown: 2s, or_after: 5s}\n"
SETTLED_MS = 30_000


def changes_rosters(seed: int) -> bool:
    """Return True if the roster changes in this seed's run."""
    return seed >= FIRST_SEED


def _party(kind: str, name: str, **fields) -> Member:
    return Member(
        kind, name, TestIdentity(name).public, tagged_hash("test/transport", name.encode()), **fields
    )


class Rosters:
    """The owners' and the attackers' changes of the roster in one run. `wrong` describes the first violation."""

    def __init__(self, world: Simulated, network: Network, seed: int, faults: Counter[str]) -> None:
        self.world, self.faults, self.is_on = world, faults, changes_rosters(seed)
        self.random = Random(f"assent/simulator/{seed}/rosters")
        self.honest = [name for name in world.node_names if name not in network.liars]
        self.forger = Forger(world, sorted(network.liars))
        self.proposed: dict[bytes, tuple[Edits, int]] = {}
        """The honest proposals, and when each was made."""
        self.approved: set[tuple[str, bytes]] = set()
        self.forged: list = []
        self.wrong = ""
        self._names = (f"new{number}" for number in range(1_000))
        self._skewed: set[str] = set()
        self._checked: set[tuple[str, bytes]] = set()

    def key(self, name: str) -> bytes:
        return self.world.seats[name].identity.public

    def turn(self) -> None:
        """Let owners and attackers act once."""
        if not self.is_on:
            return
        self._skewed.update(self.world.skew_ms)
        for act, chance in ((self.propose, 0.6), (self.vote, 1), (self.suspend, 0.05), (self.forge, 0.6)):
            if self.random.random() < chance:
                act()
        self._check_delays()

    def _tell(self, name: str, command) -> bool:
        if self.world.running(name) is None:
            return False
        if isinstance(command, MembersAnswered) and command.yes:
            self.approved.add((name, command.proposal_id))
        with contextlib.suppress(NothingToAnswer):
            self.world.answer(name, command)
            return True
        return False

    # Honest owners.

    def propose(self) -> None:
        name, new = self.random.choice(self.honest), next(self._names)
        till, bob, added = (
            self.key("till"),
            self.key("bob"),
            [m for e, _ in self.proposed.values() for m in e.added],
        )
        edits = self.random.choice(
            (
                Edits((_party("viewer", new),)),
                Edits((_party("client", new),)),
                Edits((_party("person", new, roles=("treasurer",)),)),
                Edits((_party("person", new, roles=("treasurer", "board"), replaces=bob),), (bob,)),
                Edits((), (till,)),
                Edits((), (self.random.choice(added).identity if added else till,)),
                Edits(resumed=(till,)),
            )
        )
        if self._tell(name, MembersProposed(edits)):
            change = self.world.roster_store_on_disk(name).proposals.get(self.key(name))
            if change is not None and change.body.edits == edits:  # a crash may have lost it
                self.proposed.setdefault(change.id, (edits, self.world.now.monotonic_ms))
                self.approved.add((name, change.id))

    def vote(self, chance: float = 0.7, agreeing: float = 0.9) -> None:
        """Make owners answer the honest proposals. They never approve a forged one."""
        for name in self.honest:
            node = self.world.running(name)
            for proposal_id in [] if node is None else list(node.members.roster_store.open):
                is_new = proposal_id in self.proposed and (name, proposal_id) not in self.approved
                if is_new and self.random.random() < chance:
                    self._tell(name, MembersAnswered(proposal_id, self.random.random() < agreeing))

    def suspend(self) -> None:
        self._tell(self.random.choice(self.honest), Suspend(self.key("till")))

    # Attackers: the compromised nodes' keys, with the coordinator's.

    def forge(self) -> None:
        if not self.forger.evil:
            return
        random, forger = self.random, self.forger
        roster_store = self.world.roster_store_on_disk(random.choice(self.world.audited))
        parent = random.choice(list(roster_store.history.epochs.values()))
        thief = _party(random.choice(("client", "person")), next(self._names))
        edits = random.choice(
            (Edits((thief,)), Edits((), (self.key(random.choice(("client", "ann", "coord"))),)))
        )
        self.forged.append(forger.proposal(forger.evil[0], edits, serial=len(self.forged) + 1))
        statement = random.choice(
            [self.forged[-1], *(change.statement for change in roster_store.proposals.values())]
        )
        # Honest signatures count if they are for this very link, which makes late rivals.
        votes = roster_store.votes(statement_id(statement)).values()
        copied = [forger.endorsed(vote) for vote in votes if vote.body.endorsement]
        link = forger.link(
            statement, parent, extra=random.choice((copied, forger.link(statement, parent).signatures))
        )
        lies = [forger.vote(name, statement, random.choice((1, 2)), age_ms=10**12) for name in forger.evil]
        for target in random.sample(self.honest, random.randint(1, len(self.honest))):
            if self.world.running(target) is not None:
                forger.deliver(target, links=[link], statements=[statement, *lies])
        self.faults["forged roster change"] += 1

    # The end of a run.

    def approve_all(self) -> None:
        """Let the honest owners approve what is still open."""
        if self.is_on:
            self.vote(chance=1, agreeing=1)

    def check(self) -> None:
        """Check the result, once the cluster has been healthy for longer than the delays."""
        if not self.is_on:
            return
        self.world.run(lambda: not any(self._unsettled()), ms=SETTLED_MS)
        self.world.restart("client")
        self._check_delays()
        self.wrong = self.wrong or next(self._violations(), "")
        self.faults["roster link"] += len(self.world.roster_store_on_disk(self.honest[0]).history.links)

    def _check_delays(self) -> None:
        """Check each new signature: its owner approved, and the cooldown has really passed for a change of people."""
        for name in self.honest:
            for record in self.world.seats[name].disk:
                if record.kind == "link-signed" and (name, record.body) not in self._checked:
                    self._checked.add((name, record.body))
                    self.wrong = self.wrong or self._signing_fault(name, read(record))

    def _signing_fault(self, name: str, signed: LinkSigned) -> str:
        if (name, signed.proposal_id) not in self.approved:
            return f"{name} signed a change that its owner never approved"
        edits, made_ms = self.proposed[signed.proposal_id]
        # The policy clock follows jumps of up to two minutes, which is more than this cooldown.
        is_early = name not in self._skewed and self.world.now.monotonic_ms - made_ms < COOLDOWN_MS
        return (
            f"{name} signed a change of people early"
            if is_early and "person" in (m.kind for m in edits.added)
            else ""
        )

    def _unsettled(self) -> Iterator[str]:
        machines = (self.world.seats[name].machine for name in (*self.honest, "coord"))
        histories = [machine.members.roster_store.history for machine in machines]
        if len({history.current.id for history in histories}) > 1 and not self._is_split(histories):
            yield "the honest machines ended in different epochs"
        for name in self.honest:
            yield from self._stalled(name)

    def _is_split(self, histories) -> bool:
        """Return True if a compromised quorum has made two rivals final, which no rule can prevent."""
        finals = [history.final for history in histories]
        are_rivals = any(not a.follows(b) and not b.follows(a) for a in finals for b in finals)
        return are_rivals and len(self.forger.evil) > len(self.world.node_names) // 2

    def _violations(self) -> Iterator[str]:
        yield from self._unsettled()
        wallet_id = self.world.made.wallet.wallet_id
        wanted = {member.identity for edits, _ in self.proposed.values() for member in edits.added}
        wanted |= {entry.identity for entry in self.world.roster.everyone}
        for name in self.honest:
            roster = self.world.roster_store_on_disk(name).roster
            if any(
                roster.standing(e.identity, wallet_id).may_act
                for e in roster.everyone
                if e.identity not in wanted
            ):
                yield f"{name} obeys a party that no honest owner proposed"
            if not all(
                roster.standing(self.key(kept), wallet_id).may_act for kept in ("client", "ann", "coord")
            ):
                yield f"{name} dropped a party that no honest owner removed"
            yield from self._signed_for_void(name)

    def _signed_for_void(self, name: str) -> Iterator[str]:
        """Yield a line if a node signed for the till while its own records say that it was suspended or removed."""
        till, charter = self.key("till"), self.world.made.wallet.charter
        removing = {key for key, (edits, _) in self.proposed.items() if till in edits.removed}
        is_suspended, signers = False, {}
        for entry in map(read, self.world.seats[name].disk):
            if isinstance(entry, Suspended | Resumed) and entry.member == till:
                is_suspended = isinstance(entry, Suspended)
            elif isinstance(entry, LinkRecord) and statement_id(entry.link.proposal) in removing:
                signers[id_of(entry.link)] = len(entry.link.signatures)
            is_void = is_suspended or any(count >= charter.t for count in signers.values())
            if is_void and isinstance(entry, SignedRecord) and entry.initiator == "till":
                yield f"{name} signed for the till after its suspension or removal"

    def _stalled(self, name: str) -> Iterator[str]:
        """Yield a line if a quorum of honest nodes has approved a change and waited, and it still has no link."""
        world, roster_store = self.world, self.world.node(name).members.roster_store
        for change in roster_store.open.values():
            if (
                change.id in self.proposed
                and not change.body.edits.resumed
                and not roster_store.linked(change.id)
            ):
                standings = (world.node(n).members.standing(change, world.clock(n)) for n in self.honest)
                ready = sum(s.answer == 1 and s.age_ms > OR_AFTER_MS for s in standings)
                if ready > len(world.node_names) // 2:
                    yield f"a change that {ready} honest owners approved has no link at {name}"
