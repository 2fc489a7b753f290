"""CPU time of one member's part in a change of members, in which it both deals and receives.

Nothing is cached. It takes 2.85 ms in a 2-of-3 and 34.9 ms in a 15-of-20, whose links have 691 and 4,587 bytes.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from bench.measure import interleaved
from bench.table import Cell, Table
from curve import SecretScalar
from frost import KeyShare
from frost.reshare import (
    Contribution,
    KeyEpoch,
    ReshareLink,
    ReshareProposal,
    certify,
    combine,
    deal,
    follow,
    make_link,
    read_contribution,
    recover_share,
)

TARGETS_MS = {(2, 3): 5, (15, 20): 100}
TURNS = 40


class Change:
    """A t-of-n key whose last member is replaced. Each step of member 0 starts from bytes, with nothing cached."""

    def __init__(self, shares: Sequence[KeyShare]) -> None:
        key = shares[0].key
        *hosts, newcomer = (SecretScalar.derive("bench host", bytes([i])) for i in range(key.n + 1))
        new_hosts = [*hosts[:-1], newcomer]
        self.share, self.hostkey = shares[0], hosts[0]
        self.epoch = KeyEpoch(bytes(32), 0, public_keys(hosts), key)
        proposal = ReshareProposal(self.epoch.id, 1, bytes(32), key.t, public_keys(new_hosts))
        self.proposal = proposal.to_bytes()
        self.dealt = [deal(self.epoch, shares[i], hosts[i], proposal) for i in range(key.t)]
        self.chosen = self.check_all()
        certificates = [certify(self.epoch, proposal, self.chosen, host)[1] for host in new_hosts]
        self.link = make_link(
            combine(self.epoch, proposal, self.chosen), self.chosen, certificates
        ).to_bytes()

    def deal(self) -> bytes:
        return deal(self.epoch, self.share, self.hostkey, ReshareProposal.read(self.proposal))

    def check_all(self) -> list[Contribution]:
        proposal = ReshareProposal.read(self.proposal)
        return [read_contribution(self.epoch, proposal, raw) for raw in self.dealt]

    def certify(self) -> bytes:
        return certify(self.epoch, ReshareProposal.read(self.proposal), self.chosen, self.hostkey)[1]

    def follow(self) -> KeyEpoch:
        return follow(self.epoch, ReshareLink.read(self.link))

    def recover(self) -> KeyShare:
        return recover_share(self.epoch.key.thresh_pk, ReshareLink.read(self.link), self.hostkey)

    def steps(self) -> dict[str, Callable[[], object]]:
        """Return the functions to time, by column."""
        return {
            "deal": self.deal,
            "check all": self.check_all,
            "certify": self.certify,
            "follow": self.follow,
            "recover": self.recover,
        }


def public_keys(hosts: Sequence[SecretScalar]) -> tuple[bytes, ...]:
    return tuple(host.point().to_bytes() for host in hosts)


def table(keys: Sequence[Sequence[KeyShare]], turns: int = TURNS) -> Table:
    """Return one row for each key, given as all its shares. The table fails if a total misses its target."""
    rows: list[tuple[Cell, ...]] = []
    has_failed = False
    for shares in keys:
        change, key = Change(shares), shares[0].key
        rivals = {name: partial(lambda timed: timed, step) for name, step in change.steps().items()}
        taken = [micros / 1000 for micros in interleaved(rivals, turns=turns).values()]
        target = TARGETS_MS.get((key.t, key.n))
        has_failed |= target is not None and sum(taken) >= target
        rows.append((f"{key.t}-of-{key.n}", *taken, sum(taken), target, len(change.link)))
    return Table(
        name="reshare",
        title="CPU of one member in a change of members (median, milliseconds)",
        columns=(
            "quorum",
            "deal",
            "check all",
            "certify",
            "follow",
            "recover",
            "total",
            "target",
            "link bytes",
        ),
        rows=tuple(rows),
        notes=(
            "Each step parses its proposal or link again; follow is also the cost of one link at a start.",
        ),
        has_failed=has_failed,
    )
