"""The links that a device knows, and which of their epochs counts.

Links can have rivals, since signatures can arrive late. The epoch with the highest rank counts, unless it forks
behind a final one. An epoch is final once each of its nodes has acknowledged it. Share links are passed on to the
chain of their key, which has its own rules.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from msgspec.structs import replace

from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.quorum import is_quorum
from cluster.protocol.members.share_chain import ShareChain, is_share_link
from cluster.protocol.members.statements import (
    ACKNOWLEDGEMENT,
    LINK,
    Proposal,
    Signatures,
    link_id,
    read_statement,
    statement_id,
)
from cluster.protocol.members.targets import Target, first_target
from cluster.protocol.messages.changes.members import MAX_LINKS, Link, NodeSignature
from cluster.protocol.roster.roster import NodeEntry, Roster, RosterError


def id_of(link: Link) -> bytes:
    """Return a roster link's id, which is the id of the epoch that it begins."""
    return link_id(link.parent, link.number, statement_id(link.proposal))


def acknowledgements_last(links: Iterable[Link]) -> tuple[Link, ...]:
    """Return a file's links first without acknowledgements, and then whole.

    A final epoch would otherwise shut out a rival that lost, whose removals still count.
    """
    links = tuple(links)
    return (*(replace(link, acknowledgements=()) for link in links), *links)


