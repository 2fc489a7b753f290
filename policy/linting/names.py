"""Lint checks for names: unused lists and coins, unknown roles and clients, and impossible quorums."""

from __future__ import annotations

from collections.abc import Iterator

from policy.exposure.places import clauses_of
from policy.linting.remarks import Known, Names, Remark
from policy.linting.rules import rules_in
from policy.profile.actions import Ask
from policy.profile.change_rule import ANY_NODE
from policy.profile.profile import Profile
from policy.profile.values import CoinSet, Destinations, People, Words
from policy.profile.wording import counted


def names(profile: Profile, known: Known) -> Iterator[Remark]:
    """Yield remarks on the lists, coins, roles and clients that the profile names."""
    yield from _unused_lists(profile)
    yield from _unused_coins(profile)
    yield from _quorums(profile, known)
    if known.names is not None:
        yield from _clients(profile, known.names)
        yield from _people(profile, known.names)
        yield from _change(profile, known.names)


def vacancies(profile: Profile, roster: Names) -> Iterator[Remark]:
    """Yield a remark for each role or device that one policy file needs, and of which the roster has too few."""
    yield from (remark for remark in _clients(profile, roster) if not _only_restricts(remark.path))
    yield from (remark for remark in _people(profile, roster) if not _only_restricts(remark.path))
    yield from _change(profile, roster)
    for number, tier in enumerate(profile.tiers):
        roles = (
            () if tier.quorum is None else (*tier.quorum.roles, *(role for role, _ in tier.quorum.policies))
        )
        for role in sorted(set(roles) - roster.nodes):
            text = f"`{tier.name}` needs a node of role {role}, and there is none"
            yield Remark.error(tier.line, f"tiers[{number}].quorum", text, _choose(roster.nodes, "roles"))


def _only_restricts(path: str) -> bool:
    """Return True for the condition of a deny rule, or the exception of a tier. No payment needs those to hold."""
    return ".when." in path if path.startswith("deny") else ".unless." in path


def _unused_lists(profile: Profile) -> Iterator[Remark]:
    clauses = list(clauses_of(profile))
    if any(clause.key == "listed_for" for clause in clauses):
        return  # `listed_for` uses every list
    named = [clause.value for clause in clauses if isinstance(clause.value, Destinations)]
    named += [profile.rescue.to] if profile.rescue else []
    used = {word for destinations in named for word in destinations.words}
    used.add(profile.change.payees)  # its payees can be paid by name
    inside = frozenset[bytes]().union(*(destinations.scripts for destinations in named))
    for name, destinations in profile.lists.items():
        if name not in used and not (destinations.scripts and destinations.scripts <= inside):
            yield Remark.warning(0, f"lists.{name}", "is used by no rule", "name it in a rule, or remove it")


def _unused_coins(profile: Profile) -> Iterator[Remark]:
    named = [clause.value for clause in clauses_of(profile) if isinstance(clause.value, CoinSet)]
    used = {word for coins in named for word in coins.words}
    for name, coins in profile.coins.items():
        inside = any(coins.within(other) for other in (*named, profile.frozen_coins))
        if name != "frozen" and name not in used and not inside:
            yield Remark.warning(0, f"coins.{name}", "is used by no rule", "name it in a rule, or remove it")


def _quorums(profile: Profile, known: Known) -> Iterator[Remark]:
    roles = frozenset(known.wallet.roles) if known.wallet is not None else frozenset[str]()
    for number, tier in enumerate(profile.tiers):
        demands, path = tier.quorum, f"tiers[{number}].quorum"
        if demands is None:
            continue
        if known.wallet is not None and demands.need_nodes > known.wallet.n:
            yield Remark.error(
                tier.line, f"{path}.nodes",
                f"`{tier.name}` can never approve: it needs {demands.need_nodes} nodes of {known.wallet.n}",
                f"write {known.wallet.n} at most",
            )  # fmt: skip
        elif known.wallet is not None and 0 < demands.need_nodes <= known.wallet.t:
            yield Remark.note(
                tier.line, f"{path}.nodes", f"has no effect: {known.wallet.t} nodes sign in any case",
                f"write more than {known.wallet.t}, or leave it out",
            )  # fmt: skip
        unknown = sorted(set(demands.roles) - roles) if roles else []
        if unknown and tier.or_after_ms is not None:
            yield Remark.warning(
                tier.line, f"{path}.roles", f"`{tier.name}` always waits: no node has the role {unknown[0]}",
                f"write roles of this wallet: {', '.join(sorted(roles))}",
            )  # fmt: skip
        elif unknown:
            yield Remark.error(
                tier.line, f"{path}.roles", f"`{tier.name}` can never approve: no node has the role {unknown[0]}",
                f"write roles of this wallet: {', '.join(sorted(roles))}",
            )  # fmt: skip
        for never in demands.never_only:
            if roles and roles <= never:
                yield Remark.error(
                    tier.line, f"{path}.never_only", f"`{tier.name}` can never approve: this set contains every role",
                    "leave one out",
                )  # fmt: skip
            elif roles and not never & roles:
                yield Remark.warning(
                    tier.line, f"{path}.never_only", "has no effect: no node has any of these roles",
                    f"write roles of this wallet: {', '.join(sorted(roles))}",
                )  # fmt: skip


