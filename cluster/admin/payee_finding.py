"""Finds the payee that an owner or approver wants to remove, by its name or as it is typed."""

from __future__ import annotations

from collections.abc import Iterable

from cluster.admin.payee_requests import PayeeFound
from cluster.errors import UsageError
from cluster.protocol.inputs.destinations import looks_like_payee, read_policy_payee
from cluster.protocol.inputs.proposed_payees import is_descriptor
from cluster.protocol.messages.payees import PayeeState
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.payee_book import PayeeBook
from cluster.protocol.requests.payee_proposals import Action
from cluster.protocol.roster.roster import Roster
from policy.profile.wording import shown
from taproot import Network, payee_text

__all__ = ["find_payee"]


def find_payee(
    typed: str, wallet_id: bytes, book: PayeeBook, roster: Roster, wall_ms: int, commented: Iterable[str] = ()
) -> PayeeFound:
    """Return the payee with this address or name. Raise UsageError if it is neither.

    `commented` has the addresses beside which this node's policy has the name as a comment.
    """
    typed, network = typed.strip(), Network(roster.network)
    named = [
        it for it in book.named(typed) if NO_WALLET in {wallet_id, it.wallet_id} or it.wallet_id == wallet_id
    ]
    # One node can report any proposal in force, so its word counts only if no two nodes list such a payee.
    added = [it for it in named if it.is_lasting(roster)] or [it for it in named if it.changed_at()]
    listed = [address for it in added for address in it.addresses] + list(commented)
    # Anybody can propose a payee under another's name, so such a proposal counts only if no node lists one.
    waiting = [address for it in named if it.state(wall_ms) == PayeeState.PENDING for address in it.addresses]
    gone = [it.addresses for it in named if it.nodes_in(PayeeState.REMOVED)]
    if addresses := listed or waiting or list(gone[-1] if gone else ()):
        return PayeeFound(list(dict.fromkeys(addresses)), named[-1].name if named else "")
    if is_descriptor(typed):
        address = typed
    else:
        try:
            address = str(payee_text(read_policy_payee(typed, network, "the payee").script, network))
        except UsageError:
            if looks_like_payee(typed) or ":" in typed:
                raise
            raise UsageError(
                f"no payee is known here as `{shown(typed, 60)}`; give its address, "
                "which `assent policy show` lists on a node",
                code="unknown-payee",
            ) from None
    names = (it.name for it in reversed(book.about([address], Action.ADD)) if it.changed_at())
    return PayeeFound([address], next(names, ""))
