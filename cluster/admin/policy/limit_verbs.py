"""The read-only requests behind the limits form and `assent policy amounts`. A node imports them only when asked."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Annotated

from msgspec import Struct
from msgspec.structs import replace

from cluster.admin.control.limit_replies import (
    AmountsShown,
    EditedPolicy,
    FieldFault,
    LimitChange,
    LimitShown,
    LimitsShown,
    PolicyReview,
)
from cluster.admin.control.pending import Difference
from cluster.admin.control.request_fields import Json, OptionalHex, OptionalIndex, Text
from cluster.admin.control.requests import Request, by_verb
from cluster.admin.facts import called, no_policy
from cluster.admin.policy.endings import ended_by_amounts, ended_by_policy
from cluster.admin.policy.limit_views import Counting, limit_shown, limits_shown, names_with_roles
from cluster.admin.policy.policies import change_texts, wallet_named, weighed, with_wallet_ids
from cluster.errors import StateError, UsageError
from cluster.io.settings.amount_edits import parts_between
from cluster.io.settings.limit_fields import Limit, limits_of, with_limits
from cluster.io.settings.named_amounts import named_amounts, typed_parts
from cluster.io.settings.policy_parts import changed_parts
from cluster.protocol.inputs.forms import amount_error, form_sats
from cluster.protocol.machine.step import Now
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.amount_changes import (
    WalletShape,
    amount_changes,
    amount_warnings,
    check_parts,
)
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.protocol.requests.changes.policy_changes import MAX_LISTED_CHARS, destinations_between, rule_of
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.policy_judge import PolicyJudge
from cluster.signer.judge.profiles import Texts, texts_of
from cluster.signer.node.node import Node
from policy.comparing.diff import compare
from policy.judging.facts import WalletFacts
from policy.judging.velocity import evil_nodes, fewest_signers, node_part
from policy.profile.profile import Profile
from taproot.spend import MAX_MONEY_SATS

__all__ = ["EditLimits", "GetAmounts", "GetLimits", "ReviewPolicy", "answer_request"]


def _texts_by_name(request: Json, key: str) -> dict[str, str]:
    value = request.get(key, {})
    if not isinstance(value, dict) or not all(isinstance(text, str) for text in value.values()):
        raise UsageError(f"{key} must map the names of fields to strings", code="invalid-field")
    return value


class GetLimits(Request[LimitsShown], frozen=True, tag="limits"):
    """Get a wallet's limits at this node, by tier."""

    wallet: Text


class EditLimits(Request[EditedPolicy], frozen=True, tag="edit-limits"):
    """Get the text of the active policy, which must have `digest`, with the typed `amounts` in these fields.

    The amount of a limit over time is this node's part, as *Limits* shows it.
    """

    wallet: Text
    digest: Text
    unit: Text
    amounts: Annotated[dict[str, str], _texts_by_name]


class GetAmounts(Request[AmountsShown], frozen=True, tag="amounts"):
    """Get the amounts of a wallet's policy by name, and what a proposal of the typed `amounts` would change."""

    wallet: Text
    amounts: Annotated[dict[str, str], _texts_by_name]


class ReviewPolicy(Request[PolicyReview], frozen=True, tag="review-policy"):
    """Review the pending change `id` of any node, or else the policy `text` against the active one."""

    text: Text
    base: Text
    wallet: Text
    id: OptionalHex = None
    skip: OptionalIndex = None


_VERBS = by_verb(GetAmounts, GetLimits, EditLimits, ReviewPolicy)


def answer_request(node: Node, judge: Judge, json: Json, now: Now) -> Struct:
    """Parse and answer one of the requests above. Raise StateError if the node has no policy for it."""
    if not isinstance(judge, PolicyJudge):
        raise no_policy()
    request = _VERBS[str(json["do"])].from_json(json)
    if isinstance(request, ReviewPolicy):
        return (
            _review_draft(node, judge, request)
            if request.id is None
            else _review_change(node, judge, request.id, request.skip or 0)
        )
    assert isinstance(request, GetAmounts | GetLimits | EditLimits)
    wallet = called(request.wallet, node.keygen.wallets.values())
    profile = judge.profiles.profile_for(wallet.wallet_id)
    if profile is None:
        raise no_policy()
    if isinstance(request, EditLimits):
        return _edited(node, judge, wallet, profile, request)
    if isinstance(request, GetAmounts):
        return _amounts(node, judge, wallet, request.amounts)
    book = judge.book_of(wallet.wallet_id)
    return limits_shown(profile, Counting(node.roster, judge.wallet_facts(wallet), judge.reading(now), book))


# Editing.


