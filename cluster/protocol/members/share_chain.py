"""The verified share links of each key, and which of their share epochs counts.

Links can have rivals, since a member can sign late. The epoch with the highest number counts, unless it forks
behind a final one.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.targets import Target
from cluster.protocol.messages.changes.members import Link, Statement
from cluster.protocol.roster.roster import Holders, RosterError
from frost import ThresholdInfo, validate_threshold_info
from frost.reshare import KeyEpoch, ReshareLink, ReshareProposal, follow

MAX_LINKS_PER_TARGET = 4
"""The most rival links that are stored for one target. More take dishonest dealers and receivers together."""

_UNSIGNED = bytes(64)


def is_share_link(link: Link) -> bool:
    """Return True if a link moves a key's shares, and False if it changes the roster."""
    return link.proposal.signature == _UNSIGNED


def wrapped(target: Target, link: ReshareLink) -> Link:
    """Return a resharing link in the form in which all links are sent and stored."""
    body = Statement(target.key_id, link.to_bytes(), _UNSIGNED)
    return Link(link.transcript.proposal.parent, target.number, body, ())


@dataclass(frozen=True, eq=False)
class ShareEpoch:
    """One sharing of a key: its holders, their public shares, and the encoded link from `parent`."""

    target: Target
    public: KeyEpoch
    parent: ShareEpoch | None = None
    link: bytes = b""

    @property
    def id(self) -> bytes:
        """The 32-byte id of the epoch."""
        return self.public.id

    @property
    def rank(self) -> tuple[int, bytes]:
        """The order of rival epochs: the one with the highest rank counts."""
        return self.public.number, self.id

    @cached_property
    def holders(self) -> Holders:
        """The epoch as wallets use it."""
        target = self.target
        earlier = tuple(
            (e.parent.target.t, len(e.parent.target.nodes), e.link) for e in self.line() if e.parent
        )
        return Holders(
            self.id,
            target.origin.wallet_id,
            target.key_id,
            len(earlier) + 1,
            target.t,
            target.nodes,
            self.public.key,
            self.link,
            earlier,
            self.parent.holders if self.parent and self.parent.parent else None,
        )

    def line(self) -> Iterator[ShareEpoch]:
        """Yield this epoch and its ancestors, newest first."""
        epoch: ShareEpoch | None = self
        while epoch is not None:
            yield epoch
            epoch = epoch.parent

    def follows(self, other: ShareEpoch) -> bool:
        """Return True if this epoch is `other` or one of its successors."""
        return any(epoch.id == other.id for epoch in self.line())

    def proposal_for(self, target: Target) -> ReshareProposal | None:
        """Return what is signed to deal from this epoch to `target`, or None if the target is not newer.

        It is also None if the target has threshold 1 and this epoch, which a rival led to, a higher one.
        The number also rises with the parent's, so that a dealer can deal again after learning of a late link.
        """
        if target.number <= self.target.number or target.t == 1 < self.target.t:
            return None
        number = target.number << 32 | self.target.number
        return ReshareProposal(self.id, number, target.id, target.t, target.hostpubkeys)


class ShareChain:
    """The share epochs of one key. `links` is ordered so that parents come first."""

    def __init__(self, first: Target) -> None:
        origin = self.origin = first.origin
        key = validate_threshold_info(ThresholdInfo(origin.t, origin.thresh_pk, origin.pubshares))
        self.current = self.final = ShareEpoch(first, KeyEpoch(first.key_id, 0, first.hostpubkeys, key))
        self.epochs = {first.key_id: self.current}
        self.links: dict[bytes, Link] = {}
        self._final_ids = {first.key_id}

    def epoch_of(self, link: Link, targets: dict[bytes, Target]) -> ShareEpoch:
        """Return the epoch that a link begins, given all targets by id. Raise RosterError if the link is invalid."""
        try:
            body = ReshareLink.read(link.proposal.body)
            if known := self.epochs.get(body.transcript.id):
                return known
            proposal, parent = body.transcript.proposal, self.epochs.get(link.parent)
            target = targets.get(proposal.context)
            if parent is None or target is None:
                raise ValueError("it follows an unknown version or change")
            is_own = target.key_id == link.proposal.author and link.number == target.number
            if not is_own or link.signatures or link.wallet or proposal != parent.proposal_for(target):
                raise ValueError("its holders or threshold are not those of its change")
            return ShareEpoch(target, follow(parent.public, body), parent, link.proposal.body)
        except ValueError as error:
            raise RosterError(f"the share link of wallet {self.origin.name} is invalid: {error}") from None

    def check_new(self, epoch: ShareEpoch) -> None:
        """Raise RosterError if a valid link that is not stored yet must be ignored."""
        if not epoch.follows(self.final):
            raise RosterError(f"the share link of wallet {self.origin.name} forks behind a final version")
        if sum(other.target.id == epoch.target.id for other in self.epochs.values()) >= MAX_LINKS_PER_TARGET:
            raise RosterError(f"wallet {self.origin.name} has too many rival share links")

    def add(self, epoch: ShareEpoch, link: Link) -> None:
        """Take in a verified link with all its known acknowledgements."""
        self.epochs[epoch.id], self.links[epoch.id] = epoch, link
        for other in self.epochs.values():  # an ancestor that becomes final can make its successors final
            if other.id not in self._final_ids and other.follows(self.final) and not self.awaited(other):
                self._final_ids.add(other.id)
                self.final = other
        if not self.current.follows(self.final):
            self.current = max(
                (e for e in self.epochs.values() if e.follows(self.final)), key=lambda e: e.rank
            )
        elif epoch.rank > self.current.rank and epoch.follows(self.final):
            self.current = epoch

    def acknowledgers(self, epoch: ShareEpoch) -> frozenset[bytes]:
        """Return the nodes that have acknowledged an epoch."""
        link = self.links.get(epoch.id)
        return frozenset(() if link is None else (signed.node for signed in link.acknowledgements))

    def awaited(self, epoch: ShareEpoch) -> frozenset[bytes]:
        """Return the nodes whose acknowledgements an epoch lacks to be final.

        These are its holders and those of all epochs back to the last final one, except those called lost.
        """
        needed: set[bytes] = set()
        for earlier in epoch.line() if epoch.id not in self._final_ids else ():
            needed.update(earlier.target.holders)
            if earlier.id in self._final_ids:
                break
        return frozenset(needed - epoch.target.gone(Exit.RENEWED) - self.acknowledgers(epoch))

    def has_reached(self, target: Target) -> bool:
        """Return True if the shares that count were dealt for this target, or after it."""
        return any(epoch.target.id == target.id for epoch in self.current.line())

    def epoch_for(self, me: bytes, kept: bytes | None = None) -> ShareEpoch:
        """Return the epoch that counts, or the one with the id `kept`, which is empty for the first.

        For a node that holds no share in that, return the last in which it does.
        """
        wanted = self.current if kept is None else self.epochs.get(kept or self.origin.key_id, self.current)
        own = [epoch for epoch in self.epochs.values() if me in epoch.target.holders]
        return max(own, key=lambda epoch: epoch.rank) if own and wanted not in own else wanted

    def needed_links(self) -> Iterator[tuple[bytes, Link]]:
        """Yield the links with their ids, parents first, except those that have lost for good."""
        for key, link in self.links.items():
            if self.epochs[key].follows(self.final) or self.final.follows(self.epochs[key]):
                yield key, link
