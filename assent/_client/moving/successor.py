"""Chooses the wallet that takes over the coins: the one chosen earlier, an existing one, or a new one."""

from __future__ import annotations

import re
from dataclasses import dataclass

from assent._client.datadir.records import wallet_of
from assent._client.datadir.wallets import require_complete
from assent._client.moving.shape import Wishes, successor_charter, successor_nodes
from assent._client.new_wallets.proposal import Proposal, check_wallet_name, present_nodes, unfit_lock
from assent._client.session import ClientSession
from cluster.devices.client_wallets import ClientWallets, Proposed
from cluster.errors import ConfigError, UsageError
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.charter_summary import participant_names

__all__ = ["Move", "check_locks", "plan_move"]

_NUMBERED = re.compile(r"(?P<stem>.+)-(?P<number>[0-9]{1,3})")
_MAX_NAME_CHARS = 31


@dataclass(frozen=True, slots=True)
class Move:
    """The wallet `old`, and its successor. `is_recorded` is True if an earlier run chose that successor."""

    old: Proposed
    successor: Proposal
    is_recorded: bool

    @property
    def charters(self) -> tuple[Charter, Charter]:
        """The charters of the old wallet and of the successor, with their present holders."""
        return _present(self.old), self.successor.present


def plan_move(roster_store: RosterStore, book: ClientWallets, name: str, wishes: Wishes) -> Move:
    """Return the move of the wallet `name`, without storing anything. An earlier run's successor is kept.

    Raises:
        ConfigError: the wishes contradict the earlier successor, or the name for a new one is taken.
        UsageError: no successor can meet the wishes.
    """
    old = _old_wallet(book, name, wishes)
    if is_channel_wallet(old.charter):
        raise UsageError(
            f"wallet {old.charter.name} is a channel wallet, whose channels cannot move; close them with `assent "
            f"channel close`, wait for their coins, and send all with `assent pay ADDRESS --all --wallet "
            f"{old.charter.name}`",
            code="channel-wallet-fixed",
        )
    earlier = _earlier_successor(book, old)
    _check_names(roster_store.roster, _present(old), wishes)
    if earlier is not None and not earlier.failed:
        unsafe = _removed_holder(roster_store, earlier, Exit.STOLEN)
        obstacle = unsafe or _obstacle(roster_store.roster, book, earlier, wishes)
        if not obstacle:
            return Move(old, Proposal(earlier.charter, earlier), is_recorded=True)
        if not wishes.start_over:
            advice = (
                "" if unsafe or earlier.refuses_deposits else "; leave out the options to continue with it"
            )
            raise ConfigError(
                f"the successor of wallet {old.charter.name} is {earlier.charter.name}, which {obstacle}{advice}",
                code="move-differs",
            )
    if wishes.to:
        chosen = _existing(roster_store, book, old, wishes)
        return Move(old, Proposal(chosen.charter, chosen), is_recorded=False)
    # A failed or abandoned successor is the model, so that a node which was excluded once stays out.
    model = old if earlier is None else earlier
    nodes = successor_nodes(roster_store, _present(model), wishes)
    charter = successor_charter(
        roster_store, book, _present(model), _new_name(book, model, wishes), nodes, wishes
    )
    return Move(old, Proposal(charter, None), is_recorded=False)


def check_locks(client: ClientSession, move: Move) -> None:
    """Raise UsageError if a successor that is not proposed yet would inherit a passed or endless timelock."""
    if move.successor.earlier is None and (fault := unfit_lock(client, move.successor.charter)):
        raise UsageError(
            f"cannot create the successor: {fault}; to keep such a leaf, create a wallet with another lock and "
            "move into that",
            code="leaf-not-movable",
        )


def _present(entry: Proposed) -> Charter:
    return Proposal(entry.charter, entry).present


def _old_wallet(book: ClientWallets, name: str, wishes: Wishes) -> Proposed:
    """Return the wallet to move. Without a name that is the one moved before, so that a repeat never moves on."""
    if name:
        return wallet_of(book, name)
    wallets = book.wallets
    candidates = [entry for entry in wallets.values() if entry.successors] or [
        entry for key, entry in wallets.items() if key != wishes.to and not is_channel_wallet(entry.charter)
    ]
    if len(candidates) > 1:
        raise ConfigError(f"this client has several wallets ({', '.join(wallets)})", code="ambiguous-wallet")
    return candidates[0] if candidates else wallet_of(book, "")


def _earlier_successor(book: ClientWallets, old: Proposed) -> Proposed | None:
    """Return the latest successor. One whose command ended before it was proposed does not count."""
    known = {entry.charter.wallet_id: entry for entry in book.proposed.values()}
    return next((known[key] for key in reversed(old.successors) if key in known), None)


