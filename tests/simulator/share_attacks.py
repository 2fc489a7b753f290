"""An attacker with the keys of one node and of the first coordinator, who cheats while shares are dealt.

The node's machine runs, but its vault deals wrong shares or withholds certificates. The attacker reads every disk,
and can deliver anything to any node.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from random import Random

from signers.reshare_runs import Holders, forge
from worlds.forging import Forger
from worlds.histories import HistoryWorld
from worlds.node_owners import NodeOwners
from worlds.wire import Envelope

from cluster.protocol.members.attempt import Attempt, Said
from cluster.protocol.members.dealing_statements import (
    Accused,
    Certified,
    Contributed,
    DealersChosen,
    Dealing,
)
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import ACKNOWLEDGEMENT, statement_id
from cluster.protocol.messages.changes.members import Link
from cluster.protocol.messages.kinds import Kind
from cluster.signer.node.vault import Vault
from frost.reshare import accuse
from frost.reshare.signatures import Purpose, sign

MOODS = ("honest", "wrong share", "late certificate", "late certificate")


class AttackedWorld(HistoryWorld):
    """A history world in which `moods` say how nodes' vaults cheat, and the seats in `uninformed` get no links."""

    def __init__(self, *arguments) -> None:
        self.moods: dict[str, str] = {}
        self.uninformed: set[str] = set()
        super().__init__(*arguments)

    def _carry(self, envelope: Envelope) -> Iterator[Envelope]:
        if envelope.addressee not in self.uninformed or envelope.kind is not Kind.MEMBERS:
            yield from super()._carry(envelope)

    def new_vault(self, name: str) -> Vault:
        honest, world = super().new_vault(name), self

        class Cheating(Vault):
            def deal(self, wallet, parent, proposal):
                if world.moods.get(name) != "wrong share":
                    return super().deal(wallet, parent, proposal)
                world.faults["wrong share"] += 1
                return world.forged(name, parent, proposal, {world.random.randrange(proposal.n): 1})

            def certify(self, *arguments):
                if world.moods.get(name) == "late certificate":
                    raise ValueError("withheld")
                return super().certify(*arguments)

        return Cheating(honest.secrets, honest.sealing_key) if name == "node1" else honest

    def forged(self, name: str, parent, proposal, errors: dict[int, int]) -> bytes:
        """Return a node's contribution with another polynomial, and with these errors in the receivers' values."""
        share = self.seats[name].vault._shares[self.wallet.wallet_id][""].key_share
        me = share.signer_id
        return forge(
            Holders(parent, {me: self._secrets(name, 0).host_key}, {me: share}), me, proposal, errors=errors
        )


