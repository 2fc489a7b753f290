"""Tells which `--epoch` restores which holders of a key, for an owner whose seed phrases are of different times."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from cluster.protocol.members.effective import chain_of
from cluster.protocol.members.history import History
from cluster.protocol.members.targets import Target
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["other_sharings"]


@dataclass(frozen=True, slots=True)
class _Sharing:
    """The holders and threshold of a key, and the newest roster epoch that has all of them."""

    t: int
    holders: tuple[bytes, ...]
    epoch: int


def other_sharings(history: History, restored: Iterable[Wallet], node: bytes) -> tuple[str, ...]:
    """Describe each set of holders that includes `node`, newest first, except those of the `restored` wallets.

    For a node that has been removed, even those are described.
    """
    lines = []
    for wallet in restored:
        members = tuple(member.identity for member in wallet.charter.members)
        seen = set() if node in history.removed else {(wallet.charter.t, members)}
        for sharing in sorted(_sharings(history, wallet.first_charter), key=lambda found: -found.epoch):
            if node in sharing.holders and (sharing.t, sharing.holders) not in seen:
                seen.add((sharing.t, sharing.holders))
                names = ", ".join(_name(history, key) for key in sharing.holders)
                lines.append(
                    f"--epoch {sharing.epoch} (wallet {wallet.charter.name}: {sharing.t} of {names})"
                )
    return tuple(lines)


def _sharings(history: History, first: Charter) -> Iterator[_Sharing]:
    chain = chain_of(history, first)
    dealt = [] if chain is None else [epoch.target for epoch in chain.epochs.values() if epoch.parent]
    made = (None, first.t, tuple(member.identity for member in first.members))
    for target, t, holders in (made, *((target, target.t, target.holders) for target in dealt)):
        for epoch in history.current.line():
            wanted = None if chain is None else epoch.targets.get(chain.origin.key_id)
            if _id(wanted) == _id(target) and epoch.nodes.present.keys() >= set(holders):
                yield _Sharing(t, holders, epoch.number)
                break


def _id(target: Target | None) -> bytes:
    return b"" if target is None else target.id


def _name(history: History, key: bytes) -> str:
    return history.nodes[key].name + " (old)" * (key in history.removed)
