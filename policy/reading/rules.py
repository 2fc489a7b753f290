"""Parsers for `deny` and `tiers`, with their conditions, actions and quorum requirements."""

from __future__ import annotations

import re

from policy.judging.when.condition import LIMITS, WHEN
from policy.judging.when.conditions import CONDITIONS
from policy.profile.actions import Action, Ask, Wait
from policy.profile.profile import Clause, Deny, Tier
from policy.profile.read_values import (
    WHO,
    Context,
    one_or_more,
    read_name,
    read_people,
    read_who,
    read_whos,
)
from policy.profile.tree import (
    Fields,
    Mapping,
    Node,
    ProfileError,
    Scalar,
    Sequence,
    kind_of,
    need_flag,
    need_items,
    need_text,
)
from policy.profile.units import COUNT, DURATION, NODES
from policy.profile.values import NOBODY
from policy.profile.windows import read_velocity
from policy.profile.wording import shown
from policy.quorum import MAX_DIGESTS, MAX_ROLES, MAX_SETS, NO_DEMANDS, Conditions

MAX_RULES = 500
_DIGEST = re.compile(r"[0-9a-f]{64}")
_VERBS = ("approve", "grant", "ask", "wait", "refuse", "freeze")


def read_denies(node: Node | None, context: Context) -> tuple[Deny, ...]:
    """Parse the rules under `deny`."""
    rules: list[Deny] = []
    seen: set[str] = set()
    for item in rules_of(node, "deny rules"):
        fields = Fields(item, ("name", "when", "unless", "then", "notify"))
        name = _unique_name(read_name(fields.need("name", "name the rule")), item, seen)
        when = fields.need("when", "write the conditions under which to refuse")
        rules.append(
            Deny(
                name,
                _clauses(when, WHEN, context),
                item.line,
                _unless(fields, context),
                _freezes(fields.get("then")),
                _flag(fields, "notify"),
            )
        )
    return tuple(rules)


def read_tiers(node: Node | None, context: Context) -> tuple[Tier, ...]:
    """Parse the rules under `tiers`, keeping their order."""
    tiers: list[Tier] = []
    seen: set[str] = set()
    for item in rules_of(node, "tiers"):
        fields = Fields(item, ("name", "when", "unless", "limits", "then", "quorum", "notify", "unlocked"))
        name = _unique_name(read_name(fields.need("name", "name the tier")), item, seen)
        when = fields.need("when", "write its conditions; to match all spends, `when: {pays_only: anyone}`")
        limits, quorum = fields.get("limits"), fields.get("quorum")
        action = read_action(fields.need("then", f"write one of {', '.join(_VERBS)}"))
        tiers.append(
            Tier(
                name,
                _clauses(when, WHEN, context, selects_tier=True),
                () if limits is None else _clauses(limits, LIMITS, context),
                action,
                item.line,
                _unless(fields, context),
                None if quorum is None else _quorum(quorum),
                _flag(fields, "notify"),
                _unlocked(fields, action),
                None if quorum is None else _or_after(quorum),
            )
        )
    return tuple(tiers)


def rules_of(node: Node | None, what: str) -> tuple[Node, ...]:
    """Return the items of a rule list, or () if `node` is None. Raise ProfileError if there are too many."""
    if node is None:
        return ()
    items = need_items(node, f"write {what} as a list, or leave the key out")
    if len(items) > MAX_RULES:
        raise ProfileError(node.line, node.path, f"{len(items)} rules; the maximum is {MAX_RULES}")
    return items


def _unique_name(name: str, node: Node, seen: set[str]) -> str:
    if name in seen:
        raise ProfileError(node.line, node.path, f"duplicate rule name `{name}`; give each rule its own")
    seen.add(name)
    return name


def _flag(fields: Fields, key: str) -> bool:
    node = fields.get(key)
    return node is not None and need_flag(node)


def _unlocked(fields: Fields, action: Action) -> bool:
    node = fields.get("unlocked")
    if node is None or not need_flag(node):
        return False
    if action.ask is None or not action.ask.owner:
        raise ProfileError(
            node.line, node.path, "applies only to the owner's approval; write `then: ask`, or remove it"
        )
    return True


