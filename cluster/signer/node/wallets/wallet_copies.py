"""How a node that joins later gets a wallet's public data: from copies that the dealers publish."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from cluster.protocol.members.dealing_statements import WalletCopy
from cluster.protocol.members.epoch import Epoch
from cluster.protocol.members.lies import copied_wallet
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.protocol.members.targets import Target
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.origin import Origin
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.wallets.wallet_proposals import SIGNED, WalletProposal
from taproot import FURTHER


@dataclass(frozen=True, slots=True)
class Received:
    """A verified copy of a wallet, with the address use and the creation time that the dealers report."""

    copy: WalletCopy
    next_indexes: tuple[int, int]
    made_ms: int


def copy_of(wallet: Wallet, plan: WalletProposal, target_id: bytes) -> WalletCopy:
    """Return the statement in which a dealer passes a wallet on."""
    return WalletCopy(
        target_id, plan.exact, wallet.recovery_data, plan.acks, *wallet.next_indexes, plan.made_ms
    )


def received(roster_store: RosterStore, origin: Origin) -> Received | None:
    """Return the wallet that a change names as `origin`, or None if the roster store has no valid copy of it."""
    valid = [pair for pair in roster_store.dealings.copies(origin.key_id) if _is_valid(pair[1], origin)]
    if not valid:
        return None
    epoch = roster_store.history.shares[origin.key_id].current
    dealers = (epoch.parent or epoch).target
    next_receive = _highest_plausible([(copy.next_receive, author) for author, copy in valid], dealers)
    next_change = _highest_plausible([(copy.next_change, author) for author, copy in valid], dealers)
    # Fewer than t dealers could all be lying, and a late date would make the scan skip coins.
    is_dated = len({author for author, _ in valid}.intersection(dealers.holders)) >= dealers.t
    made_ms = min(copy.made_ms for _, copy in valid) if is_dated else 0
    return Received(valid[0][1], (next_receive, next_change), made_ms)


def has_conflict(origin: Origin, plans: Iterable[WalletProposal]) -> bool:
    """Return True if this node has a different wallet with that id or name, or one that uses that host key."""
    return any(
        plan.charter.wallet_id == origin.wallet_id
        or origin.index == plan.charter.index
        or origin.name == plan.charter.name
        for plan in plans
        if plan.stage in SIGNED
    )


def host_key_rival(
    current: Epoch, edits: Edits, origin: Origin, charters: Iterable[Charter]
) -> Charter | None:
    """Return any of these present charters with whose wallet another would share a host key after a change.

    A newcomer cannot tell which of two such wallets is real, and takes only the first.
    """
    nodes, target = current.nodes, current.targets.get(origin.key_id)
    seats = set(map(nodes.last_in_seat, origin.members if target is None else target.holders))
    is_growing = any(new.replaces is None for new in edits.nodes)
    for charter in (charter for charter in charters if charter.index == origin.index):
        own = {member.identity for member in charter.members}
        for later in current.targets.values():
            own.update(later.holders if later.origin.wallet_id == charter.wallet_id else ())
        is_named = any(wallet.origin.wallet_id == charter.wallet_id for wallet in edits.wallets)
        if (is_growing and is_named) or not seats.isdisjoint(map(nodes.last_in_seat, own)):
            return charter
    return None


def _is_valid(copy: WalletCopy, origin: Origin) -> bool:
    wallet = copied_wallet(copy, origin)
    return wallet is not None and wallet.acknowledged(copy.acks)


def _highest_plausible(reports: list[tuple[int, bytes]], dealers: Target) -> int:
    """Return the highest reported index, but at most FURTHER above one that t different dealers have reached.

    Fewer than t must not make the newcomer accept change at an index that no scan would reach. Holders of other
    epochs do not count, since t of them may be too few to have the key.
    """
    by_author = {author: index for index, author in sorted(reports)}
    indexes = sorted((by_author.get(holder, 0) for holder in dealers.holders), reverse=True)
    return min(max(by_author.values()), FURTHER + indexes[dealers.t - 1])
