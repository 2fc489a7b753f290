"""Build and check the charter of a new wallet, before it is proposed to the nodes."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass

from assent._client.session import ClientSession
from assent._client.syncing.chain_position import chain_position
from cluster.devices.charter_text import Shape, Template
from cluster.devices.client_wallets import ClientWallets, Proposed
from cluster.errors import ConfigError, StateError, UsageError
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import (
    MAX_WALLET_INDEX,
    NAME,
    ROSTER_VERSION,
    NodeEntry,
    Roster,
    RosterError,
    wallet_keys,
)
from cluster.protocol.wallets.charter import Charter, CharterMember, check_charter
from cluster.protocol.wallets.leaf_locks import lock_fault
from cluster.protocol.wallets.wallet import Wallet, check_named_wallets

__all__ = [
    "Proposal",
    "check_wallet_name",
    "holding_name",
    "new_charter",
    "prepare_proposal",
    "present_nodes",
    "unfit_lock",
]


@dataclass(frozen=True, slots=True)
class Proposal:
    """A wallet that a client is about to propose to the nodes.

    `earlier` is the stored proposal if this client has proposed the same wallet before, and otherwise None.
    """

    charter: Charter
    earlier: Proposed | None

    @property
    def existing(self) -> Wallet | None:
        """The finished wallet if an earlier run already created it, and otherwise None."""
        return None if self.earlier is None else self.earlier.wallet

    @property
    def present(self) -> Charter:
        """The charter with the present holders, who differ from the first if the wallet has been reshared."""
        return self.charter if self.existing is None else self.existing.charter

    @property
    def encoded(self) -> bytes:
        """The charter's exact bytes, from which its id and fingerprint are computed."""
        return encode(self.charter) if self.earlier is None else self.earlier.exact


def check_wallet_name(name: str) -> None:
    """Raise UsageError if `name` is not a valid wallet name."""
    if not NAME.fullmatch(name):
        raise UsageError(
            "--name must have 1 to 31 characters from a-z, 0-9 and -, and must not start with -",
            code="invalid-name",
        )


def holding_name(book: ClientWallets, name: str) -> Proposed | None:
    """Return this client's latest proposal with this name that it does not know to have failed."""
    proposals = [entry for entry in book.proposed.values() if entry.charter.name == name and not entry.failed]
    return proposals[-1] if proposals else None


def present_nodes(roster: Roster) -> dict[str, NodeEntry]:
    """Return the nodes that may hold a new wallet, by name. A removed node that an old wallet keeps is left out."""
    return {node.name: node for node in roster.nodes if node not in roster.former}


def prepare_proposal(
    client: ClientSession, name: str, members: Sequence[str], template: Template, index: int | None
) -> Proposal:
    """Build the charter for a new wallet, without sending or storing anything.

    If this client has already proposed the same wallet, that proposal's charter is reused.

    Args:
        members: the names of the nodes that get a share. Empty means all nodes in the roster.
        index: the derivation index of the nodes' keys. None means the lowest index that this client has
            not used.
    """
    roster, book = client.party.need_roster(), client.book
    nodes = _select_nodes(roster, members)
    parts = template.parts([node.name for node in nodes], book.wallets)
    signers = len(nodes) + parts.cosigning
    threshold = template.threshold or signers
    if not 1 <= threshold <= signers:
        raise UsageError(
            f"--threshold must be between 1 and {signers}, the number of signers", code="invalid-threshold"
        )
    shape = Shape(template.scheme, threshold, parts, template.channels)
    earlier = _earlier_proposal(book, name, shape, nodes, index)
    if earlier is not None:
        return Proposal(earlier.charter, earlier)
    charter = new_charter(roster, book, name, shape, nodes, index)
    if fault := unfit_lock(client, charter):
        raise UsageError(
            f"cannot create this wallet: {fault}; write a future day, such as after(2035-01-31)",
            code="invalid-charter",
        )
    return Proposal(charter, None)


def unfit_lock(client: ClientSession, charter: Charter) -> str:
    """Return why a new wallet must not have the timelock of one of its leaves, or ""."""
    position = chain_position(client.party.datadir, charter.leaves, client.progress)
    return next(filter(None, (lock_fault(leaf, position) for leaf in charter.leaves)), "")


def _select_nodes(roster: Roster, names: Sequence[str]) -> tuple[NodeEntry, ...]:
    nodes = present_nodes(roster)
    for name in names:
        if name not in nodes:
            raise UsageError(
                f"--members: {name} is not a node of the cluster ({', '.join(nodes)})", code="unknown-node"
            )
    if len(set(names)) != len(names):
        raise UsageError("--members: duplicate name; list each node once", code="duplicate-name")
    return tuple(nodes[name] for name in names or nodes)


def _earlier_proposal(
    book: ClientWallets, name: str, shape: Shape, nodes: tuple[NodeEntry, ...], index: int | None
) -> Proposed | None:
    """Return this client's latest proposal for a wallet called `name`, ignoring failed proposals, or None.

    Raise ConfigError if that proposal has other nodes or settings than those given.
    """
    if (earlier := holding_name(book, name)) is None:
        return None
    charter = earlier.charter
    same_members = [member.identity for member in charter.members] == [node.identity for node in nodes]
    if not same_members or not shape.fits(charter) or index not in {None, charter.index}:
        raise ConfigError(
            f"this client has already proposed a wallet {name} with other parameters; choose another name",
            code="wallet-name-taken",
        )
    return earlier


def new_charter(
    roster: Roster,
    book: ClientWallets,
    name: str,
    shape: Shape,
    nodes: tuple[NodeEntry, ...],
    index: int | None,
) -> Charter:
    """Return the charter of a new wallet of these nodes. Raise UsageError if the nodes would reject it."""
    index = _key_index(book, index)
    charter = Charter(
        version=ROSTER_VERSION,
        network=roster.network,
        cluster_id=roster.cluster_id,
        wallet_id=os.urandom(32),
        name=name,
        scheme=shape.scheme,
        spec=shape.spec,
        index=index,
        t=shape.threshold,
        members=tuple(CharterMember(node.identity, *wallet_keys(node, index)) for node in nodes),
        outsiders=shape.parts.outsiders,
        favourite=shape.favourite(len(nodes)),
        leaves=shape.parts.leaves,
    )
    try:
        check_charter(charter, roster)
        check_named_wallets(charter, book.known)
    except RosterError as error:
        raise UsageError(f"cannot create this wallet: {error}", code="invalid-charter") from None
    return charter


def _key_index(book: ClientWallets, requested: int | None) -> int:
    used = book.spent_indexes
    unused = (index for index in range(MAX_WALLET_INDEX + 1) if index not in used)
    index = next(unused, None) if requested is None else requested
    if index is None:
        raise StateError(
            f"cannot create another wallet: this client has used all {MAX_WALLET_INDEX + 1} key indexes",
            code="key-indexes-exhausted",
        )
    if not 0 <= index <= MAX_WALLET_INDEX:
        raise UsageError(f"--index must be between 0 and {MAX_WALLET_INDEX}", code="invalid-index")
    return index
