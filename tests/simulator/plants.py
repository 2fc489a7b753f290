"""Six bugs, one for each audit rule, that are injected into the real code while a seed runs."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from typing import Any
from unittest.mock import patch

from simulator.simulated import Disk, Simulated
from worlds.values import replace
from worlds.world import TestIdentity

from cluster.io.storage.store import Store
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.journal import (
    ClosedRecord,
    CosigningRecord,
    FinalRecord,
    RequestRecord,
    SignedRecord,
)
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.node.deciding.verdicts import Verdicts
from cluster.signer.node.signing.orders import Orders
from cluster.signer.node.vault import Vault

NODE = "node1"
"""The node that gets a single-node bug."""

_ME = TestIdentity(NODE).public
_COORDINATOR = TestIdentity("coord").public


@dataclass(frozen=True)
class Plant:
    """A bug, the rule that detects it, and the party that has it ("" for every node)."""

    rule: str
    party: str
    planted: Callable[[], AbstractContextManager[Any]]
    likely_seed: int = 1
    """The seed to try first. It only saves time."""


def _not_storing(who: bytes, *kinds: type) -> AbstractContextManager[Any]:
    """Make a machine act on these records without storing them."""
    honest = Turn.store

    def store(self: Turn, body: Any, wallet_id: bytes = NO_WALLET) -> None:
        if self._message_signer.public == who and isinstance(body, kinds):
            self._apply(body, wallet_id)
        else:
            honest(self, body, wallet_id)

    return patch.object(Turn, "store", store)


def forgets_requests() -> AbstractContextManager[Any]:
    """Make the coordinator acknowledge requests without storing them."""
    return _not_storing(_COORDINATOR, RequestRecord, FinalRecord, ClosedRecord, CosigningRecord)


def keeps_no_psigs() -> AbstractContextManager[Any]:
    """Make a node send partial signatures without storing them."""
    return _not_storing(_ME, SignedRecord)


@contextmanager
def uses_nonces_twice() -> Iterator[None]:
    """Make the nodes' vaults reuse the nonces of a request."""
    nonces, sign, signs = Vault.nonces, Vault.sign, Orders._sign
    made: dict[tuple[int, bytes], tuple[Any, ...]] = {}

    def giving(self: Vault, wallet: Any, route: str, request_id: bytes, *rest: Any) -> tuple[bytes, ...]:
        count, tasks, _ = rest
        self._batches = 0
        made[id(self), request_id] = (wallet, route, request_id, count, tasks, request_id)
        return nonces(self, *made[id(self), request_id])

    def again(self: Vault, wallet: Any, request_id: bytes, *rest: Any) -> tuple[bytes, ...]:
        psigs = sign(self, wallet, request_id, *rest)
        self._batches = 0
        nonces(self, *made[id(self), request_id])
        return psigs

    def keeping(self: Orders, ticket: Any, *rest: Any) -> None:
        batches = dict(ticket.batches)
        signs(self, ticket, *rest)
        ticket.batches = batches

    with (
        patch.object(Vault, "nonces", giving),
        patch.object(Vault, "sign", again),
        patch.object(Orders, "_sign", keeping),
    ):
        yield


def counts_nothing() -> AbstractContextManager[Any]:
    """Make a node's judge skip booking what it signed."""
    honest = PolicyJudge.book

    def book(self: PolicyJudge, *args: Any) -> None:
        if self._me != _ME:
            honest(self, *args)

    return patch.object(PolicyJudge, "book", book)


def forks_its_chain() -> AbstractContextManager[Any]:
    """Make a node start from an older copy of its database."""
    honest = Simulated._reopen

    def reopen(self: Simulated, name: str) -> None:
        disk = self.seats[name].disk
        if name == NODE and isinstance(disk, Disk) and len(disk) > len(self.made.disks[name]) + 12:
            disk.store.close()
            for file in self.place.glob(f"{name}.sqlite3*"):
                file.unlink()
            store = Store.create(self.database(name))
            store.append(disk[: len(self.made.disks[name]) + 6])
            store.close()
        honest(self, name)

    return patch.object(Simulated, "_reopen", reopen)


def signs_unapproved() -> AbstractContextManager[Any]:
    """Make a node treat a question to its owner as an approval."""
    honest = Verdicts.judge_again

    def judge_again(self: Verdicts, ticket: Any, turn: Turn) -> None:
        honest(self, ticket, turn)
        has_nonces = self._heads.held(ticket.wallet.wallet_id) is None  # a quarantine wipes them
        if self._me == _ME and has_nonces and ticket.judgement.decision in {Decision.ASK, Decision.WAIT}:
            ticket.judgement = replace(ticket.judgement, decision=Decision.APPROVE, codes=())

    return patch.object(Verdicts, "judge_again", judge_again)


PLANTS = (
    Plant("N1", "coord", forgets_requests),
    Plant("N2", NODE, keeps_no_psigs),
    Plant("N3", "", uses_nonces_twice, likely_seed=9),
    Plant("N4", NODE, counts_nothing),
    Plant("N5", NODE, forks_its_chain, likely_seed=33),
    Plant("N6", NODE, signs_unapproved),
)
"""One bug for each rule."""
