"""What people are told of a proposal about payees or amounts, and of a node's looser policy."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.admin.control.news_requests import NewsItem, Outcome
from cluster.admin.dates import local_date
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_words import REASONS, headline, missing_at
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.payees import PayeeState
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.changes import ChangeEnded
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.payees import PayeeStatement, ProposalEnded
from cluster.protocol.requests.changes.payee_proposals import UNCHANGED
from cluster.protocol.requests.changes.policy_changes import Terms
from cluster.signer.node.node import Node
from cluster.signer.node.policies.own_changes import ENDED_BY_ITSELF

__all__ = ["ended_policy", "open_proposals", "payee_item", "policy_item", "wallet_name"]

_MAX_HEADLINE_CHARS = 600
_MAX_OPEN = 1_024
_DROPPED = frozenset({PayeeState.CANCELLED, PayeeState.EXPIRED, PayeeState.NOT_TAKEN, PayeeState.UPGRADED})
_REVIEW = "To review it, run: assent pending"


def wallet_name(node: Node, wallet_id: bytes) -> str | None:
    """Return a wallet's name, the start of its id if the node does not hold it, or None for `NO_WALLET`."""
    if (wallet := node.keygen.wallets.get(wallet_id)) is not None:
        return wallet.charter.name
    return None if wallet_id == NO_WALLET else wallet_id.hex()[:16]


def open_proposals(node: Node, now: Now) -> Iterator[NewsItem]:
    """Yield an item for each proposal and each looser policy that waits."""
    yield from _open_policies(node, now)
    if (payees := node.policies.payees) is not None:
        current = (it for it in payees.dossiers.values() if it.statement is not None)
        waiting = (it for it in current if it.state(now.wall_ms) == PayeeState.PENDING)
        for dossier in list(dict.fromkeys((*payees.pending(), *waiting)))[:_MAX_OPEN]:
            yield _payee_item(node, dossier, 0, now)


def _open_policies(node: Node, now: Now) -> Iterator[NewsItem]:
    own, heard = node.policies.own, node.policies.heard
    for pending in own.pending.values():
        standing = own.standing(pending, node.judge.budget_time(now))
        yield _open_policy(node, pending.terms, pending.at_ms, now.wall_ms + standing.wait_ms)
    for change in heard.heard.values():
        if not change.over:
            since_ms = min(max(change.terms.since_ms, change.change.counts_from_ms), change.heard_at_ms)
            try:
                due_ms = since_ms + heard.reading(change).rule.cooldown_ms
            except ValueError:
                due_ms = None
            yield _open_policy(node, change.terms, change.heard_at_ms, due_ms)


def _open_policy(node: Node, terms: Terms, at_ms: int, due_ms: int | None) -> NewsItem:
    wallet, wanted = wallet_name(node, terms.wallet_id), _wanted_policy(node, terms)
    text = f"{wanted}{_from(due_ms)}. {_REVIEW}"
    missed = f"{wanted}, which has missed its date and still waits. {_REVIEW}"
    return NewsItem("policy-change", terms.id.hex(), wallet, at_ms, text, "", "open", due_ms, missed)


def policy_item(node: Node, terms: Terms, at_ms: int, now: Now) -> NewsItem:
    """Return the item of a looser policy in its present state."""
    text = f"{_wanted_policy(node, terms)}, and no longer announces it. See: assent policy changes"
    ended = NewsItem("policy-change", terms.id.hex(), wallet_name(node, terms.wallet_id), at_ms, text)
    return next((item for item in _open_policies(node, now) if item.id == ended.id), ended)


def ended_policy(end: ChangeEnded, wallet: str | None) -> NewsItem | None:
    """Return the item of a looser policy that has ended without taking effect, or None if it has taken effect."""
    if end.code == ChangeState.IN_FORCE:
        return None
    missed = f"The looser policy {end.change_id.hex()[:16]} does not take effect ({end.code})."
    if end.code in ENDED_BY_ITSELF:
        missed += " Its owner must propose it again."
    return NewsItem("policy-change", end.change_id.hex(), wallet, 0, "", state="dropped", missed_text=missed)


def _wanted_policy(node: Node, terms: Terms) -> str:
    wallet = wallet_name(node, terms.wallet_id)
    scope = "" if wallet is None else f" for wallet {wallet}"
    return (
        f"Node {node.roster.name_of(terms.node)} has proposed a looser policy{scope} ({terms.id.hex()[:16]})"
    )


def payee_item(
    node: Node, entry: StatementKept | ProposalEnded | PayeeStatement, now: Now
) -> NewsItem | None:
    """Return the item of the proposal that a record begins or ends, or None if there is none or it is forgotten."""
    if (handler := node.policies.payees) is None:
        return None
    if isinstance(entry, StatementKept):
        dossier, is_new = handler.decisions.recall(entry), True
    else:
        dossier, is_new = handler.dossiers.get(entry.proposal_id), False
    if isinstance(entry, PayeeStatement):
        from assent_migrations.payees import is_proposal

        is_new = is_proposal(entry)
    return None if dossier is None else _payee_item(node, dossier, entry.at_ms if is_new else 0, now)


def _payee_item(node: Node, dossier: Dossier, at_ms: int, now: Now) -> NewsItem:
    """Return the item of a proposal in its present state.

    The payee's name is left out, since the proposer chooses it and a notification must not lend it credibility.
    """
    handler, proposal_id = node.policies.payees, dossier.id
    assert handler is not None
    wallet, short_id = handler.wallet_name(dossier), proposal_id.hex()[:16]
    state = handler.state_of(dossier)
    if state in _DROPPED and state != PayeeState.UPGRADED:  # the other nodes may still take it
        state = dossier.state(now.wall_ms)
    own = dossier.reports.get(node.me)
    due_ms = own.due_ms if own is not None and own.state == PayeeState.PENDING and own.due_ms else None
    outcome: Outcome = "open" if state == PayeeState.PENDING else "dropped" if state in _DROPPED else "done"
    proposal = f"Proposal {short_id} by {node.roster.name_of(dossier.proposer)}"
    if outcome == "open":
        standing = f"It waits{_from(due_ms)}. To review or refuse it, run: assent approve {short_id}"
        missing = ", and ".join(missing_at(dossier, node.me, node.roster))
        why = f": {missing} must consent" if missing else ""
        missed = f"{proposal} has missed its date and still waits{why}. {_REVIEW}"
    else:
        standing = f"It is {state.replace('-', ' ')}."
        if own is not None and own.why == UNCHANGED:
            standing = "This node's policy needed no change for it."
        elif state == PayeeState.IN_FORCE:
            standing = "It is in force at this node. Each other node decides for itself."
        why = f" Here, {REASONS[own.why]}." if own is not None and own.why in REASONS else ""
        why = " Propose it again." if state == PayeeState.UPGRADED else why
        missed = f"{proposal} does not take effect ({state}).{why}"
    what = headline(dossier, node.roster, wallet)
    what = what if len(what) <= _MAX_HEADLINE_CHARS else f"{what[:_MAX_HEADLINE_CHARS]}..."
    texts = f"{what}. {standing}", f"{proposal} concerns payees or amounts. {standing}"
    return NewsItem("proposal", proposal_id.hex(), wallet, at_ms, *texts, outcome, due_ms, missed)


def _from(due_ms: int | None) -> str:
    return "" if due_ms is None else f", and can take effect from {local_date(due_ms, with_zone=True)}"
