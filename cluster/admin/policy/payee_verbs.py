"""Proposals to all nodes as a feature of a node, with their control verbs."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from cluster.admin.control.payee_requests import (
    FindPayee,
    GetOurWallets,
    GetPayeeNames,
    ListPayees,
    OurWallets,
    PayeeFound,
    PayeeList,
    PayeeNames,
    ProposeAmounts,
    ProposePayee,
    RemovePayee,
)
from cluster.admin.control.pending import PayeeProposed
from cluster.admin.control.status_replies import Alarm
from cluster.admin.control.verbs import Controlled, Proof, Result, Verb, query
from cluster.admin.facts import called
from cluster.errors import PeerError, StateError
from cluster.protocol.machine.step import Now
from cluster.signer.node.node import Node
from cluster.signer.node.policies.payees.payee_gate import PayeeGate
from cluster.signer.node.policies.payees.policy_past import PolicyPast

if TYPE_CHECKING:
    from cluster.signer.node.policies.payees.payees import PayeeHandler

__all__ = ["PAYEES", "payees_shown"]


def _load(node: Node) -> PayeeGate:
    node.policies.payee_gate = PayeeGate(node.board, partial(_load_handler, node))
    node.policies.own.with_edits = partial(_with_edits, node)
    return node.policies.payee_gate


def _with_edits(node: Node, old: str, waiting: str, active: str) -> str:
    try:
        with node.parts.guard():
            from cluster.io.settings.carried_edits import with_edits  # imported late: few changes are carried
    except StateError as error:  # nothing may hold up a tightening
        raise ValueError(str(error)) from None
    return with_edits(old, waiting, active)


def _load_handler(node: Node, past: PolicyPast) -> PayeeHandler:
    with node.parts.guard():
        # Imported late, and all together: whatever shows a proposal is loaded before the node stores one.
        import cluster.admin.policy.late_replies
        import cluster.admin.policy.payee_drafting  # noqa: F401
        from cluster.admin.policy.endings import EDITOR
        from cluster.signer.node.policies.payees.payee_surroundings import Surroundings
        from cluster.signer.node.policies.payees.payees import PayeeHandler

    surroundings = Surroundings(
        node.roster,
        node.me,
        node.board,
        node.judge,
        node.keygen.wallets,
        node.policies.own,
        past,
        EDITOR,
        lambda: node.heads.settled,
        node.signing.verdicts.judge_all,
    )
    return PayeeHandler(surroundings)


def payees_shown(node: Node, wall_ms: int, prefix: str | None = None) -> list[PayeeProposed]:
    """Return a node's open proposals, or else those in any state whose id starts with `prefix`."""
    if node.policies.payees is None:
        return []
    from cluster.admin.policy.payee_views import shown_at_node  # loaded with the handler

    return shown_at_node(node, wall_ms, prefix)


def _opened(node: Node) -> PayeeHandler:
    assert node.policies.payee_gate is not None  # the feature is always loaded
    return node.policies.payee_gate.opened()


def _propose(
    node: Node, request: ProposePayee | RemovePayee | ProposeAmounts, now: Now, entropy: bytes
) -> Result:
    handler, made = _opened(node), []
    from cluster.admin.policy.payee_drafting import draft_of  # loaded with the handler

    draft = draft_of(node, request)
    # A stop must work here during an incident. It reaches the others once a coordinator is back.
    if not node.routers and not draft.is_stop:
        here = "policy allow ADDRESS --here" if isinstance(request, ProposePayee) else "policy set"
        raise PeerError(
            "no coordinator of this release has greeted this node; start one, "
            f"or change only this node with `assent {here}`",
            code="coordinator-too-old",
        )
    step = node.visited(lambda turn: made.append(handler.propose(draft, turn)), now, entropy)
    return payees_shown(node, now.wall_ms, made[0].id.hex())[0], step


def _find(node: Node, request: FindPayee, now: Now) -> PayeeFound:
    book = _opened(node).book
    from cluster.admin.policy.payee_drafting import find_at_node  # loaded with the handler

    return find_at_node(node, book, request, now.wall_ms)


def _names(node: Node, request: GetPayeeNames, now: Now) -> PayeeNames:
    handler, charter = node.policies.payees, called(request.wallet, node.keygen.wallets.values()).charter
    if handler is None:
        return PayeeNames({})
    from cluster.admin.policy.late_replies import why_unnamed  # loaded with the handler
    from cluster.protocol.board.payee_names import added_names, removed_addresses
    from cluster.protocol.requests.changes.payee_proposals import Action

    return PayeeNames(
        added_names(node.board, charter),
        why_unnamed(handler.book, request.about, charter, node.roster, now.wall_ms),
        removed_addresses(node.board, charter, handler.book.of_kind(Action.REMOVE)),
    )


def _our_wallets(node: Node, request: GetOurWallets, now: Now) -> OurWallets:
    known = node.judge.profiles.wallets
    return OurWallets({key.hex(): name for key in known.wallets if (name := known.name_of(key))})


def _alarms(node: Node, now: Now) -> list[Alarm]:
    if node.policies.payees is None:
        return []
    from cluster.admin.policy.payee_views import lifted_alarms  # loaded with the handler

    return lifted_alarms(node)


def _verbs(node: Node) -> list[Verb]:
    return [
        query(ListPayees, lambda request, now: PayeeList(payees_shown(node, now.wall_ms))),
        query(GetPayeeNames, partial(_names, node)),
        query(GetOurWallets, partial(_our_wallets, node)),
        query(FindPayee, partial(_find, node)),
        Verb(ProposePayee, Proof.OWNER, partial(_propose, node)),
        Verb(RemovePayee, Proof.OWNER, partial(_propose, node)),
        Verb(ProposeAmounts, Proof.OWNER, partial(_propose, node)),
    ]


PAYEES = Controlled[Node]("payees", _load, verbs=_verbs, alarms=_alarms)