def _check_names(roster: Roster, old: Charter, wishes: Wishes) -> None:
    nodes = present_nodes(roster)
    holders = {*nodes, *participant_names(old, roster)}
    if unknown := [name for name in wishes.include if name not in nodes] + sorted(wishes.exclude - holders):
        raise UsageError(
            f"{unknown[0]} is not a node of the cluster ({', '.join(nodes)})", code="unknown-node"
        )
    if both := wishes.exclude.intersection(wishes.include):
        raise UsageError(f"{min(both)} cannot be both included and excluded", code="conflicting-options")
    if unknown := sorted(wishes.drop_leaves - {leaf.name for leaf in old.leaves}):
        raise UsageError(f"wallet {old.name} has no recovery leaf {unknown[0]}", code="unknown-leaf")


def _removed_holder(roster_store: RosterStore, successor: Proposed, least: Exit) -> str:
    """Say which removed node holds a wallet, or once did and has left in a way at least as bad as `least`; or "".

    Resharing does not help against the latter, since an old share stays valid with the others of its epoch.
    """
    history, wallet_id = roster_store.history, successor.charter.wallet_id
    targets = (target for epoch in history.epochs.values() for target in epoch.targets.values())
    ever = {member.identity for member in successor.charter.members}
    ever.update(*(target.holders for target in targets if target.origin.wallet_id == wallet_id))
    for key in sorted(ever & history.removed):
        exit_of = max(Exit.in_edits(epoch.edits, key) for epoch in history.epochs.values())
        if exit_of >= least or _present(successor).participant(key) is not None:
            return f"has given a share to the removed node {roster_store.roster.name_of(key)}"
    return ""


def _obstacle(roster: Roster, book: ClientWallets, successor: Proposed, wishes: Wishes) -> str:
    """Return why a wallet cannot be the successor, as the end of a sentence about it, or ""."""
    charter = _present(successor)
    names = participant_names(charter, roster)
    if held := wishes.exclude.intersection(names):
        return f"is held by {min(held)}"
    if missing := [name for name in wishes.include if name not in names]:
        return f"is not held by {missing[0]}"
    if successor.refuses_deposits:
        return "has itself been moved"
    if wishes.name not in ("", charter.name) or (wishes.to and book.wallets.get(wishes.to) is not successor):
        return f"is not {wishes.name or wishes.to}"
    if wishes.scheme not in ("", charter.scheme) or wishes.threshold not in (0, charter.t):
        return f"is a {charter.scheme} wallet with threshold {charter.t}"
    kept = wishes.drop_leaves.intersection(leaf.name for leaf in charter.leaves)
    return f"has the recovery leaf {min(kept)}" if kept else ""


def _existing(roster_store: RosterStore, book: ClientWallets, old: Proposed, wishes: Wishes) -> Proposed:
    chosen = wallet_of(book, wishes.to)
    require_complete(chosen.wallet)
    obstacle = (
        "is the wallet to move" if chosen is old else _removed_holder(roster_store, chosen, Exit.RETIRED)
    )
    obstacle = obstacle or _obstacle(roster_store.roster, book, chosen, wishes)
    if not obstacle and is_channel_wallet(chosen.charter):
        obstacle = "is a channel wallet"
    if not obstacle and chosen.successors:
        obstacle = "is itself being moved"
    if not obstacle and old.charter.wallet_id in chosen.charter.named_wallets:
        obstacle = f"lets the key of wallet {old.charter.name} spend by a recovery leaf"
    if obstacle:
        raise UsageError(f"wallet {wishes.to} {obstacle}; choose another successor", code="invalid-successor")
    return chosen


def _new_name(book: ClientWallets, model: Proposed, wishes: Wishes) -> str:
    name = wishes.name or (model.charter.name if model.failed else _next_name(model.charter.name))
    check_wallet_name(name)
    # No other name is tried: this wallet may be the successor that another client, or a lost one, has made.
    if any(entry.charter.name == name and not entry.failed for entry in book.proposed.values()):
        raise ConfigError(f"there is already a wallet {name}", code="successor-name-taken")
    return name


def _next_name(name: str) -> str:
    """Return `savings-2` for `savings`, and `savings-3` for `savings-2`."""
    numbered = _NUMBERED.fullmatch(name)
    stem, suffix = (numbered["stem"], f"-{int(numbered['number']) + 1}") if numbered else (name, "-2")
    return stem[: _MAX_NAME_CHARS - len(suffix)] + suffix
