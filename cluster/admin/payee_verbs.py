"""Proposed payees as a feature of a node, with their control verbs."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from cluster.admin.facts import called
from cluster.admin.payee_requests import GetPayeeNames, ListPayees, PayeeList, PayeeNames, ProposePayee
from cluster.admin.pending import PayeeProposed
from cluster.admin.policies import wallet_named
from cluster.admin.verbs import Controlled, Proof, Result, Verb, query
from cluster.errors import PeerError
from cluster.protocol.machine.step import Now
from cluster.signer.node.node import Node
from cluster.signer.node.payee_gate import PayeeGate

if TYPE_CHECKING:
    from cluster.signer.node.payees import PayeeHandler

__all__ = ["PAYEES", "payees_shown"]


def _load(node: Node) -> PayeeGate:
    node.policies.payee_gate = PayeeGate(partial(_load_handler, node))
    return node.policies.payee_gate


def _load_handler(node: Node) -> PayeeHandler:
    with node.parts.guard():
        # Imported late, and all together: whatever shows a proposal is loaded before the node stores one.
        import cluster.admin.late_replies  # noqa: F401
        from cluster.io.settings.payees import with_payee
        from cluster.signer.node.payee_rule import Surroundings
        from cluster.signer.node.payees import PayeeHandler

    surroundings = Surroundings(
        node.roster,
        node.me,
        node.judge,
        node.keygen.wallets,
        node.policies.own,
        with_payee,
        lambda: node.heads.settled,
        node.signing.verdicts.judge_all,
    )
    return PayeeHandler(surroundings)


def payees_shown(node: Node, wall_ms: int, prefix: str | None = None) -> list[PayeeProposed]:
    """Return a node's open proposals, or else those in any state whose id starts with `prefix`."""
    if node.policies.payees is None:
        return []
    from cluster.admin.payee_views import shown_at_node  # loaded with the handler

    return shown_at_node(node, wall_ms, prefix)


def _propose(node: Node, request: ProposePayee, now: Now, entropy: bytes) -> Result:
    assert node.policies.payee_gate is not None  # the feature is always loaded
    handler, wallet_id, made = node.policies.payee_gate.opened(), wallet_named(node, request.wallet), []
    if not handler.sync.links:
        raise PeerError(
            "no coordinator has greeted this node; start one, "
            "or add the payee only to this node with `assent policy allow ADDRESS --here`",
            code="coordinator-too-old",
        )
    addresses = request.addresses.split()
    step = node.visited(
        lambda turn: made.append(handler.propose(addresses, request.name, wallet_id, turn)), now, entropy
    )
    return payees_shown(node, now.wall_ms, made[0].id.hex())[0], step


def _names(node: Node, request: GetPayeeNames, now: Now) -> PayeeNames:
    handler, charter = node.policies.payees, called(request.wallet, node.keygen.wallets.values()).charter
    if handler is None:
        return PayeeNames({})
    from cluster.admin.late_replies import why_unnamed  # loaded with the handler

    book = handler.sync.book
    return PayeeNames(
        book.added_names(charter), why_unnamed(book, request.about, charter, node.roster, now.wall_ms)
    )


def _verbs(node: Node) -> list[Verb]:
    return [
        query(ListPayees, lambda request, now: PayeeList(payees_shown(node, now.wall_ms))),
        query(GetPayeeNames, partial(_names, node)),
        Verb(ProposePayee, Proof.OWNER, partial(_propose, node)),
    ]


PAYEES = Controlled[Node]("payees", _load, verbs=_verbs)
