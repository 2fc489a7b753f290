"""What the changes of members on a roster store still need from one air-gapped signer."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.protocol.members.roster_store import Change, RosterStore


def needs_approval(roster_store: RosterStore, change: Change, node: bytes) -> bool:
    """Return True if a node's signature can still help an open change, or lets it deal a share that is lacking."""
    if not roster_store.linked(change.id) or roster_store.short_wallets(change):
        return True
    return any(
        change.id in attempt.changes
        and node in attempt.dealers
        and len(attempt.dealt()) < attempt.parent.target.t
        for attempt in roster_store.dealings.attempts.values()
    )


def awaited_dealings(roster_store: RosterStore, node: bytes) -> Iterator[str]:
    """Yield the steps that a bundle without a payment lets a node take. The roster store must have the statements."""
    for attempt in roster_store.dealings.attempts.values():
        if not attempt.is_linked or attempt.has_failed:
            continue
        wallet, dealt = attempt.target.origin.name, attempt.dealt()
        lacking = attempt.parent.target.t - len(dealt)
        deals = lacking > 0 and node in attempt.dealers and node not in dealt
        if deals:
            yield f"deal its share of wallet {wallet}"
        if node in attempt.target.holders and node not in attempt.certificates():
            # If more than t may deal, a coordinator chooses among them before anybody receives.
            is_ready = lacking <= 0 or (lacking == 1 and deals and attempt.is_forced)
            later = "" if is_ready else ", in a round trip after the dealers are complete"
            yield f"receive its new share of wallet {wallet}{later}"


def awaited_acknowledgements(roster_store: RosterStore, node: bytes) -> Iterator[str]:
    """Yield the acknowledgements of new shares that a node gives in its answer to any bundle."""
    for chain in roster_store.history.shares.values():
        if node in chain.awaited(chain.current):
            yield f"acknowledge the new shares of wallet {chain.origin.name}"