# Conditions.


def _unless(fields: Fields, context: Context) -> tuple[Clause, ...]:
    node = fields.get("unless")
    return () if node is None else _clauses(node, WHEN, context)


_KNOWN = {
    place: tuple(key for key, condition in CONDITIONS.items() if place in condition.places)
    for place in (WHEN, LIMITS)
}


def _clauses(node: Node, section: str, context: Context, *, selects_tier: bool = False) -> tuple[Clause, ...]:
    known = _KNOWN[section]
    fields = Fields(node, known)
    assert isinstance(node, Mapping)  # checked by Fields
    if not node.entries:
        raise ProfileError(node.line, node.path, f"is empty; write at least one of {', '.join(known)}")
    if not selects_tier and (window := fields.get("velocity")) is not None:
        read_velocity(window, context.readers.zone, context.zone)  # refuses `counts`
    return tuple(
        Clause(entry.key, CONDITIONS[entry.key].read(entry.node, context), entry.line)
        for entry in fields.node.entries
    )


# Actions.


def _freezes(node: Node | None) -> bool:
    if node is None:
        return False
    word = need_text(node, "write refuse or freeze")
    if word not in {"refuse", "freeze"}:
        raise ProfileError(
            node.line, node.path, f"`{shown(word, 40)}`: a deny rule can only refuse or freeze"
        )
    return word == "freeze"


def read_action(node: Node) -> Action:
    """Parse a `then`: a keyword such as `approve`, or a mapping such as `{ask: {...}, wait: {...}}`."""
    hint = f"write one of {', '.join(_VERBS)}, or a mapping such as {{ask: {{match: true}}}}"
    if isinstance(node, Mapping):
        return _detailed(node, hint)
    word = need_text(node, hint)
    if word not in _VERBS:
        raise ProfileError(node.line, node.path, f"`{shown(word, 40)}` is not an action; {hint}")
    if word == "wait":
        raise ProfileError(node.line, node.path, "needs a delay; write `{wait: {delay: 24h}}`")
    return Action(
        refuse=word == "refuse",
        freeze=word == "freeze",
        grant=word == "grant",
        ask=Ask() if word == "ask" else None,
    )


def _detailed(node: Mapping, hint: str) -> Action:
    fields = Fields(node, ("grant", "ask", "wait"))
    grant, ask, wait = fields.get("grant"), fields.get("ask"), fields.get("wait")
    if not node.entries:
        raise ProfileError(node.line, node.path, f"is empty; {hint}")
    if grant is not None and not need_flag(grant):
        raise ProfileError(grant.line, grant.path, "can only be true; leave it out otherwise")
    return Action(
        grant=grant is not None,
        ask=None if ask is None else read_ask(ask),
        wait=None if wait is None else _wait(wait),
    )


def read_ask(node: Node) -> Ask:
    """Parse whom a rule asks, which is never nobody."""
    if isinstance(node, Scalar) and node.value == "owner":
        return Ask()
    fields = Fields(node, ("owner", "people", "distinct", "within", "match"))
    if not fields.node.entries:
        raise ProfileError(node.line, node.path, "is empty; write `ask: owner`, or who must approve")
    owner, people, distinct = fields.get("owner"), fields.get("people"), fields.get("distinct")
    within = fields.get("within")
    asked = Ask(
        owner=need_flag(owner) if owner is not None else people is None and distinct is None,
        people=NOBODY if people is None else read_people(people),
        distinct=0 if distinct is None else COUNT.read(distinct),
        within_ms=None if within is None else DURATION.read(within),
        match=_flag(fields, "match"),
    )
    if not asked.owner and not asked.people.groups and not asked.distinct:
        raise ProfileError(node.line, node.path, "asks nobody; write `owner: true`, `people:` or `distinct:`")
    if asked.match and not asked.owner:
        raise ProfileError(
            node.line, node.path, "`match` applies only to the owner's approval; add `owner: true`"
        )
    return asked


