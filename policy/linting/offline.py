"""Lint checks for an air-gapped signer, which has no trusted clock and knows the chain only from oracles."""

from __future__ import annotations

from collections.abc import Iterator

from policy.judging.registry import RULES
from policy.judging.when.condition import CHAIN
from policy.judging.when.conditions import CONDITIONS
from policy.linting.remarks import Remark
from policy.profile.actions import Action
from policy.profile.profile import Clause, Profile
from policy.profile.setting import MIN_BLOCKS
from policy.profile.windows import Lifetime, Velocity

_BY_THE_CLOCK = frozenset({"days", "hours", "before", "since", "listed_for"})
_ELSEWHERE = "leave it to the nodes that are online"
_ORACLES = f"name oracles under `chain`, or {_ELSEWHERE}"
_LIFETIME = "write `window: lifetime`, or `pace: {min_blocks: 144}`"


def offline(profile: Profile) -> Iterator[Remark]:
    """Yield an error for each rule in the profile or its base that needs a clock, or a chain that it lacks."""
    has_chain = profile.oracles is not None
    if profile.chain is not None and profile.chain.by_filters:
        text = "an air-gapped signer cannot follow filters"
        yield Remark.error(profile.chain.line, "chain.use", text, "write `use: statements`")
    for rule in profile.velocity or ():
        if rule.window != Lifetime():
            yield _lacks("clock", rule.line, "limits.velocity", _LIFETIME)
    for setting in (setting for tag in RULES if tag.source == CHAIN for setting in tag.settings):
        if setting is not MIN_BLOCKS and profile.value(setting) is not None and not has_chain:
            yield _lacks("chain", profile.line(setting), setting.key, _ORACLES)
    for deny in profile.deny:
        yield from _clauses(f"deny.{deny.name}", *deny.clauses, *deny.unless, has_chain=has_chain)
    for tier in profile.tiers:
        yield from _clauses(
            f"tiers.{tier.name}", *tier.clauses, *tier.unless, *tier.limits, has_chain=has_chain
        )
        yield from _action(f"tiers.{tier.name}", tier.then, tier.line)
    if profile.rescue is not None:
        yield from _action("rescue", profile.rescue.then, profile.rescue.line)
    if profile.proofs.value is not None and profile.proofs.value.within_ms is not None:
        yield _lacks("clock", profile.proofs.line, "proofs.within")
    if profile.intents is not None:
        yield _lacks("clock", profile.intents.line, "intents")
    if profile.base is not None:
        yield from (
            Remark.error(0, f"base: {remark.path}", remark.text, remark.mend)
            for remark in offline(profile.base)
        )


def _clauses(path: str, *clauses: Clause, has_chain: bool) -> Iterator[Remark]:
    for clause in clauses:
        if isinstance(clause.value, Velocity) and clause.value.window != Lifetime():
            yield _lacks("clock", clause.line, f"{path}.{clause.key}", _LIFETIME)
        elif clause.key in _BY_THE_CLOCK or (has_chain and clause.key == "tip_within"):
            yield _lacks("clock", clause.line, f"{path}.{clause.key}")
        elif CONDITIONS[clause.key].source == CHAIN and not has_chain:
            mend = _ELSEWHERE if clause.key == "tip_within" else _ORACLES
            yield _lacks("chain", clause.line, f"{path}.{clause.key}", mend)


def _action(path: str, action: Action, line: int) -> Iterator[Remark]:
    timed = {
        "wait": action.wait is not None,
        "grant": action.grant,
        "ask.within": action.ask is not None and action.ask.within_ms is not None,
    }
    yield from (_lacks("clock", line, f"{path}.then.{word}") for word, is_there in timed.items() if is_there)


def _lacks(source: str, line: int, path: str, mend: str = _ELSEWHERE) -> Remark:
    return Remark.error(line, path, f"needs a trusted {source}, which an air-gapped signer lacks", mend)
