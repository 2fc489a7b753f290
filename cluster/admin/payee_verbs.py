"""Proposed payees as a feature of a node, with their control verbs."""

from __future__ import annotations

from functools import partial

from cluster.admin.facts import called
from cluster.admin.payee_requests import GetPayeeNames, ListPayees, PayeeList, PayeeNames, ProposePayee
from cluster.admin.payee_views import shown_at_node
from cluster.admin.policies import wallet_named
from cluster.admin.verbs import Controlled, Proof, Result, Verb, query
from cluster.errors import PeerError
from cluster.io.settings.payees import with_payee
from cluster.protocol.machine.step import Now
from cluster.signer.node.node import Node
from cluster.signer.node.payee_rule import Surroundings
from cluster.signer.node.payees import PayeeHandler

__all__ = ["PAYEES"]


def _load(node: Node) -> PayeeHandler:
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
    node.policies.payees = PayeeHandler(surroundings)
    return node.policies.payees


def _propose(node: Node, request: ProposePayee, now: Now, entropy: bytes) -> Result:
    handler, wallet_id, made = node.policies.payees, wallet_named(node, request.wallet), []
    assert handler is not None  # the feature is always loaded
    if not handler.sync.links:
        raise PeerError(
            "no coordinator of Assent 0.14 or later has greeted this node; start or upgrade one, "
            "or add the payee only to this node with `assent policy allow ADDRESS --here`",
            code="coordinator-too-old",
        )
    addresses = request.addresses.split()
    step = node.visited(
        lambda turn: made.append(handler.propose(addresses, request.name, wallet_id, turn)), now, entropy
    )
    return shown_at_node(node, now.wall_ms, made[0].id.hex())[0], step


def _names(node: Node, request: GetPayeeNames, now: Now) -> PayeeNames:
    handler, charter = node.policies.payees, called(request.wallet, node.keygen.wallets.values()).charter
    return PayeeNames({} if handler is None else handler.sync.book.added_names(charter))


def _verbs(node: Node) -> list[Verb]:
    return [
        query(ListPayees, lambda request, now: PayeeList(shown_at_node(node, now.wall_ms))),
        query(GetPayeeNames, partial(_names, node)),
        Verb(ProposePayee, Proof.OWNER, partial(_propose, node)),
    ]


PAYEES = Controlled[Node]("payees", _load, verbs=_verbs)