def _wait(node: Node) -> Wait:
    fields = Fields(node, ("delay", "expires", "cancel"))
    delay = DURATION.read(fields.need("delay", "write how long to wait, such as `delay: 24h`"))
    expires, cancel = fields.get("expires"), fields.get("cancel")
    expires_ms = None if expires is None else DURATION.read(expires)
    if expires is not None and expires_ms is not None and expires_ms <= delay:
        raise ProfileError(
            expires.line,
            expires.path,
            "is not longer than `delay`, so the spend could never be signed; make it longer",
        )
    roles = () if cancel is None else tuple(sorted(read_whos(cancel).words))
    return Wait(delay, expires_ms, roles)


# The quorum.


_QUORUM_KEYS = ("nodes", "roles", "never_only", "policies", "or_after")


def _quorum(node: Node) -> Conditions:
    fields = Fields(node, _QUORUM_KEYS)
    nodes, roles = fields.get("nodes"), fields.get("roles")
    never, policies = fields.get("never_only"), fields.get("policies")
    if isinstance(nodes, Scalar) and nodes.value == 0 and not isinstance(nodes.value, bool):
        raise ProfileError(nodes.line, nodes.path, "is zero; write how many nodes must sign, or remove it")
    conditions = Conditions(
        0 if nodes is None else NODES.read(nodes),
        () if roles is None else tuple(sorted(read_whos(roles).words)),
        () if never is None else _never_only(never),
        () if policies is None else _policies(policies),
    )
    sets = (*conditions.never_only, conditions.roles)
    if (
        len(conditions.never_only) > MAX_SETS
        or len(conditions.policies) > MAX_SETS
        or any(len(s) > MAX_ROLES for s in sets)
    ):
        raise ProfileError(
            node.line,
            node.path,
            f"is too long; the maximum is {MAX_SETS} `never_only` sets, {MAX_SETS} roles under `policies` "
            f"and {MAX_ROLES} roles per list",
        )
    if conditions == NO_DEMANDS:
        raise ProfileError(node.line, node.path, "is empty; write nodes, roles, never_only or policies")
    return conditions


def _or_after(quorum: Node) -> int | None:
    fields = Fields(quorum, _QUORUM_KEYS)
    node = fields.get("or_after")
    if node is None:
        return None
    fields.need("roles", "`or_after` ends the wait for these roles; write them, or remove `or_after`")
    return DURATION.read(node)


def _never_only(node: Node) -> tuple[frozenset[str], ...]:
    """Parse `never_only`: one set of roles, or a list of such sets."""
    items = need_items(node, "write roles that must not form a quorum alone, such as [phone, offline]")
    if all(isinstance(item, Sequence) for item in items):
        return tuple(read_whos(item).words for item in items)
    return (frozenset(read_who(item) for item in items),)


def _policies(node: Node) -> tuple[tuple[str, frozenset[bytes]], ...]:
    hint = "write roles with policy digests, such as `{home: DIGEST}`; `assent policy show` prints a digest"
    if not isinstance(node, Mapping) or not node.entries:
        raise ProfileError(node.line, node.path, f"is {kind_of(node)}; {hint}")
    policies = []
    for entry in node.entries:
        if not WHO.fullmatch(entry.key):
            raise ProfileError(
                entry.line, f"{node.path}.{shown(entry.key, 40)}", "is not a valid role name; " + hint
            )
        digests = set()
        for item in one_or_more(entry.node, hint):
            text = need_text(item, hint)
            if not _DIGEST.fullmatch(text):
                raise ProfileError(item.line, item.path, f"is not 64 hex digits; {hint}")
            digests.add(bytes.fromhex(text))
        if len(digests) > MAX_DIGESTS:
            raise ProfileError(
                entry.line,
                entry.node.path,
                f"{len(digests)} policies for one role; the maximum is {MAX_DIGESTS}",
            )
        policies.append((entry.key, frozenset(digests)))
    return tuple(sorted(policies))
