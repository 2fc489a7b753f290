"""Keeps a machine's share, members and threshold of a channel wallet in the epoch that its log has reached.

Other wallets use the shares that count at once. Here the old members must be able to exit until they have the
certificate of `members`, and must open nothing with their old shares afterwards. A new record changes the
machine's roster, so its process rebuilds it, as for any change of members.
"""

from __future__ import annotations

from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.effective import chain_of
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.records.members import SharesKept
from lightning.log.state import State


def keep_shares(roster_store: RosterStore, wallet_id: bytes, certified: State, turn: Turn) -> None:
    """Store the epoch of a certified state, once a change of nodes has named the wallet."""
    # Without any record of the log, as after a recovery, the newest shares are the ones that others still have.
    if not roster_store.history.shares or not certified.height or wallet_id not in roster_store.charters:
        return
    kept = roster_store.kept.get(wallet_id)
    if kept is None and chain_of(roster_store.history, roster_store.charters[wallet_id]) is None:
        return
    if kept is None or (kept.epoch, kept.retiring) != (certified.epoch, certified.retiring):
        turn.store(SharesKept(turn.now.wall_ms, wallet_id, certified.epoch, certified.retiring), wallet_id)
