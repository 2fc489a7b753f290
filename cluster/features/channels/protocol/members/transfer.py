"""Sends and receives a certified state in pieces.

A `Source` keeps states for those who fetch them, and a `Sender` brings the newest to those who are behind. Both
talk to a `Receiver`. All times are monotonic.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from itertools import accumulate

from cluster.features.channels.protocol.members.orders import CatchUp
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces, notice_of
from lightning.group import Group
from lightning.log.certificates import check_certified, check_head, state_hash
from lightning.log.pieces import Head, Piece, head_of, joined, pieces_in, pieces_of
from lightning.log.state import RULES, Accepted, Channel, Paying, State
from lightning.log.steps import Certificate
from lightning.values import encode

WHOLE_BYTES = 128 * 1024
"""A state up to this size travels whole, which saves two round trips."""

PIECES_BYTES = 512 * 1024
"""A message takes no further piece once it has this size."""

KEEP_MS = 600_000
"""How long a state is kept for a receiver that has stopped asking."""

MAX_KEPT = 8
"""The most states that one party can fetch at a time. A client's processes share its identity."""

REPEAT_MS = 5_000
"""How long pieces may be on their way before the same question gets them again."""


def travels_whole(state: State) -> bool:
    """Return True if a state is sent as one value."""
    if state.rules < RULES:  # its certificate names no head
        return True
    parts = head_of(state).shared, *pieces_in(state)
    return all(size <= WHOLE_BYTES for size in accumulate(len(encode(part)) for part in parts))


@dataclass(slots=True)
class _Kept:
    state: State
    certificate: Certificate
    used_ms: int

    def answer(self, ask: AskPieces) -> Pieces:
        pieces = pieces_in(self.state)
        wanted = (pieces[place] for place in dict.fromkeys(ask.places) if place < len(pieces))
        return self.message(wanted, with_head=ask.head)

    def message(self, pieces: Iterable[Piece], *, with_head: bool) -> Pieces:
        head, taken = head_of(self.state) if with_head else None, list[Piece]()
        size = len(encode(head))
        for piece in pieces:
            if size >= PIECES_BYTES:
                break
            taken.append(piece)
            size += len(encode(piece))
        channels = tuple(piece for piece in taken if isinstance(piece, Channel))
        accepted = tuple(piece for piece in taken if isinstance(piece, Accepted))
        payments = tuple(piece for piece in taken if isinstance(piece, Paying))
        return Pieces(self.certificate.state_hash, self.certificate, head, channels, accepted, payments)


class Source:
    """The states that others were told to fetch. Nobody can push out another's."""

    def __init__(self) -> None:
        self._kept: dict[tuple[bytes, bytes], _Kept] = {}
        """By receiver and state hash, the least recently used first."""

    def keep(self, receiver: bytes, state: State, certificate: Certificate, now_ms: int) -> State:
        """Keep a state for a receiver, and return what stands for it in an answer."""
        new = receiver, certificate.state_hash
        kept = {key: it for key, it in self._kept.items() if now_ms - it.used_ms < KEEP_MS and key != new}
        kept[new] = _Kept(state, certificate, now_ms)
        for key in [key for key in kept if key[0] == receiver][:-MAX_KEPT]:
            del kept[key]
        self._kept = kept
        return State(state.height, state.rules, epoch=state.epoch)

    def answer(self, receiver: bytes, ask: AskPieces, now_ms: int) -> Pieces:
        """Return as much of what a receiver asks for as fits a message."""
        if (kept := self._kept.pop((receiver, ask.state_hash), None)) is None:
            return Pieces(ask.state_hash)
        self._kept[receiver, ask.state_hash], kept.used_ms = kept, now_ms
        return kept.answer(ask)


@dataclass(slots=True)
class _Sending(_Kept):
    answered: AskPieces | None = None
    is_repeated: bool = False