def _clients(profile: Profile, roster: Names) -> Iterator[Remark]:
    for rule in rules_in(profile):
        for path, clause in rule.places():
            known = {"asked_by": roster.clients, "asked_by_role": frozenset(roster.people)}.get(clause.key)
            if known is None or not isinstance(clause.value, Words):
                continue
            for name in sorted(clause.value.words - known):
                yield Remark.warning(
                    clause.line,
                    path,
                    f"`{name}` is not in the cluster",
                    _choose(known, "clients or roles"),
                )
    if (section := profile.channels) is not None:
        loops = "loop_out.started_by", section.loop_out.started_by if section.loop_out else None
        for key, listed in (("opened_by", section.opened_by), ("closed_by", section.closed_by), loops):
            for name in sorted((listed or frozenset()) - roster.clients):
                text = f"the cluster has no client `{name}`"
                yield Remark.warning(
                    section.line, f"channels.{key}", text, _choose(roster.clients, "clients")
                )
    if profile.intents is not None:
        for name in sorted(profile.intents.devices - roster.clients):
            yield Remark.warning(
                profile.intents.line, "intents.from", f"the cluster has no client `{name}`",
                f"add it with `assent member add {name} --as client`, or {_choose(roster.clients, 'clients')}",
            )  # fmt: skip


def _people(profile: Profile, roster: Names) -> Iterator[Remark]:
    actions = [(tier.then, tier.line, f"tiers[{number}].then") for number, tier in enumerate(profile.tiers)]
    actions += [] if profile.rescue is None else [(profile.rescue.then, profile.rescue.line, "rescue.then")]
    for action, line, path in actions:
        if action.ask is not None:
            yield from _approvers(action.ask, line, f"{path}.ask", roster)
        for role in () if action.wait is None else action.wait.cancel:
            if role not in roster.people:
                yield Remark.warning(
                    line, f"{path}.wait.cancel", f"nobody has the role {role}", _add(role, roster)
                )
    if profile.proofs.value is not None:
        yield from _approvers(profile.proofs.value, profile.proofs.line, "proofs", roster)
    for rule in rules_in(profile):
        for path, clause in rule.places():
            if isinstance(clause.value, People):
                yield from _enough(clause.value, clause.line, path, roster)


def _approvers(ask: Ask, line: int, path: str, roster: Names) -> Iterator[Remark]:
    yield from _enough(ask.people, line, f"{path}.people", roster)
    if roster.approvers is not None and roster.approvers < ask.distinct:
        text = (
            f"can never be met: {ask.distinct} approvers are needed, and the cluster has {roster.approvers}"
        )
        yield Remark.error(
            line, f"{path}.distinct", text, "add one with `assent member add NAME --as person`"
        )


def _enough(people: People, line: int, path: str, roster: Names) -> Iterator[Remark]:
    for role, count in people.groups:
        have = roster.people.get(role, 0)
        if have < count:
            yield Remark.error(
                line, path,
                f"can never be met: it needs {counted(count, 'person')} of role {role}, and the cluster has {have}",
                _add(role, roster),
            )  # fmt: skip


def _change(profile: Profile, roster: Names) -> Iterator[Remark]:
    rule = profile.change
    yield from _enough(rule.people, rule.line, "change.people", roster)
    for role in rule.nodes:
        if role not in roster.nodes:
            yield Remark.error(
                rule.line, "change.nodes", f"no node has the role {role}, so the policy can never be loosened",
                _choose(roster.nodes, "roles"),
            )  # fmt: skip
    for role in rule.cancel:
        if role not in {*roster.people, *roster.nodes, ANY_NODE}:
            yield Remark.warning(
                rule.line,
                "change.cancel",
                f"nobody has the role {role}",
                _add(role, roster),
            )


def _add(role: str, roster: Names) -> str:
    add = f"add such a person with `assent member add NAME --as person --role {role}`"
    others = frozenset(roster.people) - {role}
    return f"{add}, or {_choose(others, 'roles')}" if others else add


def _choose(known: frozenset[str], what: str) -> str:
    return (
        f"use {what} from the cluster: {', '.join(sorted(known))}"
        if known
        else f"the cluster has no {what} yet"
    )
