"""Summarize a node's active policies and pending policy changes, and parse the profiles in control requests."""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.control.end_replies import CATCHING_UP
from cluster.admin.control.pending import ChangeShown, Difference
from cluster.admin.control.replies import ChangeTexts, PayeeFiles
from cluster.admin.control.requests import AskOracles, SetPolicy, SetShadow, Simulate, WeighPolicy
from cluster.admin.control.status_replies import PolicyShown
from cluster.admin.facts import no_wallet
from cluster.admin.policy.policy_ends import policy_end
from cluster.errors import Refused, StateError, UsageError
from cluster.protocol.board.announced_changes import Announced
from cluster.protocol.messages.changes.policies import MAX_WAIT_MS
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.consenters import may_send, roles_of
from cluster.protocol.requests.changes.policy_changes import MAX_LISTED_CHARS, Terms, missing_consents
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.profiles import ProfileComparison, Profiles, Texts, texts_of
from cluster.signer.node.node import Node
from cluster.signer.node.policies.own_changes import Pending, ended_text
from cluster.signer.node.policies.peer_changes import PeerChange
from policy.comparing.diff import Diff, compare
from policy.profile.payee_lists import PayeeLists, payees_digest, unpacked
from policy.profile.wording import duration, remaining_of

if TYPE_CHECKING:
    from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
    from policy.profile.change_rule import ChangeRule
    from policy.profile.oracles import OracleRule

__all__ = [
    "change_facts",
    "change_texts",
    "changes_shown",
    "find_changes",
    "stored_policy_facts",
    "lists_in",
    "payee_files",
    "own_change",
    "policy_shown",
    "texts_in",
    "upgraded_changes",
    "wallet_named",
    "weighed",
    "weighed_facts",
    "with_demands",
]


def stored_policy_facts(record: PolicyRecord, wallet: str | None) -> PolicyShown:
    """Summarize a stored policy. `wallet` is None for the default policy."""
    digest, previous = record.digest.hex(), None if record.previous == NO_ID else record.previous.hex()
    return PolicyShown(
        wallet, record.version, digest, record.policy_ms, previous, record.text, record.base or None
    )


def policy_shown(node: Node) -> list[PolicyShown]:
    """Return the active policies, with the default policy first."""
    records = node.policies.profiles.kept
    return [
        stored_policy_facts(records[wallet_id], _wallet(node, wallet_id))
        for wallet_id in sorted(records, key=lambda i: i != NO_WALLET)
    ]


def texts_in(request: AskOracles | SetPolicy | SetShadow | Simulate | WeighPolicy) -> Texts:
    """Extract the policy text and payee lists from a control request. Raise UsageError if a payee list is invalid."""
    return Texts(request.text, request.base, lists_in(request.payees or {}))


def with_wallet_ids(profiles: Profiles, texts: Texts) -> Texts:
    """Return a new policy with the ids of the wallets that it names. Raise StateError unless they are ours."""
    try:
        return profiles.with_wallet_ids(texts)
    except ValueError as error:
        raise StateError(str(error), code="invalid-policy") from None


def lists_in(encoded: Mapping[str, str]) -> PayeeLists:
    """Decode base64 payee lists keyed by their digests. Raise UsageError if a list is empty or its digest is wrong."""
    lists = list[tuple[bytes, bytes]]()
    try:
        for digest, text in encoded.items():
            data = b64decode(text, validate=True)
            if payees_digest(data).hex() != digest or not unpacked(data):
                raise ValueError
            lists.append((bytes.fromhex(digest), data))
    except ValueError:
        raise UsageError(
            "payees must be base64 payee lists keyed by their digests", code="invalid-field"
        ) from None
    return tuple(lists)


def payee_files(node: Node) -> PayeeFiles:
    """Return the payee lists that the active policies load from files."""
    lists = (item for record in node.policies.profiles.kept.values() for item in texts_of(record).payees)
    return PayeeFiles({digest.hex(): b64encode(data).decode() for digest, data in lists})


