"""A change of nodes, and how far the dealing of each key has got, as every device shows them.

Nodes are given by name. One whose name passes to its successor is called `NAME (old)`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from msgspec import Struct

from cluster.protocol.members.key_holders import KeyHolders

ResharingStage = Literal["approving", "dealing", "receiving", "counts", "done"]


class NewcomerShown(Struct, frozen=True):
    """A node that joins, and the digest of its policy. `known_as` says which known policy that is, or is ""."""

    name: str
    role: str
    policy: str
    known_as: str = ""

    def __str__(self) -> str:
        verdict = self.known_as or (
            "NOT KNOWN here, and may approve anything: this device cannot match it with a ready policy that has "
            "this wallet's amounts and rescue address"
        )
        return f"the policy of the new node {self.name} has the digest {self.policy[:16]}: it is {verdict}"


class WalletLeftOut(Struct, frozen=True):
    """A wallet that a change concerns but does not deal again, the reason, and what to do about it."""

    wallet: str
    why: str
    do: str

    def __str__(self) -> str:
        return f"wallet {self.wallet} gets no new shares, because {self.why}; {self.do}"


class Risk(Struct, frozen=True):
    """A warning about a change of nodes as a code, with the node's `name` or the `count` that it is about."""

    code: str
    wallet: str
    count: int = 0
    name: str = ""


class NodeChange(Struct, frozen=True):
    """What an owner must see before proposing or approving a change of nodes.

    Attributes:
        keys: who will hold each key, and how many together. The lines of the change say the same.
        limit: the statement that old shares keep their worth.
        unreviewed: what the owner must explicitly acknowledge (`accept_unreviewed`), or "" if this is not mainnet.
        risks: the `warnings` as codes, in the same order.
        is_overtaken: a later change has chosen other holders than `keys`.
    """

    keys: tuple[KeyHolders, ...]
    newcomers: tuple[NewcomerShown, ...]
    left_out: tuple[WalletLeftOut, ...]
    warnings: tuple[str, ...]
    limit: str
    unreviewed: str
    risks: tuple[Risk, ...] = ()
    is_overtaken: bool = False

    def notes(self) -> Iterator[str]:
        """Yield all that the lines of the change do not say, except `unreviewed`. The limit comes last."""
        yield from map(str, (*self.newcomers, *self.left_out, *self.warnings, self.limit))


class LieShown(Struct, frozen=True):
    """A node whose own signatures prove that it cheated, and what it did."""

    node: str
    what: str


class DeclineShown(Struct, frozen=True):
    """A new holder that will not certify. `reason` is `forgot` or `conflict`."""

    node: str
    reason: str


class ResharingShown(Struct, frozen=True):
    """One dealing of a wallet's key.

    Attributes:
        stage: until `counts` the old shares sign. Only `done` is final.
        summary: the stage in one sentence, with whom it waits for.
        changes: the ids of the changes of members that it carries out.
        share_epoch: the number of the sharing that it leads to. Key generation made number 1.
        failed: True if only a new change can lead to new shares.
        not_dealt: the nodes that may deal and have not, while too few have. Like `dealt`, `not_certified`,
            `declined` and `liars`, it is empty on a client, which does not learn these steps.
        hold: why this node has not done its own part (a `cluster.signer.node.members.dealing.Hold`), or "".
        next_steps: what to do, most urgent first.
        own_steps: those of them that unlock this node or give it a new seed phrase.
        was_stolen: True if a share of this key was stolen, once the new shares count.
    """

    holders: KeyHolders
    stage: ResharingStage
    summary: str
    changes: tuple[str, ...]
    share_epoch: int
    failed: bool = False
    dealt: tuple[str, ...] = ()
    not_dealt: tuple[str, ...] = ()
    not_certified: tuple[str, ...] = ()
    unacknowledged: tuple[str, ...] = ()
    hold: str = ""
    declined: tuple[DeclineShown, ...] = ()
    liars: tuple[LieShown, ...] = ()
    next_steps: tuple[str, ...] = ()
    was_stolen: bool = False
    own_steps: tuple[str, ...] = ()
