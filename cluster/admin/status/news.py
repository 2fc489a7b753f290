"""Finds in a node's log and state what people must be told of: freezes, proposals and requests."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from hashlib import sha256
from itertools import islice

from msgspec.structs import replace

from cluster.admin.control.news_requests import APPROVAL_NEEDED, APPROVERS_NEEDED, GetNews, News, NewsItem
from cluster.admin.control.status_replies import Alarm
from cluster.admin.dates import local_date
from cluster.admin.status.proposal_news import (
    ended_policy,
    open_proposals,
    payee_item,
    policy_item,
    wallet_name,
)
from cluster.protocol.board.announced_changes import announcement
from cluster.protocol.machine.parts import RESTART_NEEDED
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.states import UNPROVEN, Stage
from cluster.protocol.records.board import StatementKept
from cluster.protocol.records.changes import ChangeAnnounced, ChangeEnded, ChangeHeard, ChangeProposed
from cluster.protocol.records.journal import FrozenRecord, NoticeRecord, ThawedRecord
from cluster.protocol.records.log import NO_WALLET, Body, Record
from cluster.protocol.records.members import ProposalSeen, Resumed, Suspended
from cluster.protocol.records.signer.freezes import FreezeReceived
from cluster.protocol.records.signer.payees import PayeeStatement, ProposalEnded
from cluster.protocol.records.signer.sources import UnrequestedSpend
from cluster.protocol.records.table import read
from cluster.protocol.requests.changes.policy_changes import Terms
from cluster.signer.node.deciding.chain import UNREQUESTED_SPEND
from cluster.signer.node.node import Node
from cluster.signer.node.requests.ticket import State
from policy.judging.tags import awaits_news, needs_owner

__all__ = ["news_at"]

MAX_RECORDS = 2_000
"""The most records that one request reads, so that the node goes on signing while a long log is read."""

MAX_ITEMS = 100

_HOUR_MS = 3_600_000

_ASKED_AFTER_MS = 15_000
"""How long a request waits before it is news, since other nodes often sign it without this one."""

_LONGEST_WARNING_MS = 6 * _HOUR_MS
"""A request is about to expire in the last quarter of its life, but not earlier than this before its end."""

_KINDS = frozenset(
    {
        "frozen",
        "thawed",
        "freeze-heard",
        "suspended",
        "resumed",
        "proposal-seen",
        "change-proposed",
        "change-lists",
        "change-heard",
        "change-read",
        "change-ended",
        "statement",
        "proposal-ended",
        "payee-statement",
        "notice",
        UNREQUESTED_SPEND,
    }
)


def news_at(node: Node, records_from: Callable[[int], Iterable[Record]], request: GetNews, now: Now) -> News:
    """Answer `GetNews`. A restored node has another log, which is read from its start."""
    first, mark = request.first, request.mark
    if not first or [_mark(record) for record in islice(records_from(first - 1), 1)] != [mark]:
        first, mark = 0, ""
    items: list[NewsItem] = []
    for count, record in enumerate(records_from(first)):
        if count == MAX_RECORDS or len(items) == MAX_ITEMS:
            return News(items, first, mark, more=True)
        first += 1
        mark = _mark(record)
        if record.kind in _KINDS and (item := _logged(node, record, now)) is not None:
            items.append(item)
    items += (
        *open_proposals(node, now),
        *_delays(node, now),
        *_proofs(node, now),
        *_questions(node, now),
        *_new_wallets(node, now),
        *_ended_freezes(node, now),
    )
    return News(items, first, mark, more=False)


def _mark(record: Record) -> str:
    return sha256(record.kind.encode() + record.wallet_id + record.body).hexdigest()[:32]


def _logged(node: Node, record: Record, now: Now) -> NewsItem | None:
    entry = read(record)
    wallet = wallet_name(node, record.wallet_id)
    match entry:
        case FreezeReceived() if record.wallet_id == NO_WALLET:
            return None  # each wallet that it reaches has a record of its own
        case ProposalSeen():
            return _past_member_change(node, entry)
        case ChangeProposed():
            return policy_item(node, Terms.of(record.wallet_id, node.me, entry), entry.at_ms, now)
        case ChangeHeard():
            announced = announcement(node.board, entry.change_id)
            return None if announced is None else policy_item(node, announced.terms, entry.at_ms, now)
        case ChangeAnnounced():
            from assent_migrations.policy_messages import announced_in

            return policy_item(node, announced_in(entry)[0], entry.at_ms, now)
        case ChangeEnded():
            return ended_policy(entry, wallet)
        case StatementKept() | ProposalEnded() | PayeeStatement():
            return payee_item(node, entry, now)
        case NoticeRecord():
            return _policy_notice(entry, wallet)
        case UnrequestedSpend():
            return _unrequested_spend(entry, wallet)
    kind, text = _restriction(node, entry, wallet)
    when = local_date(entry.at_ms, with_zone=True)
    return NewsItem(kind, _mark(record), wallet, entry.at_ms, f"On {when}, {text}. See: assent status")


def _restriction(node: Node, entry: Body, wallet: str | None) -> tuple[str, str]:
    """Return the type and the words for a record that begins or ends a freeze or a suspension."""
    name_of = node.roster.name_of
    me = name_of(node.me)
    match entry:
        case FrozenRecord(why=why):
            return "freeze", f"wallet {wallet} was frozen at {me}: {why}"
        case FreezeReceived(issuer=issuer):
            return "freeze", f"{name_of(issuer)} froze wallet {wallet}"
        case Suspended(member=member):
            return "suspension", f"node {me} suspended {name_of(member)}"
        case Resumed(member=member):
            return "resumption", f"node {me} ended its suspension of {name_of(member)}"
    assert isinstance(entry, ThawedRecord)  # the last of `_KINDS`
    return "thaw", f"node {me} ended its own freeze of wallet {wallet}"


def _policy_notice(notice: NoticeRecord, wallet: str | None) -> NewsItem:
    """Return one item for a request that rules with `notify` match. Their own words may quote the request."""
    request_id = notice.request_id.hex()
    text = f"Wallet {wallet}: a rule with `notify` has matched request {request_id[:16]}. See: assent status"
    return NewsItem("policy-notice", request_id, wallet, notice.at_ms, text)


def _unrequested_spend(spend: UnrequestedSpend, wallet: str | None) -> NewsItem:
    """Return one item for all of an hour, since a node that was off finds many at once."""
    text = (
        f"On {local_date(spend.at_ms, with_zone=True)}, this node saw coins of wallet {wallet} spent without a "
        f"request. To do: {Alarm.of(UNREQUESTED_SPEND, '').do}"
    )
    item_id = sha256(f"{wallet} {spend.at_ms // _HOUR_MS}".encode()).hexdigest()[:32]
    return NewsItem("alarm", item_id, wallet, spend.at_ms, text, code=UNREQUESTED_SPEND)


def _past_member_change(node: Node, seen: ProposalSeen) -> NewsItem | None:
    """Return the item of a change of members, unless that still waits. `ListMembers` has more about those."""
    roster_store = node.members.roster_store
    if seen.proposal_id in roster_store.open and roster_store.linked(seen.proposal_id) is None:
        return None
    when = local_date(seen.at_ms, with_zone=True)
    text = f"On {when}, a change of members was proposed, which no longer waits. See: assent member list"
    return NewsItem("member-change", seen.proposal_id.hex(), None, seen.at_ms, text)


def _ended_freezes(node: Node, now: Now) -> Iterator[NewsItem]:
    """Yield an item for each freeze by another party whose time is over. No record says so."""
    policy_ms = node.judge.budget_time(now)
    for wallet_id in node.keygen.wallets:
        wallet = wallet_name(node, wallet_id)
        still = ", but the wallet is still frozen" if node.judge.frozen(wallet_id) else ""
        for hold in (hold for hold in node.judge.holds.of(wallet_id) if not hold.left_ms(policy_ms)):
            issuer = node.roster.name_of(hold.issuer)
            text = f"The freeze of wallet {wallet} by {issuer} has ended{still}. See: assent status"
            hold_id = sha256(wallet_id + hold.issuer + hold.freeze_id).hexdigest()[:32]
            yield NewsItem("thaw", hold_id, wallet, now.wall_ms - (policy_ms - hold.until_ms), text)


def _delays(node: Node, now: Now) -> Iterator[NewsItem]:
    """Yield an item for each payment, of any client, that this node will sign once some time has passed."""
    for ticket in node.signing.tickets.listed(now.wall_ms):
        judgement, wallet = ticket.judgement, wallet_name(node, ticket.wallet_id)
        is_unjudged = awaits_news(judgement.codes) or not {UNPROVEN, RESTART_NEEDED}.isdisjoint(
            judgement.codes
        )
        is_delayed = judgement.decision is Decision.WAIT and not is_unjudged
        awaits_role = judgement.approves and judgement.role_wait is not None and judgement.role_wait.left_ms
        if ticket.live and (is_delayed or awaits_role) and ticket.subject.proof is None:
            text = (
                f"Wallet {wallet}: a payment can be signed after a delay, unless somebody refuses it. "
                f"To review request {ticket.request_id.hex()[:16]}, run: assent pending"
            )
            spend_id = ticket.subject.spend_id.hex()
            yield NewsItem("payment-delayed", spend_id, wallet, ticket.made_at_ms, text, state="open")


def _proofs(node: Node, now: Now) -> Iterator[NewsItem]:
    """Yield an item for each text that waits for a person. It has neither the text nor an address.

    The requests of one proof of reserves share an id, unless an hour begins between them.
    """
    for ticket in node.signing.tickets.listed(now.wall_ms):
        subject = ticket.subject
        if subject.proof is not None and ticket.live and ticket.judgement.decision is Decision.ASK:
            wallet = wallet_name(node, ticket.wallet_id)
            text = (
                f"Wallet {wallet}: {node.roster.name_of(subject.client)} asks to sign a text, which moves no coins. "
                f"To review request {ticket.request_id.hex()[:16]}, run: assent pending"
            )
            hour_and_text = f"{ticket.made_at_ms // _HOUR_MS} {subject.proof.text}".encode()
            item_id = sha256(ticket.wallet_id + subject.client + hour_and_text).hexdigest()[:32]
            yield NewsItem("proof-requested", item_id, wallet, ticket.made_at_ms, text, state="open")


def _questions(node: Node, now: Now) -> Iterator[NewsItem]:
    """Yield an item for each payment that waits for a person, and another once it is about to expire."""
    for ticket in node.signing.tickets.listed(now.wall_ms):
        judgement, left_ms = ticket.judgement, ticket.expires_at_ms - now.wall_ms
        is_asked = ticket.state is State.OPEN and judgement.decision is Decision.ASK
        if (
            not is_asked
            or now.wall_ms - ticket.made_at_ms < _ASKED_AFTER_MS
            or ticket.subject.proof is not None
        ):
            continue
        wallet, request_id = wallet_name(node, ticket.wallet_id), ticket.request_id.hex()
        asks_owner = needs_owner(judgement.codes)
        waits = f"Wallet {wallet}: a payment waits for {'your approval' if asks_owner else 'its approvers'}"
        review = f"To review it, run: assent approve {request_id[:16]}"
        item = NewsItem(
            APPROVAL_NEEDED if asks_owner else APPROVERS_NEEDED,
            request_id,
            wallet,
            ticket.made_at_ms,
            f"{waits}. {review}",
            state="open",
            client=node.roster.name_of(ticket.subject.client),
        )
        yield item
        if 0 < left_ms <= min(_LONGEST_WARNING_MS, (ticket.expires_at_ms - ticket.made_at_ms) // 4):
            expires = local_date(ticket.expires_at_ms, with_zone=True)
            yield replace(item, type="request-expiring", text=f"{waits}, and expires on {expires}. {review}")


def _new_wallets(node: Node, now: Now) -> Iterator[NewsItem]:
    """Yield an item for each wallet that waits for the owner's approval, except the first, which set-up approves."""
    for plan in node.keygen.plans.values() if node.keygen.wallets else ():
        if plan.stage is Stage.PROPOSED and plan.expires_at_ms >= now.wall_ms:
            plan_id = plan.digest.hex()
            text = f"A new wallet waits for your approval. To review it, run: assent approve {plan_id[:16]}"
            yield NewsItem("wallet-proposed", plan_id, None, 0, text, state="open")