def wallet_named(node: Node, name: str) -> bytes:
    """Return the id of the wallet called `name`, or `NO_WALLET` if `name` is empty. Raise StateError if unknown."""
    if not name:
        return NO_WALLET
    matches = [wallet_id for wallet_id, wallet in node.keygen.wallets.items() if wallet.charter.name == name]
    if not matches:
        raise no_wallet(name)
    return matches[0]


def weighed(node: Node, texts: Texts, wallet_id: bytes) -> ProfileComparison:
    """Compare proposed policy text with a wallet's active policy. Raise StateError if this node cannot use the text."""
    try:
        return node.policies.profiles.weigh(texts, wallet_id)
    except ValueError as error:
        raise StateError(str(error), code="invalid-policy") from None


def oracles_to_check(weighing: ProfileComparison) -> OracleRule | None:
    """Return a new profile's oracles if their backends must differ.

    The tags are not signed, so a coordinator or a node can forge them. They therefore prevent no tightening, and no
    change that needs as many oracles and names no new one.
    """
    rule, active = weighing.oracles, weighing.base_oracles
    if rule is None or len(rule.oracles) == 1 or not (weighing.first or weighing.loosens):
        return None
    is_kept = active is not None and set(rule.keys) <= set(active.keys) and rule.need >= active.need
    return None if is_kept else rule


def check_oracles(node: Node, weighing: ProfileComparison) -> None:
    """Raise Refused if oracles of a new profile have reported the same chain backend."""
    if (rule := oracles_to_check(weighing)) is None:
        return
    from cluster.protocol.oracles.backends import (
        sharing_a_backend,
    )  # imported late: few profiles name oracles

    told = ((oracle.name, node.chain.oracle_backends.get(oracle.key, ())) for oracle in rule.oracles)
    for names in sharing_a_backend(told):
        raise Refused(
            f"oracles {' and '.join(names)} use the same chain backend, which could deceive them together; give "
            "each a backend of its own, or name only one of them",
            code="oracles-share-backend",
        )


def diff_facts(diff: Diff) -> tuple[str, list[Difference]]:
    """Return a policy change's overall direction (e.g. looser) and its differences."""
    return diff.direction.value, Difference.all_of(diff)


def with_node_parts(node: Node, changes: list[Difference], old: Texts, new: Texts) -> list[Difference]:
    """Add to each difference in a limit over time what one node then signs, which is the figure of other screens."""
    if not any("velocity" in change.path for change in changes):
        return changes
    from cluster.admin.policy.limit_figures import with_figures  # imported late: few changes need it

    shapes = {(wallet.charter.t, wallet.charter.n) for wallet in node.keygen.wallets.values()}
    return with_figures(changes, old, new, *shapes.pop()) if len(shapes) == 1 else changes


def weighed_facts(
    node: Node, weighing: ProfileComparison, texts: Texts, wallet_id: bytes
) -> tuple[str, list[Difference]]:
    """Return the direction and the differences of `texts`, which must not be active yet."""
    record = node.policies.profiles.in_force(wallet_id)
    if weighing.first or record is None:
        return "first", []
    direction, changes = diff_facts(weighing.diff)
    return direction, with_node_parts(node, changes, texts_of(record), texts)


def changes_shown(node: Node, now_ms: int) -> list[ChangeShown]:
    """List the pending policy changes of this node, then of its peers. `now_ms` comes from the policy engine."""
    own = [own_change(node, change, now_ms) for change in node.policies.own.pending.values()]
    return [*own, *(_heard_change(node, change) for change in node.policies.heard.heard.values())]


def find_changes(node: Node, prefix: str, now_ms: int) -> list[ChangeShown]:
    """Return the policy changes, including ended ones, whose id starts with `prefix`."""
    ended = [
        ChangeShown(change_id.hex(), "", outcome.code, own=True, lines=[])
        for change_id, outcome in node.policies.own.ended.items()
    ]
    changes = [*changes_shown(node, now_ms), *ended]
    return [change for change in changes if change.id.startswith(prefix)]


