"""The roster links that a device knows, and which of their epochs counts.

Links can have rivals, since signatures can arrive late. The epoch with the highest rank counts, unless it forks
behind a final one. An epoch is final once every node has acknowledged it.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.members.epoch import Epoch
from cluster.members.statements import (
    ACKNOWLEDGEMENT,
    LINK,
    Proposal,
    Signatures,
    link_id,
    read_statement,
    statement_id,
)
from cluster.messages.codec import decode
from cluster.messages.members import MAX_LINKS, Link, NodeSignature, WalletProof
from cluster.roster.roster import Roster, RosterError
from cluster.wallets.charter import Charter, check_charter
from cluster.wallets.scheme import KeygenError
from cluster.wallets.wallet import read_wallet


def id_of(link: Link) -> bytes:
    """Return a link's id, which is the id of the epoch that it begins."""
    return link_id(link.parent, link.number, statement_id(link.proposal))


def acknowledgements_last(links: Iterable[Link]) -> tuple[Link, ...]:
    """Return a file's links first without acknowledgements, and then whole.

    A final epoch would otherwise shut out a rival that lost, whose removals still count.
    """
    links = tuple(links)
    return (*(replace(link, acknowledgements=()) for link in links), *links)


def majority(roster: Roster) -> int:
    """Return the number of nodes whose signatures make a link count, whatever their wallets."""
    return len(roster.nodes) // 2 + 1


def quorum_of(charter: Charter, roster: Roster) -> int:
    """Return the number of nodes whose signatures make a link count, if it comes with this wallet as proof."""
    is_of_all = charter.n == len(roster.nodes) and not charter.named_wallets
    return min(majority(roster), max(2, charter.t)) if is_of_all else majority(roster)