class History:
    """A cluster's first roster and its verified links. `links` has the roster links, parents first."""

    def __init__(self, first: Roster, first_digest: bytes) -> None:
        self.first = first
        self.signatures = Signatures(first_digest)
        self.links: dict[bytes, Link] = {}
        self.current = self.final = Epoch.of_first(first, first_digest)
        self.epochs = {first_digest: self.current}
        self.removed: set[bytes] = set()
        """The keys that any link has removed, even one that lost to a rival."""
        self.nodes: dict[bytes, NodeEntry] = dict(self.current.nodes.present)
        """Every node of any epoch, by identity key."""
        self.targets: dict[bytes, Target] = {}
        """The targets of all epochs, by id."""
        self.shares: dict[bytes, ShareChain] = {}
        """The chain of each key that a change has named, by key id."""
        self.split: Link | None = None
        """The link of a rival of the final epoch that all of its own nodes have acknowledged too, if one is known."""
        self._signers: dict[bytes, set[bytes]] = {}

    def add(self, link: Link) -> None:
        """Take in a link that `verified` has returned, now or before a restart. Raise ValueError if it does not fit."""
        if is_share_link(link):
            chain = self._chain_of(link)
            shares = chain.epoch_of(link, self.targets)
            chain.add(shares, _joined(chain.links.get(shares.id, link), link))
            return
        epoch = self.epochs.get(id_of(link)) or self._next_epoch(link)
        self._enter(epoch)
        link = self.links[epoch.id] = _joined(self.links.get(epoch.id, link), link)
        self.removed.update(epoch.edits.removed)
        self._signers.setdefault(epoch.proposal_id, set()).update(signed.node for signed in link.signatures)
        if not epoch.follows(self.final):
            if self.is_final_rival(epoch, link):
                self.split = link
            return
        if len(link.acknowledgements) == len(epoch.nodes.present):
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
            RosterError: the link is invalid, follows an unknown version, or forks behind the final one.
        """
        if is_share_link(link):
            return self._verified_share_link(link)
        key = id_of(link)
        known = self.links.get(key)
        epoch = self._new_epoch(link) if known is None else self.epochs[key]
        known = known or replace(link, signatures=(), acknowledgements=())
        # A node that joined later may have signed for its wallet. That signature is taken once the node is known.
        link = replace(link, signatures=tuple(s for s in link.signatures if not self._is_stranger(s.node)))
        self._check_signatures(LINK, key, link.signatures, known.signatures, self.nodes)
        self._check_signatures(
            ACKNOWLEDGEMENT, key, link.acknowledgements, known.acknowledgements, epoch.nodes.present
        )
        joined = _joined(known, link)
        if key not in self.links and not is_quorum(joined, self.epochs[link.parent], epoch.edits):
            raise RosterError("too few nodes have signed the change's link")
        return None if joined == self.links.get(key) else joined

    def is_final_rival(self, epoch: Epoch, link: Link) -> bool:
        """Return True if an epoch's verified link has all acknowledgements, although a rival is final here."""
        is_complete = len(link.acknowledgements) == len(epoch.nodes.present)
        return is_complete and not epoch.follows(self.final) and not self.final.follows(epoch)

    def reopened(self) -> History:
        """Return a copy without shares in which only the first epoch is final, to verify roster links that fork."""
        *_, first = self.final.line()
        trial = History(self.first, first.id)
        trial.links.update(self.links)
        trial.epochs.update(self.epochs)
        trial.nodes.update(self.nodes)
        return trial

    def all_links(self) -> Iterator[Link]:
        """Yield the roster links and then the share links, each after those that it depends on."""
        yield from self.links.values()
        for chain in self.shares.values():
            yield from chain.links.values()

    def has_held(self, key_id: bytes, node: bytes) -> bool:
        """Return True if a node holds or held a share of this key."""
        return any(node in epoch.target.holders for epoch in self.shares[key_id].epochs.values())

    def is_coordinator(self, key: bytes) -> bool:
        """Return True if this key is a coordinator in the current epoch."""
        member = self.current.members.get(key)
        return member is not None and member.kind == "coordinator"

    def signers(self, proposal_id: bytes) -> frozenset[bytes]:
        """Return the nodes that have signed any link of this proposal."""
        return frozenset(self._signers.get(proposal_id, ()))

    def losers_first(self) -> list[tuple[bytes, Link]]:
        """Return the roster links with their ids, parents first, and each link that lost before the rival that won.

        A device that first learns that the winner is final would refuse the loser, and so miss its removals.
        """
        line = {epoch.id: epoch.number for epoch in self.current.line()}
        forks_at = dict(line)
        for key, link in self.links.items():
            forks_at.setdefault(key, forks_at[link.parent])
        return sorted(self.links.items(), key=lambda item: (forks_at[item[0]], item[0] not in line))

    def needed_links(self) -> set[bytes]:
        """Return the ids of all roster links but those that have lost for good and keep no further key out.

        A peer that has missed such a link refuses it, so offering it would never end.
        """
        needed = {epoch.id for epoch in self.final.line()}
        ahead = {self.final.id}
        for key, link in self.links.items():
            if link.parent in ahead:
                ahead.add(key)
            elif self._still_matters(self.epochs[key]):
                needed.update(epoch.id for epoch in self.epochs[key].line())
        return needed | ahead

    def _still_matters(self, loser: Epoch) -> bool:
        """Return True if a rival that lost keeps a further key out, or if shares that count were dealt for it."""
        targets = (loser.targets[wallet.origin.key_id] for wallet in loser.edits.wallets)
        is_dealt = any(self.shares[target.key_id].has_reached(target) for target in targets)
        return is_dealt or not all(map(self.current.has_removed, loser.edits.removed))

    def acknowledgers(self, epoch: Epoch) -> frozenset[bytes]:
        """Return the nodes that are known to have entered an epoch. All have entered the first."""
        link = self.links.get(epoch.id)
        return frozenset(
            epoch.nodes.present if link is None else (signed.node for signed in link.acknowledgements)
        )

    def unacknowledged(self) -> tuple[bytes, ...]:
        """Return the nodes that are not known to have entered the current epoch."""
        entered = self.acknowledgers(self.current)
        return tuple(key for key in self.current.nodes.present if key not in entered)

    def _enter(self, epoch: Epoch) -> None:
        self.epochs[epoch.id] = epoch
        for new in epoch.edits.nodes:
            self.nodes.setdefault(new.entry.identity, new.entry)
        for wallet in epoch.edits.wallets:
            target = epoch.targets[wallet.origin.key_id]
            self.targets.setdefault(target.id, target)
            if target.key_id not in self.shares:
                self.shares[target.key_id] = ShareChain(first_target(wallet.origin, epoch.nodes))

    def _is_stranger(self, key: bytes) -> bool:
        return key not in self.nodes and key not in self.current.members

    def _chain_of(self, link: Link) -> ShareChain:
        if link.proposal.author not in self.shares:
            raise RosterError("the share link belongs to a key that no known change names")
        return self.shares[link.proposal.author]

    def _verified_share_link(self, link: Link) -> Link | None:
        chain = self._chain_of(link)
        epoch = chain.epoch_of(link, self.targets)
        known = chain.links.get(epoch.id)
        if known is None:
            chain.check_new(epoch)
        holders = {key for earlier in epoch.line() for key in earlier.target.holders}
        base = known or replace(link, acknowledgements=())
        self._check_signatures(
            ACKNOWLEDGEMENT, epoch.id, link.acknowledgements, base.acknowledgements, holders
        )
        joined = _joined(base, replace(link, signatures=()))
        return None if joined == known else joined

    def _next_epoch(self, link: Link) -> Epoch:
        parent, proposal = self.epochs.get(link.parent), read_statement(link.proposal)
        if parent is None:
            raise RosterError("the change's link follows an unknown version")
        if not isinstance(proposal, Proposal) or link.number != parent.number + 1:
            raise RosterError("the change's link has no proposal, or a wrong number")
        return parent.after(statement_id(link.proposal), proposal.edits)

    def _new_epoch(self, link: Link) -> Epoch:
        if len(self.links) >= MAX_LINKS:
            raise RosterError(f"a cluster has at most {MAX_LINKS} changes of members")
        try:
            epoch = self._next_epoch(link)
        except ValueError as error:
            raise RosterError(str(error)) from None
        if not epoch.follows(self.final):
            raise RosterError(f"the change's link forks behind version {self.final.number}, which is final")
        if not self.signatures.is_authentic(link.proposal):
            raise RosterError("the proposal in the change's link has an invalid signature")
        return epoch

    def _check_signatures(
        self,
        purpose: bytes,
        key: bytes,
        offered: Iterable[NodeSignature],
        known: Iterable[NodeSignature],
        nodes: Collection[bytes],
    ) -> None:
        for signed in set(offered).difference(known):
            if signed.node not in nodes or not self.signatures.verifies(purpose, key, signed):
                raise RosterError("the link has a signature that no node of the cluster made")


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
