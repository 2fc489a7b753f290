"""Simulated data loss: a coordinator's database, a node's newest records or a node's whole disk.

A node's lost disk is kept for the audit, so that it sees both branches of the record log. A coordinator's
database, and sometimes its transcript, is really deleted, unless the seed brings it back.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterator, Mapping
from random import Random

from simulator.simulated import Shape, Simulated
from simulator.weather import Network
from worlds.wire import honest

from cluster.features.audit import Finding
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import (
    CopyConfirmed,
    RosterRecord,
    SignedRecord,
    UsedRecord,
    WalletComplete,
    WalletRecord,
)
from cluster.protocol.records.log import Head, Record
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.signer.drills import DrillSigned
from cluster.protocol.records.signer.heads import LineageRecord, PeerDoubted, PeerHeads, QuarantineRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.wallets.wallet import Wallet, known_keys
from cluster.signer.node.owner_commands import ClockConfirmed, NothingToAnswer, OwnerCommand, QuarantineEnded

HEARD_MS = 11_000
"""Just over two heartbeats, after which every running node knows its peers' log heights."""

NOTICED_MS = 7_000
"""The time within which the anchor or the peers (polled every five seconds) must detect a rollback."""


def shape_of(random: Random, nodes: int) -> Shape:
    """Choose how the machines of a seed are set up."""
    coordinators = 2 if random.random() < 0.25 else 1
    leaves = nodes == 3 and random.random() < 0.2
    if random.random() < 0.4:
        return Shape(coordinators, leaves)
    names = [f"node{i}" for i in range(nodes)]
    return Shape(coordinators, leaves, False, frozenset(name for name in names if random.random() < 0.5))


