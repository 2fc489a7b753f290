"""A world whose nodes enforce a real policy."""

from __future__ import annotations

from collections.abc import Mapping

from worlds.spends import STRANGER
from worlds.world import World

from cluster.io.settings.files import profile_of_texts
from cluster.protocol.machine.step import Step
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.table import note
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import PolicyProposed

FRIENDS = f"""\
schema: 1
name: friends
network: regtest
lists:
  friends: ["script:{STRANGER.hex()}"]
limits:
  fee: {{max: 5_000sat, max_share: unlimited}}
  amount: {{sent: unlimited}}
  velocity: unlimited
tiers:
  - name: friends
    when: {{pays_only: [friends, own]}}
    then: approve
"""
"""The policy of most tests: it approves payments to friends, limited only by the fee."""


def kept_policy(text: str, at_ms: int = 0, *, version: int = 1, digest: bytes = bytes(32)) -> PolicyRecord:
    """Return a record that activates a policy text, which need not be valid. The other fields are dummies."""
    return PolicyRecord(at_ms, version, text, "", digest, bytes(32), at_ms, ())


class PolicedWorld(World):
    """A world where every node has the real judge and this policy. An empty text means no policy."""

    def __init__(
        self,
        policy: str,
        t: int = 2,
        n: int = 3,
        *,
        seed: int = 1,
        people: Mapping[str, tuple[str, ...]] | None = None,
        client_of: str = "",
        coordinators: tuple[str, ...] = ("coord",),
    ) -> None:
        super().__init__(t, n, seed=seed, people=people, client_of=client_of, coordinators=coordinators)
        for name in self.node_names if policy else ():
            self.adopt(name, policy)

    def judge(self, name: str) -> Judge:
        return PolicyJudge(
            self.roster_store_on_disk(name).roster,
            self.seats[name].identity.public,
            profile_of_texts,
            self.seats[name].chain,
        )

    def adopt(self, name: str, policy: str) -> None:
        """Activate a policy on one node, skipping the cooldown and consents that a looser one would need."""
        profiles, texts = self.node(name).policies.profiles, Texts(policy)
        if profiles.weigh(texts, NO_WALLET).loosens:
            at_ms = self.now.wall_ms
            kept = profiles.adopt(texts, NO_WALLET, at_ms=at_ms, policy_ms=at_ms)
            self.write(name, note(kept))
        else:
            self.propose_policy(name, policy)

    def write(self, name: str, record: Record) -> None:
        """Append a record to a running node's log, as if the node had stored it."""
        node = self.node(name)
        self.seats[name].disk.append(record)
        node.head = node.head.after([record])
        node.heads.grow([record])

    def propose_policy(self, name: str, policy: str, wallet_id: bytes = NO_WALLET, base: str = "") -> Step:
        """Make a node's owner propose a policy, and return the resulting step."""
        said = PolicyProposed(policy, wallet_id, base)
        step = self.node(name).answer(said, self.clock(name), self.entropy())
        self.perform(name, step)
        return step
