"""What all audited machines hold of one wallet's channel log. Each entry and signature is verified once."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from cluster.audit.report import Finding
from lightning.group import Group
from lightning.log import validator
from lightning.log.certificates import check_ack, entry_hash, state_hash
from lightning.log.state import Payment, State
from lightning.log.steps import Ack, Certificate, End, Entry, Pay
from lightning.values import Refusal


class Place(NamedTuple):
    """A record of a machine."""

    party: str
    file: str
    record: int

    def finding(self, text: str) -> Finding:
        """Return a violation by this record's machine."""
        return Finding(self.party, self.file, text, self.record)

    def __str__(self) -> str:
        """Return the file and the record's number."""
        return f"{self.file} record {self.record}"


class Hashes(NamedTuple):
    """An entry and the state that it leads to, as an acknowledgement names them."""

    entry: bytes
    state: bytes


class _Replayed(NamedTuple):
    state: bytes
    payments: tuple[Pay | End, ...]


class ChannelLog:
    """The verified entries and acknowledgements. It keeps hashes, and no state but the newest."""

    def __init__(self, group: Group) -> None:
        self.group = group
        self.checked = 0
        self.newest = State()
        self.acks: defaultdict[int, dict[Hashes, dict[bytes, Place]]] = defaultdict(dict)
        """By height, entry and member's key, where a valid acknowledgement was first found."""
        self.replayed: dict[bytes, _Replayed] = {}
        """The valid entries, by hash."""
        self.incomplete: set[bytes] = set()
        """The members whose databases have lost records, or end before the log does."""
        self._verified: set[tuple[int, Hashes, Ack]] = set()

    def replay(self, beneath: State, entry: Entry) -> Hashes:
        """Return the hashes of an entry and its result. Raise Refusal unless it is valid on top of `beneath`."""
        group, certificate = self.group, entry.certificate
        key = entry_hash(group, entry)
        # An entry names the state beneath it, so another machine's copy has the same result.
        if (
            key not in self.replayed
            or certificate is None
            or certificate.state_hash != state_hash(group, beneath)
        ):
            after = validator.apply(group, beneath, entry)
            payments = tuple(step for step in entry.steps if isinstance(step, Pay | End))
            self.checked += key not in self.replayed
            self.replayed[key] = _Replayed(state_hash(group, after), payments)
        return Hashes(key, self.replayed[key].state)

    def add_ack(self, height: int, hashes: Hashes, ack: Ack, place: Place) -> None:
        """Note an acknowledgement. Raise Refusal unless its member signed it."""
        if (height, hashes, ack) not in self._verified:
            check_ack(self.group, Certificate(height, *hashes, ()), ack)
            self._verified.add((height, hashes, ack))
            self.acks[height].setdefault(hashes, {}).setdefault(self.group.members[ack.member], place)
            self.checked += 1

    def add_certificate(self, certificate: Certificate, place: Place) -> None:
        """Note a certificate's acknowledgements. Raise Refusal unless all are valid, and are by w members."""
        hashes = Hashes(certificate.entry_hash, certificate.state_hash)
        for ack in certificate.acks:
            self.add_ack(certificate.height, hashes, ack, place)
        if (count := len({ack.member for ack in certificate.acks})) < self.group.w:
            raise Refusal("", f"it has {count} acknowledgements, and {self.group.w} are needed")

    def add_state(self, state: State, certificate: Certificate, place: Place) -> None:
        """Note a certified state. Raise Refusal unless the certificate is valid, and names it."""
        self.add_certificate(certificate, place)
        if (certificate.height, certificate.state_hash) != (state.height, state_hash(self.group, state)):
            raise Refusal("", "it is for another state")
        if state.height > self.newest.height:
            self.newest = state

    def certified(self, height: int) -> list[Hashes]:
        """Return the entries at a height that w members acknowledged, even if nobody stored their certificate."""
        return [
            hashes for hashes, members in self.acks.get(height, {}).items() if len(members) >= self.group.w
        ]

    def _is_replayed(self, height: int) -> bool:
        return any(hashes.entry in self.replayed for hashes in self.certified(height))

    def payment_steps(self) -> Iterator[Pay | End]:
        """Yield the certified steps that approve and end payments, in order."""
        for height in sorted(self.acks):
            for hashes in self.certified(height):
                yield from self.replayed[hashes.entry].payments if hashes.entry in self.replayed else ()

    def approver(self, step: Pay, member: int) -> bytes:
        """Return the key of the member with this index in a step's verdicts."""
        return self.group.members[member]

    def ends(self) -> dict[Payment, End]:
        """Return the certified result of each payment."""
        return {step.payment: step for step in self.payment_steps() if isinstance(step, End)}

    def gaps(self) -> Iterator[tuple[int, int]]:
        """Yield the first and the last height of each run of certified entries that no machine holds."""
        replayed = (height for height in sorted(self.acks) if self._is_replayed(height))
        yield from _runs_between(replayed, self.newest.height)


def _runs_between(held: Iterable[int], last: int) -> Iterator[tuple[int, int]]:
    before = 0
    for height in (*(height for height in held if height <= last), last + 1):
        if height > before + 1:
            yield before + 1, height - 1
        before = height


def spans(runs: Sequence[tuple[int, int]]) -> str:
    """Return runs of heights as text. Only the first few are named."""
    named = [f"{first:_}" if first == last else f"{first:_} to {last:_}" for first, last in runs[:4]]
    return ", ".join(named) + (f" and {len(runs) - 4:_} more" if len(runs) > 4 else "")
