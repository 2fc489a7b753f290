"""Turns an owner's control requests into drafts of proposals to all nodes. It loads with their handler."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.admin.control.payee_requests import (
    FindPayee,
    PayeeFound,
    ProposeAmounts,
    ProposePayee,
    RemovePayee,
)
from cluster.admin.facts import called, no_policy
from cluster.admin.policy.endings import ended_by_removal
from cluster.admin.policy.payee_finding import find_payee
from cluster.admin.policy.policies import wallet_named
from cluster.errors import StateError
from cluster.io.settings.amount_edits import with_parts
from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.signer.node.node import Node
from policy.profile.named_wallets import NamedWallet

__all__ = ["draft_of", "find_at_node"]


def draft_of(node: Node, request: ProposePayee | RemovePayee | ProposeAmounts) -> Draft:
    """Return what a request proposes. Raise StateError if its old amounts are not those of this node's policy."""
    if not isinstance(request, ProposeAmounts):
        kind = Action.REMOVE if isinstance(request, RemovePayee) else Action.ADD
        draft = Draft(
            kind, tuple(request.addresses.split()), request.name, wallet_named(node, request.wallet)
        )
        return draft.with_wallet_ids(node.judge.profiles.wallets)
    profiles = node.judge.profiles
    place = profiles.place(called(request.wallet, node.keygen.wallets.values()).wallet_id)
    if place is None:
        raise no_policy()
    try:
        with_parts(profiles.kept[place].text, profiles.kept[place].base, request.parts)
    except ValueError as error:
        raise StateError(
            f"these amounts do not fit here: {error}; enter them again", code="stale-policy"
        ) from None
    return Draft(Action.AMOUNTS, wallet_id=place, parts=request.parts)


def find_at_node(node: Node, book: PayeeBook, request: FindPayee, wall_ms: int) -> PayeeFound:
    """Find a payee by its address, the name of its proposal, or the comment beside it in this node's policies."""
    wallet_id = wallet_named(node, request.wallet)
    commented = _commented(node, wallet_id, request.payee.strip())
    payee = find_payee(request.payee, wallet_id, book, node.judge.profiles.wallets, wall_ms, commented)
    return replace(payee, ends=ended_by_removal(node, payee.addresses, wallet_id))


def _commented(node: Node, wallet_id: bytes, name: str) -> Iterator[str]:
    profiles = node.judge.profiles
    for place in profiles.kept if wallet_id == NO_WALLET else [wallet_id]:
        profile, record = profiles.profile_for(place), profiles.in_force(place)
        if profile is not None and record is not None:
            yield from (str(NamedWallet(it.id)) for it in profile.named_wallets if it.word == name)
            yield from ChangedDestinations(None, profile, new_text=f"{record.text}\n{record.base}").named(
                name
            )