class Losses:
    """Injects data loss, and makes owners follow the documented recovery steps."""

    def __init__(
        self,
        world: Simulated,
        network: Network,
        random: Random,
        policies: Mapping[str, str],
        faults: Counter[str],
        *,
        lies: bool,
    ) -> None:
        self.world, self.network, self.random = world, network, random
        self.policies, self.faults, self.lies = policies, faults, lies
        self.first = {name: len(world.commits[name]) for name in world.node_names}
        self.coordinators: dict[str, bool] = {}
        self.changed: set[str] = set()
        """The nodes whose disk was replaced. No other node may be quarantined or distrusted."""
        self.forgotten: dict[str, set[int]] = {}
        """By node, the lineages that a rollback removed from its disk and from its anchor, if it has one."""
        self.wrong = ""
        """The violation that a loss revealed, or ""."""

    def turns(self, count: int) -> frozenset[int]:
        """Choose the turns in which data is lost: usually one, sometimes two or none."""
        often = self.random.choice((0, 1, 1) if self.world.vouched else (1, 1, 2))
        return frozenset(self.random.sample(range(2, count), often if self.lies else 0))

    def strike(self) -> None:
        """Inject one loss."""
        self.world.crash, self.network.deaf = None, False
        ways = (self.coordinator, self.older, self.older_in_calm, self.older_in_calm, self.dead)
        (self.coordinator if self.world.vouched else self.random.choice(ways))()

    # Coordinator losses.

    def coordinator(self) -> None:
        """Lose a coordinator's database. Sometimes the old disk returns, and sometimes the transcript survives."""
        random, name = self.random, self.random.choice(self.world.coordinator_names)
        self.lose_coordinator(name, found=random.random() < 0.3, transcript=random.random() < 0.5)

    def lose_coordinator(self, name: str, *, found: bool, transcript: bool) -> None:
        """Replace a coordinator with an empty one, as `assent recover --role coordinator` does."""
        world, at_ms = self.world, self.world.clock(name).wall_ms
        first = (RosterRecord(at_ms, encode(world.roster)), RecoveredRecord(at_ms, confirmed=False))
        world.change_disk(name, [note(one) for one in first], keep=found)
        self.coordinators[name] = self.coordinators.get(name, True) and found
        # The audit needs the transcript to tell whose database a disk that was found earlier is.
        if not (found or transcript or any(path.name.startswith(name) for path in world.left)):
            world.lose_transcript(name)
        world.restart(name)
        self.faults["coordinator's database lost" + (", found later" if found else "")] += 1

    # Node losses.

    def older(self) -> None:
        """Roll back a node's disk, and sometimes its anchor, under any network conditions."""
        name = self.random.choice(self._honest())
        both = name in self.world.anchors and self.random.random() < 0.5
        if self._put_back(name, both, len(self.world.seats[name].disk)):
            self.faults["older disk" + self._beside(name, both)] += 1

    def older_in_calm(self) -> None:
        """Roll back a node while the network works and an honest peer knows its height, so it must be detected."""
        name = self.random.choice(self._honest())
        with self._calm():
            self.world.run(ms=HEARD_MS)
            both = name in self.world.anchors and self.random.random() < 0.5
            lineage = self.world.node(name).heads.lineage
            if not self._put_back(name, both, self._known_of(name, lineage)):
                return
            self.faults["older disk in calm" + self._beside(name, both)] += 1
            self.world.run(ms=NOTICED_MS)
        heads = self.world.node(name).heads
        rebuilt = heads.lineage > lineage or not heads.speaks  # the copy came from a freshly recovered node
        if heads.quarantine is None and not rebuilt:
            self.wrong = self.wrong or f"{name}: an older disk was not noticed"

    def dead(self) -> None:
        """Destroy a node's disk, and recover the node from its seed and another party's copy of the wallet."""
        name = self.random.choice(self._honest())
        self.changed.add(name)
        self.world.change_disk(name, self._recovered(name))
        if name in self.world.anchors:
            self.world.anchors[name] = self.world.new_anchor(name)  # no file yet, as the how-to says
        self.world.restart(name)
        self.world.propose_policy(name, self.policies[name])
        self.first[name] = len(self.world.commits[name])
        self.faults["disk dead, recovered from words"] += 1

    def _known_of(self, name: str, lineage: int) -> int:
        """Return the highest record count of a node that an honest peer knows."""
        identity = self.world.seats[name].identity.public
        peers = [self.world.running(other) for other in self._honest() if other != name]
        return max(
            (
                known.height
                for peer in peers
                if peer is not None
                for known in peer.beats.peers[identity].lives.statements
                if known.lineage == lineage
            ),
            default=0,
        )

    def _put_back(self, name: str, both: bool, below: int) -> bool:
        """Truncate the log to an earlier commit. Return False if none lies between its policy and the limit."""
        world = self.world
        earlier = [height for height in world.commits[name][self.first[name] :] if height < below]
        if not earlier:
            return False
        self.changed.add(name)
        disk = world.seats[name].disk[: self.random.choice(earlier)]
        if both or name not in world.anchors:
            lost = map(read, world.seats[name].disk[len(disk) :])
            self.forgotten.setdefault(name, set()).update(
                body.lineage for body in lost if isinstance(body, LineageRecord)
            )
        kept = world.commits[name]
        world.change_disk(name, disk)
        world.commits[name] = [height for height in kept if height <= len(disk)]
        if both:
            lineages = [one.lineage for one in map(read, disk) if isinstance(one, LineageRecord)]
            world.anchors[name].write(Head().after(disk), max(lineages, default=0))
        world.restart(name)
        return True

    def _recovered(self, name: str) -> list[Record]:
        """Build the records that `assent recover` writes from a peer's copy."""
        world, seat = self.world, self.world.seats[name]
        vault, wallet = seat.vault, self._wallet_of_a_peer(name)
        assert vault is not None
        at_ms, wallet_id = world.clock(name).wall_ms, wallet.wallet_id
        again = vault.recover(wallet.charter, wallet.recovery_data, known_keys({}))
        acks = next(b.acks for b in map(read, self.world.made.disks[name]) if isinstance(b, WalletComplete))
        sealed = vault.seal(wallet_id, wallet.recovery_data, world.entropy())
        return [
            note(RosterRecord(at_ms, encode(world.roster))),
            note(RecoveredRecord(at_ms, confirmed=False)),
            note(WalletRecord(at_ms, encode(wallet.charter), sealed), wallet_id),
            note(CopyConfirmed(at_ms, vault.acknowledge(again, world.entropy())), wallet_id),
            note(WalletComplete(at_ms, acks), wallet_id),
            note(UsedRecord(at_ms, wallet.next_receive, wallet.next_change), wallet_id),
        ]

    def _wallet_of_a_peer(self, name: str) -> Wallet:
        """Fetch the wallet's data from another running node, or else from the client."""
        wallet_id = self.world.made.wallet.wallet_id
        for other in self.world.node_names:
            node = self.world.running(other)
            if node is not None and other != name and wallet_id in node.keygen.wallets:
                return node.keygen.wallets[wallet_id]
        return self.world.made.wallet

    def _honest(self) -> list[str]:
        return [name for name in self.world.node_names if name not in self.network.liars]

    def _beside(self, name: str, both: bool) -> str:
        return " and anchor" if both else " beside its anchor" if name in self.world.anchors else ""

    @contextlib.contextmanager
    def _calm(self) -> Iterator[None]:
        """Restart all machines, and repair the clocks and the network. Compromised nodes stay compromised."""
        world, before = self.world, self.network.hook
        self.network.hook = honest
        world.skew_ms.clear()
        for name in world.audited:
            if world.seats[name].machine is None:
                world.restart(name)
        yield
        self.network.hook = before

    # Owners.

    def owners(self, chance: float = 1.0) -> None:
        """Make owners end quarantines and waits for peers, and clear their nodes' distrust of others."""
        world = self.world
        for name in world.node_names:
            node = world.running(name)
            if node is None or self.random.random() >= chance:
                continue
            doubted = [identity for identity, peer in node.beats.peers.items() if peer.doubt is not None]
            lineage, stopped = node.heads.lineage, not node.heads.settled
            quarantined = node.heads.quarantine is not None  # else its anchor may vouch for it meanwhile
            said: list[OwnerCommand] = [QuarantineEnded(peer) for peer in doubted]
            said += [QuarantineEnded()] if stopped else []
            # A recovered node's budget windows start only once its clock is confirmed. Owners never confirm a
            # wrong clock.
            said += [] if world.skew_ms.get(name) else [ClockConfirmed()]
            for one in said:
                if world.running(name) is node:  # a crash may have been planned for any of its steps
                    with contextlib.suppress(NothingToAnswer):
                        world.answer(name, one)
            # A node that lacks a change of members rightly refuses. The probe shows that it resumes later.
            if stopped and world.running(name) is node and not node.heads._ahead():
                self.faults["owner lets a node go on"] += 1
                begun = node.heads.lineage > lineage or not quarantined
                if not (begun and node.heads.settled):
                    self.wrong = self.wrong or f"{name}: a quarantine that ended began no lineage"

    # Expected audit findings.

    def unfounded(self) -> str:
        """Describe an honest node that was quarantined or distrusted although its disk was intact, or return ""."""
        sound = {
            self.world.seats[name].identity.public: name
            for name in self._honest()
            if name not in self.changed
        }
        for name in self._honest():
            for body in map(read, self.world.seats[name].disk):
                match body:
                    case QuarantineRecord() if name not in self.changed:
                        return f"{name}: quarantined with its newest disk"
                    case PeerDoubted(node=node, code=code) if node in sound:
                        return f"{name}: {code} is said of {sound[node]}, which did nothing"
                    case _:
                        pass
        return ""

    def check(self) -> None:
        """Check that a quarantined node signs nothing before its new lineage, and then treats its budget as spent."""
        self.wrong = self.wrong or self.unfounded()
        for name in self.world.node_names:
            shut, exhausted = False, False
            for body in map(read, self.world.seats[name].disk):
                match body:
                    case QuarantineRecord():
                        shut, exhausted = True, False
                    case RecoveredRecord():
                        exhausted = True
                    case LineageRecord() if shut and not exhausted:
                        self.wrong = self.wrong or f"{name}: went on after a quarantine with its old budgets"
                    case LineageRecord():
                        shut = False
                    case SignedRecord() | DrillSigned() if shut:
                        self.wrong = self.wrong or f"{name}: signed in quarantine"
                    case _:
                        pass

    def explains(self, rule: str, finding: Finding) -> bool:
        """Return True for a true fork: the node went on from an older disk, since nobody could tell it of the loss.

        A node that began a new lineage before it signed anything from that disk must not be blamed.
        """
        if rule != "N5" or not finding.text.startswith("its record log forked"):
            return False
        world = self.world
        disks = world.left | {world.database(finding.party): world.seats[finding.party].disk}
        named = [records for file, records in disks.items() if str(file) in finding.line]
        if len(named) != 2:
            return False
        for body in map(read, named[1][finding.height :]):
            if isinstance(body, LineageRecord | SignedRecord | DrillSigned):
                return not isinstance(body, LineageRecord)
        return True

    def expects(self, gap: str) -> bool:
        """Return True if a gap is due to a forgotten lineage, or to a coordinator's lost database or stolen key."""
        name, _, text = gap.partition(": ")
        if text.startswith("it may have signed with"):
            return self._left_no_trace(name)
        puppet = name in self.coordinators and self.faults["evil coordinator"] > 0
        lost = puppet or not self.coordinators.get(name, True)
        return lost and ("its database was lost" in gap or "is dated after the rebuild" in gap)

    def _left_no_trace(self, name: str) -> bool:
        """Return True if a node lost a lineage that no honest peer knows, so that it went on in the one before."""
        world, forgotten = self.world, self.forgotten.get(name, set())
        identity = world.seats[name].identity.public
        bodies = (read(record) for peer in self._honest() for record in world.seats[peer].disk)
        heads = (head for body in bodies if isinstance(body, PeerHeads) for head in body.heads)
        known = {head.lineage for head in heads if head.node == identity}
        return bool(forgotten) and forgotten.isdisjoint(known)