def _amounts(node: Node, judge: PolicyJudge, wallet: Wallet, typed: Mapping[str, str]) -> AmountsShown:
    record = judge.profiles.in_force(wallet.wallet_id)
    assert record is not None  # the caller has its profile
    shape = WalletShape(wallet.charter.t, wallet.charter.n)
    amounts = tuple(named_amounts(record.text, record.base, shape))
    if not typed:
        return AmountsShown(amounts)
    parts = typed_parts(record.text, record.base, typed, shape)
    warnings = list(amount_warnings(parts, shape))
    wallets = node.keygen.wallets.values()
    separate = sorted(it.charter.name for it in wallets if it.wallet_id in judge.profiles.kept)
    if separate and wallet.wallet_id not in judge.profiles.kept:
        warnings.append(f"this does not change the wallets with a separate policy: {', '.join(separate)}")
    ends = ended_by_amounts(node, parts, judge.profiles.place(wallet.wallet_id) or NO_WALLET)
    return AmountsShown(amounts, parts, tuple(amount_changes(parts, shape)), tuple(warnings), ends)


def _edited(
    node: Node, judge: PolicyJudge, wallet: Wallet, profile: Profile, request: EditLimits
) -> EditedPolicy:
    if request.digest != profile.digest.hex():
        raise StateError("the policy has changed meanwhile; open its limits again", code="stale-policy")
    limits = {limit.path: limit for limit in limits_of(profile) if limit.is_editable}
    if not request.amounts.keys() <= limits.keys():
        raise UsageError("amounts names a field that this policy does not have", code="invalid-field")
    changed, faults = dict[str, int | None](), list[FieldFault]()
    for path, typed in request.amounts.items():
        try:
            amount = _amount(typed, request.unit, limits[path])
            if limits[path].rule is not None:
                amount = _whole(amount, limits[path].sats, profile, judge.wallet_facts(wallet))
            if amount != limits[path].sats:
                changed[path] = amount
        except UsageError as error:
            faults.append(FieldFault(path, str(error), error.code, str(error.facts.get("problem", ""))))
    if faults:
        return EditedPolicy("", "", "", tuple(faults))
    place = judge.profiles.place(wallet.wallet_id) or NO_WALLET
    record, name = judge.profiles.kept[place], "" if place == NO_WALLET else wallet.charter.name
    edited = EditedPolicy(with_limits(record.text, changed), record.base, name)
    try:
        parts = parts_between(record.text, record.base, edited.text, edited.base)
        check_parts(parts)
    except ValueError:  # nothing differs, or more than a proposal can hold
        return edited
    shape = WalletShape(wallet.charter.t, wallet.charter.n)
    changes, warnings = amount_changes(parts, shape), amount_warnings(parts, shape)
    ends = ended_by_amounts(node, parts, place)
    return replace(edited, parts=parts, changes=tuple(changes), warnings=tuple(warnings), ends=ends)


def _amount(typed: str, unit: str, limit: Limit) -> int | None:
    amount = form_sats(f"{typed} {unit}")
    if amount is None and not limit.may_be_unlimited:
        raise amount_error("empty")
    return amount