class Sender:
    """Offers each receiver one state until it has all of that, however far the log moves meanwhile."""

    def __init__(self) -> None:
        self._sending: dict[Hashable, _Sending] = {}
        self._delivered: dict[Hashable, frozenset[bytes]] = {}
        """By receiver, the hashes of the pieces in the last state that it finished."""

    def offer(self, receiver: Hashable, newest: CatchUp, now_ms: int) -> CatchUp | Pieces:
        """Return what to send a receiver that may be behind."""
        if travels_whole(newest.state):
            self._sending.pop(receiver, None)
            return newest
        sending = self._sending.get(receiver)
        if sending is not None and now_ms - sending.used_ms < KEEP_MS:
            sending.is_repeated = True
            return notice_of(sending.certificate)
        sending = self._sending[receiver] = _Sending(newest.state, newest.certificate, now_ms)
        # What has changed comes with the head. A receiver that had to ask would always be behind a busy log.
        had = self._delivered.get(receiver)
        changed = (piece for key, piece in pieces_of(newest.state).items() if had and key not in had)
        return sending.message(changed, with_head=True)

    def answer(
        self, receiver: Hashable, ask: AskPieces, newest: CatchUp, now_ms: int
    ) -> list[CatchUp | Pieces]:
        """Return what to send after a receiver's reply."""
        sending = self._sending.get(receiver)
        if sending is None or sending.certificate.state_hash != ask.state_hash:
            if ask.is_done or newest.state.rules < RULES:
                return []
            return [Pieces(ask.state_hash), self.offer(receiver, newest, now_ms)]
        if ask.is_done:
            self._delivered[receiver] = frozenset(pieces_of(self._sending.pop(receiver).state))
            was_slow = sending.answered is not None or sending.is_repeated
            is_outdated = was_slow and newest.state.height > sending.state.height
            return [self.offer(receiver, newest, now_ms)] if is_outdated else []
        if ask == sending.answered and now_ms - sending.used_ms < REPEAT_MS:
            return []
        sending.answered, sending.used_ms = ask, now_ms
        return [sending.answer(ask)]


class Assembly:
    """A certified head, and those of its pieces that have arrived."""

    def __init__(self, group: Group, head: Head, certificate: Certificate) -> None:
        check_head(group, head, certificate)
        self.head, self.certificate = head, certificate
        self.found: dict[bytes, Piece] = {}
        self.missing = {key: place for place, key in enumerate(head.hashes)}

    def add(self, pieces: Iterable[Piece]) -> None:
        """Keep the pieces that the head names, and no others."""
        for piece in pieces:
            if self.missing.pop(piece.hash, None) is not None:
                self.found[piece.hash] = piece


class Receiver:
    """Assembles one state for each sender, so a sender that withholds a piece holds up no other."""

    def __init__(self) -> None:
        self.assemblies: dict[Hashable, Assembly] = {}

    def take(
        self, group: Group, held: State, sender: Hashable, part: Pieces
    ) -> tuple[AskPieces, CatchUp | None]:
        """Return the reply to a sender, and a verified state that is whole now and no older than `held`.

        Raises Refusal if a certificate is not valid.
        """
        self.assemblies = {
            key: it for key, it in self.assemblies.items() if it.certificate.height > held.height
        }
        certificate, done = part.certificate, AskPieces(part.state_hash)
        if certificate is None:
            if (
                sender in self.assemblies
                and self.assemblies[sender].certificate.state_hash == part.state_hash
            ):
                del self.assemblies[sender]
            return done, None
        if certificate.height <= held.height:
            if certificate.state_hash != state_hash(group, held):
                return done, None
            check_certified(group, held, certificate)
            return done, CatchUp(held, certificate)
        if not self.is_busy_with(sender):
            if part.head is None:
                return AskPieces(certificate.state_hash, head=True), None
            self.assemblies[sender] = Assembly(group, part.head, certificate)
            self.assemblies[sender].add(pieces_of(held).values())
        for assembly in self.assemblies.values():
            assembly.add(part.pieces)
        return self._progress(sender)

    def is_busy_with(self, sender: Hashable) -> bool:
        """Return True while a sender's head is unfinished. Starting anew with each of its heads might never end."""
        return sender in self.assemblies

    def _progress(self, sender: Hashable) -> tuple[AskPieces, CatchUp | None]:
        assembly = self.assemblies[sender]
        ask = AskPieces(assembly.certificate.state_hash, places=tuple(assembly.missing.values()))
        if assembly.missing:
            return ask, None
        del self.assemblies[sender]
        return ask, CatchUp(joined(assembly.head, assembly.found), assembly.certificate)
