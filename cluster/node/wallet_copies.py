"""How a node that joins later gets a wallet's public data: from copies that the dealers publish."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from cluster.members.board import Board
from cluster.members.dealing_statements import WalletCopy
from cluster.members.lies import copied_wallet
from cluster.node.wallet_proposals import SIGNED, WalletProposal
from cluster.wallets.origin import Origin
from cluster.wallets.wallet import Wallet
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


def received(board: Board, origin: Origin) -> Received | None:
    """Return the wallet that a change names as `origin`, or None if the board has no valid copy of it."""
    history = board.history
    valid = [pair for pair in board.dealings.copies(origin.key_id) if _is_valid(pair[1], origin)]
    if not valid:
        return None
    copies = [copy for _, copy in valid]
    reports = [(copy.next_receive, copy.next_change) for copy in copies]
    epoch = history.shares[origin.key_id].current
    if len({author for author, _ in valid}) < (epoch.parent or epoch).target.t:
        reports.append((0, 0))  # every honest dealer's copy may have been withheld
    next_receive, next_change = map(_highest_plausible, zip(*reports, strict=True))
    return Received(copies[0], (next_receive, next_change), min(copy.made_ms for copy in copies))


def has_conflict(origin: Origin, plans: Iterable[WalletProposal]) -> bool:
    """Return True if this node has a different wallet with that id or name, or one that uses that host key."""
    return any(
        plan.charter.wallet_id == origin.wallet_id
        or origin.index == plan.charter.index
        or origin.name == plan.charter.name
        for plan in plans
        if plan.stage in SIGNED
    )


def _is_valid(copy: WalletCopy, origin: Origin) -> bool:
    wallet = copied_wallet(copy, origin)
    return wallet is not None and wallet.acknowledged(copy.acks)


def _highest_plausible(indexes: tuple[int, ...]) -> int:
    # One dealer must not make the newcomer accept change at an index that no scan would reach.
    return min(max(indexes), min(indexes) + FURTHER)