def _whole(part: int | None, present: int | None, profile: Profile, wallet: WalletFacts) -> int | None:
    """Return the wallet's limit of which this node signs `part`. That is `present`, if it gives the same part."""
    if part is None or (present is not None and node_part(present, profile, wallet) == part):
        return present
    evil = evil_nodes(profile, wallet)
    whole = -(-part * (wallet.n - evil) // (fewest_signers(profile, wallet) - evil))
    return min(whole, MAX_MONEY_SATS)


# Reviewing.


def _review_draft(node: Node, judge: PolicyJudge, request: ReviewPolicy) -> PolicyReview:
    from policy.linting.profile import pitfalls  # imported late: only a review needs the linter

    new = with_wallet_ids(node.judge.profiles, Texts(request.text, request.base))
    place = wallet_named(node, request.wallet)
    weighing = weighed(node, new, place)  # raises if this node cannot use it
    record = judge.profiles.in_force(place)
    warnings = tuple(pitfalls(judge.profiles.read(new), has_backend=not node.policies.own.is_phone))
    if record is None:
        return PolicyReview("first", warnings=warnings)
    old = texts_of(record)
    before, after = judge.profiles.read(old), judge.profiles.read(new)
    texts = f"{old.text}\n{old.base}", f"{new.text}\n{new.base}"
    destinations = destinations_between(before, after, *texts, judge.profiles.wallets.name_of)
    review = _listing(_review(node, judge, old, new, node.me, place), destinations, request.skip or 0)
    if place == NO_WALLET and before.rescue_scripts != after.rescue_scripts:
        warnings += tuple(_other_rescues(node, judge, after))
    own, ends = node.policies.own, ended_by_policy(node, new, place)
    replaces = place in own.pending if weighing.loosens else any(own.find(bytes.fromhex(key)) for key in ends)
    return replace(review, replaces=replaces, ends=ends, warnings=warnings + review.warnings)


def _other_rescues(node: Node, judge: PolicyJudge, new: Profile) -> Iterator[str]:
    """Yield a warning for each wallet that a change of the node's rescue address does not reach."""
    for wallet_id, wallet in node.keygen.wallets.items():
        if is_channel_wallet(wallet.charter):  # the dashboard proposes the change for it too
            continue
        own = judge.profiles.profile_for(wallet_id) if wallet_id in judge.profiles.kept else None
        if own is not None and own.rescue_scripts != new.rescue_scripts:
            yield f"wallet {wallet.charter.name} has a policy of its own, so change the rescue address there too"


def _review_change(node: Node, judge: PolicyJudge, change_id: bytes, skip: int) -> PolicyReview:
    texts, own = change_texts(node, change_id), node.policies.own
    old, new = Texts(texts.old_text, texts.old_base), Texts(texts.text, texts.base)
    pending = own.find(change_id)
    try:
        if pending is None:
            heard = node.policies.heard.heard[change_id]
            review = _review(node, judge, old, new, heard.terms.node, None)
            return _listing(review, node.policies.heard.reading(heard).destinations, skip)
        review = _review(node, judge, old, pending.texts, node.me, pending.terms.wallet_id)
        review = _listing(review, own.destinations(pending), skip)
    except ValueError as error:
        raise StateError(str(error), code="invalid-policy") from None
    witnesses = own.ages[change_id].witnesses if change_id in own.ages else ()
    return replace(review, timed_by=tuple(sorted(map(node.roster.name_of, witnesses))))


def _listing(review: PolicyReview, destinations: ChangedDestinations, skip: int) -> PolicyReview:
    """Add the destinations after the first `skip`, as many as fit in a reply, and at least one."""
    listed, room = [], MAX_LISTED_CHARS
    for destination in islice(destinations, skip, None):
        listed.append(destination)
        if (room := room - len(repr(destination))) < 0:
            break
    more = max(0, len(destinations) - skip - len(listed))
    return replace(review, destinations=tuple(listed), more_destinations=more)


def _review(
    node: Node, judge: PolicyJudge, old: Texts, new: Texts, proposer: bytes, place: bytes | None
) -> PolicyReview:
    """Compare two policies. `place` is where this node would store the new one, or None if it is a peer's."""
    before, after = judge.profiles.read(old), judge.profiles.read(new)
    pairs = list(_changed_limits(before, after))
    diff = rest = compare(before, after)
    if pairs:  # what is left once the old policy has the new limits
        text = with_limits(old.text, {was.path: now.sats for was, now in pairs})
        rest = compare(judge.profiles.read(Texts(text, old.base, old.payees)), after)
    wallets = [
        wallet
        for wallet_id, wallet in node.keygen.wallets.items()
        if place is not None and place in {wallet_id, judge.profiles.place(wallet_id)}
    ]

    # A peer's change is for some wallet of this node, so its parts are known if they are the same in all.
    counted = [judge.wallet_facts(wallet) for wallet in wallets or node.keygen.wallets.values()]
    shapes = {WalletShape(wallet.t, wallet.n) for wallet in counted}
    parts = changed_parts(old.text, old.base, new.text, new.base)

    def shown(limit: Limit, profile: Profile) -> LimitShown:
        if limit.rule is None or limit.sats is None:
            return limit_shown(limit)
        sats = {node_part(limit.sats, profile, wallet) for wallet in counted}
        return replace(limit_shown(limit), part=sats.pop() if len(sats) == 1 else None)

    rule, own_roles = (
        rule_of(before),
        {entry.role for entry in node.roster.nodes if entry.identity == proposer},
    )
    return PolicyReview(
        diff.direction.value,
        tuple(LimitChange(was.tier, shown(was, before), shown(now, after)) for was, now in pairs),
        tuple(Difference.all_of(rest)),
        rule.cooldown_ms,
        names_with_roles(node.roster, [role for role in rule.nodes if role not in own_roles]),
        dict(rule.people.groups),
        asks_again=place is not None and node.policies.own.asks_again,
        wallets=tuple(wallet.charter.name for wallet in wallets),
        warnings=tuple(amount_warnings(parts, shapes.pop() if len(shapes) == 1 else None)),
    )


def _changed_limits(before: Profile, after: Profile) -> Iterator[tuple[Limit, Limit]]:
    old, new = _by_identity(before), _by_identity(after)
    return ((was, new[key]) for key, was in old.items() if key in new and new[key].sats != was.sats)


def _by_identity(profile: Profile) -> Mapping[tuple[object, ...], Limit]:
    return {limit.identity: limit for limit in limits_of(profile) if limit.is_editable}
