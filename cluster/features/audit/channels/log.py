"""What all audited machines hold of one wallet's channel log. Each entry and signature is verified once."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from cluster.features.audit.report import Finding
from lightning.group import Group
from lightning.log import validator
from lightning.log.certificates import certifiers, check_ack, entry_hash, state_hash
from lightning.log.state import Payment, State
from lightning.log.steps import Ack, Certificate, End, Entry, Pay, Resume, Retirement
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
    """The result of a valid entry, and those of its steps that are compared with the members' records."""

    state: bytes
    group: Group
    steps: tuple[Pay | End, ...]


class ChannelLog:
    """The verified entries and acknowledgements. It keeps hashes, and no state but the newest.

    `group` must know every share epoch. Members are given by key, since their indexes change with the epoch.
    """

    def __init__(self, group: Group) -> None:
        self.group = group
        self.checked = 0
        self.has_deletions = False
        self.newest = State()
        self.acks: defaultdict[int, dict[Hashes, dict[bytes, Place]]] = defaultdict(dict)
        """By height, entry and member, where a valid acknowledgement was first found."""
        self.replayed: dict[bytes, _Replayed] = {}
        """The valid entries, by hash."""
        self.retirements: dict[tuple[bytes, int], tuple[Retirement, Place]] = {}
        """By member and the height of the `members` step, its retirement in a valid entry."""
        self.incomplete: set[bytes] = set()
        """The members whose databases have lost records, or end before the log does."""
        self.while_lost: set[tuple[int, bytes]] = set()
        """The height and member of each acknowledgement by a member that knew it might have forgotten another."""
        self._quorums: dict[Hashes, int] = {}
        self._verified: set[tuple[bytes, int, Hashes, Ack]] = set()

    def replay(self, beneath: State, entry: Entry, place: Place) -> bytes:
        """Return the hash of the state after an entry. Raise Refusal unless it is valid on top of `beneath`."""
        group, certificate = self.group.of_epoch(beneath.epoch), entry.certificate
        if certificate is not None:
            self._add_certificate(certifiers(group, beneath), certificate, place)
        key = entry_hash(group, entry)
        # An entry names the state beneath it, so another machine's copy has the same result.
        is_same = certificate is not None and certificate.state_hash == state_hash(group, beneath)
        if key not in self.replayed or not is_same:
            after = validator.replay(group, beneath, entry)
            steps = tuple(step for step in entry.steps if isinstance(step, Pay | End))
            self.checked += key not in self.replayed
            self.replayed[key] = _Replayed(state_hash(group, after), group, steps)
            for step in (step for step in entry.steps if isinstance(step, Resume)):
                old = certifiers(group, beneath).members
                self.retirements |= {
                    (old[it.member], beneath.handed_at): (it, place) for it in step.retirements
                }
        return self.replayed[key].state

    def add_ack(self, group: Group, height: int, hashes: Hashes, ack: Ack, place: Place) -> None:
        """Note an acknowledgement. Raise Refusal unless its member of `group` signed it."""
        if (group.epoch, height, hashes, ack) not in self._verified:
            check_ack(group, Certificate(height, *hashes, ()), ack)
            self._verified.add((group.epoch, height, hashes, ack))
            self.acks[height].setdefault(hashes, {}).setdefault(group.members[ack.member], place)
            self._quorums[hashes] = group.w
            self.checked += 1

    def add_state(self, state: State, certificate: Certificate, place: Place) -> None:
        """Note a certified state. Raise Refusal unless the certificate is valid, and names it."""
        self._add_certificate(certifiers(self.group, state), certificate, place)
        if (certificate.height, certificate.state_hash) != (state.height, state_hash(self.group, state)):
            raise Refusal("", "it is for another state")
        if state.height > self.newest.height:
            self.newest = state

    def _add_certificate(self, group: Group, certificate: Certificate, place: Place) -> None:
        hashes = Hashes(certificate.entry_hash, certificate.state_hash)
        for ack in certificate.acks:
            self.add_ack(group, certificate.height, hashes, ack, place)
        if (count := len({ack.member for ack in certificate.acks})) < group.w:
            raise Refusal("", f"it has {count} acknowledgements, and {group.w} are needed")

    def certified(self, height: int) -> list[Hashes]:
        """Return the entries at a height that w members acknowledged, even if nobody stored their certificate."""
        rivals = self.acks.get(height, {})
        return [hashes for hashes, members in rivals.items() if len(members) >= self._quorums[hashes]]

    def _is_replayed(self, height: int) -> bool:
        return any(hashes.entry in self.replayed for hashes in self.certified(height))

    def _certified_entries(self) -> Iterator[_Replayed]:
        keys = (hashes.entry for height in self.acks for hashes in self.certified(height))
        return (self.replayed[key] for key in keys if key in self.replayed)

    def approvals(self) -> Iterator[tuple[Payment, bytes]]:
        """Yield the payment and the member of each verdict in a certified entry."""
        for entry in self._certified_entries():
            for step in (step for step in entry.steps if isinstance(step, Pay)):
                yield from ((step.payment, entry.group.members[it.member]) for it in step.verdicts)

    def ends(self) -> dict[Payment, End]:
        """Return the certified result of each payment."""
        steps = (step for entry in self._certified_entries() for step in entry.steps)
        return {step.payment: step for step in steps if isinstance(step, End)}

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