class History:
    """A cluster's first roster and its verified links. `links` is ordered so that parents come first."""

    def __init__(self, first: Roster, first_digest: bytes) -> None:
        self.first = first
        self.signatures = Signatures(first_digest)
        self.links: dict[bytes, Link] = {}
        self.current = self.final = Epoch.of_first(first, first_digest)
        self.epochs = {first_digest: self.current}
        self.removed: set[bytes] = set()
        """The keys that any link has removed, even one that lost to a rival."""
        self._signers: dict[bytes, set[bytes]] = {}

    def add(self, link: Link) -> None:
        """Take in a link that `verified` has returned, now or before a restart. Raise ValueError if it does not fit."""
        epoch = self.epochs.get(id_of(link)) or self._next_epoch(link)
        self.epochs[epoch.id] = epoch
        link = self.links[epoch.id] = _joined(self.links.get(epoch.id, link), link)
        self.removed.update(epoch.edits.removed)
        self._signers.setdefault(epoch.proposal_id, set()).update(signed.node for signed in link.signatures)
        if not epoch.follows(self.final):
            return
        if len(link.acknowledgements) == len(self.first.nodes):
            self.final = epoch
        if not self.current.follows(self.final):
            self.current = max(
                (e for e in self.epochs.values() if e.follows(self.final)), key=lambda e: e.rank
            )
        elif epoch.rank > self.current.rank:
            self.current = epoch

    def verified(self, link: Link) -> Link | None:
        """Verify a peer's link. Return it with all signatures known here, or None if it adds nothing.

        Raises:
            RosterError: the link is invalid, follows an unknown epoch, or forks behind the final one.
        """
        key = id_of(link)
        known = self.links.get(key)
        if known is None:
            self._check_new(link)
            known = replace(link, signatures=(), acknowledgements=())
        self._check_signatures(LINK, key, link.signatures, known.signatures)
        self._check_signatures(ACKNOWLEDGEMENT, key, link.acknowledgements, known.acknowledgements)
        joined = _joined(known, link)
        if key not in self.links and not self._is_quorum(len(joined.signatures), link.wallet):
            raise RosterError("too few nodes have signed the roster link")
        return None if joined == self.links.get(key) else joined

    def signers(self, proposal_id: bytes) -> frozenset[bytes]:
        """Return the nodes that have signed any link of this proposal."""
        return frozenset(self._signers.get(proposal_id, ()))

    def losers_first(self) -> list[tuple[bytes, Link]]:
        """Return the links with their ids, parents first, and each link that lost before the rival that won.

        A device that first learns that the winner is final would refuse the loser, and so miss its removals.
        """
        line = {epoch.id: epoch.number for epoch in self.current.line()}
        forks_at = dict(line)
        for key, link in self.links.items():
            forks_at.setdefault(key, forks_at[link.parent])
        return sorted(self.links.items(), key=lambda item: (forks_at[item[0]], item[0] not in line))

    def needed_links(self) -> set[bytes]:
        """Return the ids of all links but those that have lost for good and keep no further key out.

        A peer that has missed such a link refuses it, so offering it would never end.
        """
        needed = {epoch.id for epoch in self.final.line()}
        ahead = {self.final.id}
        for key, link in self.links.items():
            if link.parent in ahead:
                ahead.add(key)
            elif any(gone not in self.current.former for gone in self.epochs[key].edits.removed):
                needed.update(epoch.id for epoch in self.epochs[key].line())
        return needed | ahead

    def unacknowledged(self) -> tuple[bytes, ...]:
        """Return the nodes that are not known to have entered the current epoch."""
        link = self.links.get(self.current.id)
        if link is None:
            return ()
        entered = {signed.node for signed in link.acknowledgements}
        return tuple(node.identity for node in self.first.nodes if node.identity not in entered)

    def _next_epoch(self, link: Link) -> Epoch:
        parent, proposal = self.epochs.get(link.parent), read_statement(link.proposal)
        if parent is None:
            raise RosterError("the roster link follows an unknown epoch")
        if not isinstance(proposal, Proposal) or link.number != parent.number + 1:
            raise RosterError("the roster link has no proposal, or a wrong number")
        return parent.after(statement_id(link.proposal), proposal.edits)

    def _check_new(self, link: Link) -> None:
        if len(self.links) >= MAX_LINKS:
            raise RosterError(f"a cluster has at most {MAX_LINKS} roster links")
        try:
            epoch = self._next_epoch(link)
        except ValueError as error:
            raise RosterError(str(error)) from None
        if not epoch.follows(self.final):
            raise RosterError(f"the roster link forks behind epoch {self.final.number}, which is final")
        if not self.signatures.is_authentic(link.proposal):
            raise RosterError("the proposal in the roster link has an invalid signature")

    def _check_signatures(
        self, purpose: bytes, key: bytes, offered: Iterable[NodeSignature], known: Iterable[NodeSignature]
    ) -> None:
        for signed in set(offered).difference(known):
            if self.first.node(signed.node) is None or not self.signatures.verifies(purpose, key, signed):
                raise RosterError("the roster link has a signature that no node of the roster made")

    def _is_quorum(self, signatures: int, proof: WalletProof | None) -> bool:
        # Verifying a wallet is slow, so no single party may cause it.
        return signatures >= min(2, majority(self.first)) and signatures >= self._quorum(proof)

    def _quorum(self, proof: WalletProof | None) -> int:
        if proof is None:
            return majority(self.first)
        try:
            charter = decode(proof.charter, Charter)
            check_charter(charter, self.first)
            is_proven = read_wallet(charter, proof.recovery_data, {}).acknowledged(proof.acks)
        except (ValueError, KeygenError):
            is_proven = False
        if not is_proven:
            raise RosterError("the wallet in the roster link was not acknowledged by its members")
        return quorum_of(charter, self.first)


def _joined(known: Link, offered: Link) -> Link:
    """Return `known` with the signatures of both links, one for each node."""
    return replace(
        known,
        signatures=_one_each((*offered.signatures, *known.signatures)),
        acknowledgements=_one_each((*offered.acknowledgements, *known.acknowledgements)),
    )


def _one_each(signatures: Iterable[NodeSignature]) -> tuple[NodeSignature, ...]:
    by_node = {signed.node: signed for signed in signatures}
    return tuple(by_node[node] for node in sorted(by_node))
