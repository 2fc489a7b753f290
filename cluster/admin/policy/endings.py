"""Names the waiting changes and proposals that a tightening would end at a node, so that its owner learns it first.

Each function returns how a sentence names them, by hex id.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from cluster.errors import one_line
from cluster.io.settings.amount_edits import own_parts, with_parts
from cluster.io.settings.carried_edits import with_edits
from cluster.io.settings.payees import with_payee, without_payee, without_scripts
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_words import title
from cluster.protocol.messages.changes.payees import ChangedPart
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.amount_changes import amount_keys, is_lowering
from cluster.signer.judge.profiles import Texts, texts_of
from cluster.signer.node.policies.payees.carried_permits import outlasts
from cluster.signer.node.policies.payees.payee_texts import (
    PolicyEditor,
    is_payee,
    place_of,
    scripts_in,
    without_removed,
)

if TYPE_CHECKING:
    from cluster.signer.node.node import Node

__all__ = ["EDITOR", "ended_by_amounts", "ended_by_policy", "ended_by_removal", "titles"]

EDITOR = PolicyEditor(with_payee, without_payee, without_scripts, with_parts, own_parts, with_edits)


def titles(change_ids: Iterable[bytes], permits: Iterable[Dossier]) -> dict[str, str]:
    """Return how a sentence names a node's own changes, and proposed payees or amounts."""
    named = {key.hex(): f"the policy change {key.hex()[:16]}" for key in change_ids}
    for permit in permits:
        name = f", “{one_line(permit.name)}”" if permit.name else ""
        named[permit.id.hex()] = title(permit.kind, permit.id.hex()) + name
    return named


def ended_by_policy(node: Node, texts: Texts, wallet_id: bytes) -> dict[str, str]:
    """Name what ends if the owner sets a valid policy. A looser one waits, and so ends no proposal to all nodes."""
    profiles = node.judge.profiles
    record, weighing = profiles.in_force(wallet_id), profiles.weigh(texts, wallet_id)
    if record is None or weighing.loosens:
        return {}
    places = {wallet_id, *profiles.kept}
    concerned = (
        permit
        for permit in _permits(node)
        if weighing.digest != weighing.base_digest
        and place_of(permit.wallet_id, places, node.keygen.wallets) == wallet_id
    )
    ended = (it for it in concerned if not outlasts(it, texts_of(record), texts, profiles, EDITOR))
    return titles(_changes_ended_by(node, texts, wallet_id), ended)


def ended_by_amounts(node: Node, parts: Sequence[ChangedPart], place: bytes) -> dict[str, str]:
    """Name what ends if the owner proposes amounts for the policy under `place`."""
    old = texts_of(node.judge.profiles.kept[place])
    try:
        texts = Texts(*with_parts(old.text, old.base, parts), old.payees)
        loosens = node.judge.profiles.weigh(texts, place).loosens
    except ValueError:  # proposing them says why
        return {}
    lowered = amount_keys(parts) if is_lowering(parts) else frozenset()
    raises = (it for it in _permits(node) if it.concerns(place) and it.subjects & lowered)
    return titles(() if loosens else _changes_ended_by(node, texts, place), raises)


def ended_by_removal(node: Node, addresses: Sequence[str], wallet_id: bytes) -> dict[str, str]:
    """Name what ends if the owner removes a payee from a wallet's policy, or with `NO_WALLET` from all."""
    profiles, change_ids, additions = node.judge.profiles, list[bytes](), list[Dossier]()
    for place in (it for it in profiles.kept if wallet_id == NO_WALLET or it == profiles.place(wallet_id)):
        with suppress(ValueError):  # removing it says why
            old = texts_of(profiles.kept[place])
            scripts = scripts_in(addresses, profiles.read(old))
            additions += (it for it in _permits(node) if it.concerns(wallet_id) and it.scripts & scripts)
            texts = without_removed(addresses, place, profiles, EDITOR, for_owner=True)
            change_ids += _changes_ended_by(node, texts, place)
            change_ids += (
                change.terms.id
                for key, change in node.policies.own.pending.items()
                if texts == old
                and profiles.place(key) == place
                and is_payee(scripts, profiles.read(change.texts))
            )
    return titles(change_ids, additions)


def _permits(node: Node) -> list[Dossier]:
    handler = node.policies.payees
    return [] if handler is None else [dossier for dossier in handler.pending() if not dossier.is_stop]


def _changes_ended_by(node: Node, texts: Texts, wallet_id: bytes) -> list[bytes]:
    own = node.judge.profiles.kept.get(wallet_id)
    if own is not None and texts_of(own) == texts:
        return []
    return [change.terms.id for change in node.policies.own.ended_by(texts, wallet_id)]
