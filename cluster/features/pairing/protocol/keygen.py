"""Guides a newly paired node through key generation: approve the wallet, back it up, and wait for the others.

Each node confirms its backup only after reading it back from storage. An address is shown only when all nodes
have confirmed, so that no funds arrive before every device has a backup.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from cluster.errors import Misbehaviour, Refused, StateError, Waiting
from cluster.features.pairing.protocol.plan import CheckedPlan, client_name
from cluster.features.pairing.protocol.retries import MAX_ATTEMPTS, tries
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet
from policy.linting.offline import offline
from taproot import RECEIVE, WalletPath

__all__ = [
    "DECLINED",
    "Approve",
    "Awaited",
    "ConfirmBackup",
    "Finish",
    "Keygen",
    "NodeView",
    "Wait",
    "attempts_exhausted",
    "first_address",
    "patience_ms",
    "wallet_declined",
]

PATIENCE_MS = 600_000
"""How long `Keygen.step` waits for the other devices in one phase before it raises Waiting."""

AIR_GAP_PATIENCE_MS = 24 * 3600 * 1000
"""The same if an owner carries bundles. The wallet's proposal lasts no longer."""

SELLER_PATIENCE_MS = 3_600_000
"""The same if the other owners have questions to answer, and chain backends to test."""

DECLINED = "keygen-declined"
"""The failure code of a key generation that an owner rejected."""


@dataclass(frozen=True, slots=True)
class NodeView:
    """A node's view of its key generation attempts. Each attempt is identified by the hash of its charter."""

    proposed: frozenset[bytes]
    """The unexpired proposals that wait for the owner's approval."""
    stages: Mapping[bytes, Stage]
    failure_codes: Mapping[bytes, str] = field(default_factory=dict)


class Awaited(Enum):
    """The event that a node is waiting for during key generation. Each value describes the event to the user."""

    PROPOSAL = "the first device to propose the wallet"
    KEY = "the other devices to generate the key"
    BACKUPS = "the other devices to confirm their backups"


@dataclass(frozen=True, slots=True)
class Wait:
    """An action: sleep briefly, then call `Keygen.step` again. `is_new` is True on the first wait for `awaited`."""

    awaited: Awaited
    is_new: bool


@dataclass(frozen=True, slots=True)
class Approve:
    """An instruction to approve the proposed wallet on the owner's behalf. `subject` is the hash of its charter."""

    subject: bytes


@dataclass(frozen=True, slots=True)
class ConfirmBackup:
    """An instruction to store the wallet's backup, verify it with `check_backup`, and tell the node it is stored."""


@dataclass(frozen=True, slots=True)
class Finish:
    """An instruction to store and verify the final backup, now confirmed by all members, and show an address."""


class Keygen:
    """A state machine that tells a newly paired device what to do next until the wallet's key is generated."""

    def __init__(self, plan: CheckedPlan, charter: Charter | None = None) -> None:
        """Follow the plan's own wallet, or a further one whose `charter` is derived from the plan."""
        charter = charter or plan.charter
        self.wallet_name = charter.name
        self.attempts = tries(charter, plan.roster)
        self._has_approved = False
        self._awaited: Awaited | None = None
        self._deadline_ms, self._patience_ms = 0, patience_ms(plan)

    def step(self, view: NodeView, now_ms: int) -> Wait | Approve | ConfirmBackup | Finish:
        """Return the next action, given the node's state and the monotonic time.

        Raises:
            Refused: an owner rejected the wallet.
            StateError: every attempt has failed.
            Waiting: nothing has changed for `patience_ms`.
        """
        stages = [view.stages[subject] for subject in self.attempts if subject in view.stages]
        if Stage.COMPLETE in stages:
            return Finish()
        if Stage.MADE in stages:
            return ConfirmBackup()
        if Stage.COPIED in stages:
            return self._wait(Awaited.BACKUPS, now_ms)
        if Stage.DECLINED in stages or DECLINED in map(view.failure_codes.get, self.attempts):
            raise wallet_declined(self.wallet_name)
        if stages.count(Stage.FAILED) == len(self.attempts):
            raise attempts_exhausted()
        for subject in self.attempts:
            if subject in view.proposed:
                self._has_approved, self._awaited = True, None
                return Approve(subject)
        return self._wait(Awaited.KEY if self._has_approved else Awaited.PROPOSAL, now_ms)

    def check_backup(self, wallet: Wallet) -> Wallet:
        """Return `wallet` if it is the one that the owner approved (or a retry of it), else raise Misbehaviour."""
        if wallet.charter not in self.attempts.values():
            raise Misbehaviour(
                f"the wallet {self.wallet_name} on this node is not the one that you approved; do not send funds to it",
                code="wallet-not-approved",
            )
        return wallet

    def _wait(self, awaited: Awaited, now_ms: int) -> Wait:
        is_new = awaited is not self._awaited
        if is_new:
            self._awaited, self._deadline_ms = awaited, now_ms + self._patience_ms
        elif now_ms > self._deadline_ms:
            raise Waiting(
                f"timed out waiting for {awaited.value}; run `assent start` again on the first device, and "
                "`assent join` on the others (on a phone, reopen the page)",
                code="keygen-timeout",
            )
        return Wait(awaited, is_new)


def patience_ms(plan: CheckedPlan) -> int:
    """Return how long to wait for the others. A node with no client and no need of a clock may be air-gapped."""
    clients = {client.name for client in plan.roster.clients}
    for node, profile in zip(plan.roster.nodes, plan.profiles, strict=True):
        if client_name(node.name) not in clients and not any(offline(profile)):
            return AIR_GAP_PATIENCE_MS
    return SELLER_PATIENCE_MS if plan.sells else PATIENCE_MS


def first_address(wallet: Wallet) -> str:
    """Return a wallet's first receive address."""
    return wallet.public.address(WalletPath(RECEIVE, 0))


def wallet_declined(name: str) -> Refused:
    """Return the error to raise when an owner rejects the wallet `name` during key generation."""
    return Refused(
        f"an owner rejected the wallet {name}; propose another with `assent keygen`", code="keygen-declined"
    )


def attempts_exhausted() -> StateError:
    """Return the error for a paired wallet whose key generation failed in every attempt."""
    return StateError(
        f"key generation failed {MAX_ATTEMPTS} times; propose another wallet with `assent keygen`",
        code="keygen-attempts-exhausted",
    )