def upgraded_changes(node: Node) -> list[ChangeShown]:
    """List this node's changes that an upgrade has ended, and that its owner has not proposed again."""
    return [_upgraded_change(node, change) for change in node.policies.own.upgraded.values()]


def _upgraded_change(node: Node, change: Pending) -> ChangeShown:
    terms, state = change.terms, ChangeState.UPGRADED
    lines = [ended_text(terms.id, state)]
    with suppress(ValueError):  # a text no longer loads
        diff = compare(*map(node.policies.profiles.read, (change.old, change.proposed)))
        lines += (f"{edit.direction.value}: {edit.text}" for edit in diff.changes)
    wallet, name = _wallet(node, terms.wallet_id), node.roster.name_of(node.me)
    shown = ChangeShown(terms.id.hex(), wallet, state, own=True, node=name, lines=lines)
    return replace(shown, announced_until_ms=change.at_ms + MAX_WAIT_MS)


def change_texts(node: Node, change_id: bytes) -> ChangeTexts:
    """Return the old and new profile text of a pending policy change. Raise StateError if the id is unknown."""
    heard = node.policies.heard.heard.get(change_id)
    if heard is not None:
        change = heard.change
        return ChangeTexts(change.text, change.base, change.old_text, change.old_base, change.digest.hex())
    pending = node.policies.own.find(change_id)
    if pending is None:
        raise StateError(
            "no pending policy change has this id; `assent policy changes` lists them", code="unknown-id"
        )
    record = node.policies.profiles.in_force(pending.terms.wallet_id)
    old = ("", "") if record is None else (record.text, record.base)
    return ChangeTexts(pending.texts.text, pending.texts.base, *old, pending.terms.digest.hex())


def own_change(node: Node, pending: Pending, now_ms: int) -> ChangeShown:
    """Summarize one of this node's pending policy changes, with the consents and waiting time that it still needs."""
    terms, handler = pending.terms, node.policies.own
    standing = handler.standing(pending, now_ms)
    suspended = node.judge.suspensions.keys
    missing = [*standing.missing]
    if standing.wait_ms:
        cooldown_ms = standing.rule.cooldown_ms
        missing.append(
            f"{remaining_of(standing.wait_ms, cooldown_ms)} of the cooldown of {duration(cooldown_ms)}"
        )
    elif not standing.may_ripen and not missing:
        missing.append(CATCHING_UP)
    is_asked = handler.asks_again and standing.ripe
    if is_asked:
        missing.append(f"your approval: the cooldown is over, according to {handler.age_source(pending)}")
    try:
        diff, destinations = handler.diff(pending), handler.destinations(pending)
    except ValueError:
        diff, destinations = None, None
    facts = change_facts(
        terms, diff, node.roster, wallet=_wallet(node, terms.wallet_id), state=ChangeState.PENDING
    )
    return replace(
        _with_destinations(facts, destinations),
        changes=_pending_differences(node, facts, terms.id),
        own=True,
        lines=handler.lines(pending),
        missing_consents=list(standing.missing),
        consents=sorted(node.roster.name_of(who) for who in pending.agreed if who not in suspended),
        suspended=sorted(
            node.roster.name_of(who) for who in suspended if may_send(standing.rule, node.roster, who, True)
        )
        or None,
        missing=missing,
        wait_ms=standing.wait_ms,
        earliest_ms=pending.at_ms + standing.rule.cooldown_ms if handler.is_offline else None,
        end=policy_end(node, pending, standing, node.wall_ms),
        can=["consent", "cancel"] if is_asked else ["cancel"],
        open_at=[node.roster.name_of(node.me)],
    )


def _pending_differences(node: Node, facts: ChangeShown, change_id: bytes) -> list[Difference] | None:
    if not facts.changes:
        return facts.changes
    texts = change_texts(node, change_id)
    return with_node_parts(
        node, facts.changes, Texts(texts.old_text, texts.old_base), Texts(texts.text, texts.base)
    )