class Attacker:
    """Acts with the keys of node1 and of the coordinator `coord`."""

    liars = ("node1",)

    def __init__(self, world: AttackedWorld, random: Random) -> None:
        self.world, self.random, self.name = world, random, self.liars[0]
        self.key, self.hostkey = world.key(self.name), world._secrets(self.name, 0).host_key
        self.forger = Forger(world, self.liars)
        self._attempts: dict[bytes, Attempt] = {}
        world.moods[self.name] = random.choice(MOODS)

    def act(self, owners: NodeOwners) -> None:
        """Do one or two of the things that an attacker can do."""
        self._read_disks()
        acts = (
            self._equivocate,
            self._choose,
            self._finish_late,
            self._finish_late,
            self._acknowledge,
            self._withhold,
        )
        for act in self.random.sample(acts, 2):
            act()
        if self.random.random() < 0.2:
            self.world.moods[self.name] = self.random.choice(MOODS)
        if self.random.random() < 0.2:
            self._be_called_stolen(owners)

    def make_rivals(self, owners: NodeOwners) -> None:
        """Stall one change until the owners replace this node, and finish it at a node that misses the next link."""
        world = self.world

        def agree() -> None:
            for _ in range(3):
                owners.approve()
                world.run(ms=2_500)

        world.moods[self.name] = "late certificate"
        owners.submit("node0")
        agree()
        self._read_disks()
        late = [link for attempt in self._attempts.values() if (link := self._finished(attempt))]
        self._be_called_stolen(owners)
        agree()
        victim = self.random.choice([name for name in world.running if name != self.name])
        world.uninformed = {victim}
        owners.admit()
        world.run(ms=self.random.choice((20, 2_500, 5_500)))
        self.forger.deliver(victim, late)
        world.faults["late rival"] += len(late)

    def give_up(self) -> None:
        """Finish what can be finished, for the last time, and stop cheating."""
        self._read_disks()
        self._finish_late()
        self._acknowledge()
        self.world.moods, self.world.uninformed = {}, set()

    def _read_disks(self) -> None:
        """Remember every attempt with all that was said in it, also once the honest machines have dropped it."""
        for name in (*self.world.node_names, *self.world.coordinator_names):
            for topic, attempt in self.world.roster_store_on_disk(name).dealings.attempts.items():
                self._attempts.setdefault(topic, replace(attempt, said={}, _read={})).said.update(
                    attempt.said
                )

    def _deliver(self, fault: str, *, links=(), statements=()) -> None:
        running = self.world.running
        for name in self.random.sample(running, self.random.randint(min(1, len(running)), len(running))):
            self.forger.deliver(name, links, statements)
        self.world.faults[fault] += 1

    def _said(self, body: Dealing, author: str = "") -> Said:
        statement = self.forger.signatures.statement(body, self.world.seats[author or self.name].identity)
        return Said(statement_id(statement), statement, body)

    def _certified(self, attempt: Attempt, contributions: tuple[bytes, ...], transcript: bytes) -> Said:
        position = attempt.target.holders.index(self.key)
        signature = sign(self.hostkey, Purpose.CERTIFICATE, attempt.proposal, position, transcript)
        return self._said(Certified(attempt.proposal.id, contributions, transcript, signature))

    def _equivocate(self) -> None:
        """Send a second contribution, a certificate of another transcript, or a false accusation."""
        if not self._attempts:
            return
        attempt, lies = list(self._attempts.values())[-1], []
        proposal, dealt = attempt.proposal, tuple(attempt.dealt().values())
        if self.name in self.world.held.get(attempt.parent.id, ()):
            share, host = self.world.held[attempt.parent.id][self.name], self.hostkey
            holders = Holders(attempt.parent.public, {share.signer_id: host}, {share.signer_id: share})
            lies.append(self._said(Contributed(proposal.id, forge(holders, share.signer_id, proposal))))
        if dealt and self.key in attempt.target.holders:
            lies.append(self._certified(attempt, dealt[: attempt.parent.target.t], self.random.randbytes(32)))
            accusation = accuse(proposal, attempt.contribution(dealt[0]), self.hostkey)
            lies.append(self._said(Accused(proposal.id, dealt[0], accusation)))
        if lies:
            self._deliver("equivocation", statements=[self.random.choice(lies).statement])

    def _choose(self) -> None:
        """As the coordinator, choose other dealers."""
        for attempt in list(self._attempts.values())[-1:]:
            dealt, t = list(attempt.dealt().values()), attempt.parent.target.t
            if len(dealt) > t:
                choice = DealersChosen(attempt.proposal.id, tuple(self.random.sample(dealt, t)))
                self._deliver("other dealers chosen", statements=[self._said(choice, "coord").statement])

    def _finish_late(self) -> None:
        """Add the certificate that alone is missing from a change, however old, and deliver its link."""
        for attempt in self._attempts.values():
            if self._is_last(attempt) and self.random.random() < 0.5 and (link := self._finished(attempt)):
                self._deliver("late certificate", links=[link])

    def _is_last(self, attempt: Attempt) -> bool:
        signed = attempt.certificates()
        return bool(signed) and set(attempt.target.holders) - signed.keys() == {self.key}

    def _finished(self, attempt: Attempt) -> Link | None:
        if not self._is_last(attempt):
            return None
        body = next(iter(attempt.certificates().values()))
        own = self._certified(attempt, body.contributions, body.transcript)
        attempt.said[own.id] = own
        return attempt.link()

    def _acknowledge(self) -> None:
        """Acknowledge every share epoch, also rivals, and show some nodes all that another machine has."""
        source = self.random.choice((*self.world.node_names, *self.world.coordinator_names))
        if (chain := self.world.chain_at(source)) and chain.links:
            links = [self._acknowledged(key, link) for key, link in chain.links.items()]
            self._deliver("rivals acknowledged", links=links[-8:])

    def _acknowledged(self, epoch_id: bytes, link: Link) -> Link:
        own = self.forger.signatures.sign(ACKNOWLEDGEMENT, epoch_id, self.world.seats[self.name].identity)
        return Link(link.parent, link.number, link.proposal, (), (*link.acknowledgements, own))

    def _withhold(self) -> None:
        self.world.uninformed = set(
            self.random.sample(self.world.node_names, self.random.choice((0, 1, 1, 2)))
        )
        self.world.faults["links withheld"] += bool(self.world.uninformed)

    def _be_called_stolen(self, owners: NodeOwners) -> None:
        """Have the owners notice the theft and replace the node, which goes on running."""
        proposers = [name for name in owners.proposers() if name != self.name]
        if proposers and self.name not in owners.gone and owners.lose(self.name):
            owners.replace(self.random.choice(proposers), {self.name: Exit.STOLEN})
            self.world.restart(self.name)