def _heard_change(node: Node, heard: PeerChange) -> ChangeShown:
    terms, handler = heard.terms, node.policies.heard
    try:
        reading = handler.reading(heard)
    except ValueError:
        reading = None
    diff, destinations = (None, None) if reading is None else (reading.diff, reading.destinations)
    facts = change_facts(terms, diff, node.roster, wallet=_wallet(node, terms.wallet_id), state=heard.state)
    roster = node.roster
    is_open = not heard.over and roster.node(terms.node) is not None
    if reading is not None and is_open:
        # `since_ms` is on the policy clock, which stands still on an air-gapped signer and lags on a phone.
        since_ms = min(max(terms.since_ms, heard.change.counts_from_ms), heard.heard_at_ms)
        parties = (party.identity for party in (*roster.nodes, *roster.people))
        allowed = (key for key in parties if key == terms.node or may_send(reading.rule, roster, key, False))
        facts = replace(
            with_demands(facts, reading.rule, heard, since_ms),
            earliest_ms=since_ms + reading.rule.cooldown_ms,
            cooldown_ms=reading.rule.cooldown_ms,
            cancellers=list(map(roster.name_of, allowed)),
        )
    return replace(
        _with_destinations(facts, destinations),
        changes=_pending_differences(node, facts, terms.id),
        is_announced=is_open,
        lines=list(handler.lines(heard)),
        announced_until_ms=heard.waits_until_ms if is_open else None,
        heard=heard.is_confirmed if is_open and heard.answered else None,
        can=handler.rights(heard),
    )


def with_demands(change: ChangeShown, rule: ChangeRule, announced: Announced, seen_ms: int) -> ChangeShown:
    """Add what another node's change needs, and the replies. It was proposed by `seen_ms`, whatever its node claims."""
    terms, roster = announced.terms, announced.board.roster()
    agreed = {terms.node, *announced.said(rule, yes=True)}
    owners = [f"the owner of {role}" for role in rule.nodes if role not in roles_of(roster, terms.node)]
    people = [f"{count} of the approvers of role {role}" for role, count in rule.people.groups]
    return replace(
        change,
        needs=owners + people,
        earliest_ms=min(terms.since_ms, seen_ms) + rule.cooldown_ms,
        consents=sorted(map(roster.name_of, agreed)),
        missing_consents=list(missing_consents(rule, roster, agreed)),
        cancelled_by=sorted(map(roster.name_of, announced.said(rule, yes=False))) or None,
        open_at=[roster.name_of(terms.node)],
    )


def _with_destinations(change: ChangeShown, destinations: ChangedDestinations | None) -> ChangeShown:
    if destinations is None:
        return change
    listed = destinations.first(MAX_LISTED_CHARS)
    return replace(
        change,
        destinations=listed,
        more_destinations=len(destinations) - len(listed),
        payee_files_needed=destinations.files_needed or None,
    )


def change_facts(
    terms: Terms, diff: Diff | None, roster: Roster, *, wallet: str | None, state: str
) -> ChangeShown:
    """Summarize a policy change for display. Pass `diff=None` if the policy text could not be parsed."""
    direction, changes = ("unreadable", []) if diff is None else diff_facts(diff)
    return ChangeShown(
        id=terms.id.hex(),
        wallet=wallet,
        state=state,
        version=terms.version,
        digest=terms.digest.hex(),
        base_digest=terms.base_digest.hex(),
        node=roster.name_of(terms.node),
        own=False,
        direction=direction,
        changes=changes,
        lines=[],
    )


def _wallet(node: Node, wallet_id: bytes) -> str | None:
    """Return a wallet's display name: an id prefix if the wallet is unknown, or None for `NO_WALLET`."""
    if wallet_id == NO_WALLET:
        return None
    wallet = node.keygen.wallets.get(wallet_id)
    return wallet.charter.name if wallet is not None else wallet_id.hex()[:16]
