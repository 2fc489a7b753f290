"""The linter for one valid profile. It finds unreachable rules, conflicting limits and facts without a source.

Each remark has a location, a problem and a fix. An error cannot be intended (such as a rule that never
applies), a warning is probably a mistake, and a note is informational.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from policy.exposure.places import layers
from policy.judging.heights import CHECKPOINTS
from policy.judging.registry import RULES
from policy.judging.when.condition import CHAIN
from policy.judging.when.when_people import heeds
from policy.linting.budgets import budgets
from policy.linting.bypasses import bypasses
from policy.linting.channels import channels
from policy.linting.names import names
from policy.linting.offline import offline
from policy.linting.remarks import NOTHING_KNOWN, Known, Remark, Severity
from policy.linting.routing import without_witnesses
from policy.linting.rules import GET_THE_CHAIN, no_source, rules, rules_in
from policy.linting.tiers import tiers
from policy.profile.actions import Action
from policy.profile.profile import Profile
from policy.profile.proof_rule import proof_tiers
from policy.profile.swap_limits import BLOCK_MS
from policy.profile.values import Destinations, is_lightning
from policy.profile.wording import duration
from taproot.spend import Network, node_of, offer_of

__all__ = ["Known", "Remark", "Severity", "lint", "pitfalls"]

_SHORT_COOLDOWN_MS = 3_600_000

_USUAL_BLOCKS = 1_008


def lint(profile: Profile, known: Known = NOTHING_KNOWN) -> tuple[Remark, ...]:
    """Check a policy file for likely mistakes and return them in line order. Its parent profile is not checked."""
    checks: tuple[Callable[[Profile, Known], Iterator[Remark]], ...] = (
        _whole, rules, tiers, bypasses, budgets, names, swaps, channels, _change, _proofs,
    )  # fmt: skip
    remarks = dict.fromkeys(remark for check in checks for remark in check(profile, known))
    remarks |= dict.fromkeys(offline(profile) if known.is_offline else ())
    return tuple(sorted(remarks, key=lambda remark: (remark.line, -remark.severity, remark.path)))


def pitfalls(profile: Profile, *, has_backend: bool, has_only_electrum: bool = False) -> list[str]:
    """Return the warnings about rules on the chain that an owner must see when setting a policy, one line each."""
    remarks = list(bypasses(profile, NOTHING_KNOWN))
    if has_only_electrum:
        remarks += without_witnesses(profile)
    if not has_backend and profile.oracles is None:
        remarks += _limits_without_source(profile)
        remarks += (remark for rule in rules_in(profile) for remark in no_source(rule))
    lines = [f"line {remark.line}, {remark.path}: {remark.text}; {remark.mend}" for remark in remarks]
    if (base := profile.base) is not None:
        lines += (f"{base.name}: {line}" for line in pitfalls(base, has_backend=has_backend))
    return lines


def _whole(profile: Profile, known: Known) -> Iterator[Remark]:
    if profile.receive_only.value:
        if profile.tiers:
            yield Remark.note(
                profile.tiers_line, "tiers", "have no effect while `receive_only` is true",
                "leave them out, or write `receive_only: false`",
            )  # fmt: skip
    elif not profile.tiers and profile.base is None:
        yield Remark.warning(
            profile.tiers_line, "tiers", "are missing, so everything is refused",
            "write a tier, or `receive_only: true` if that is intended",
        )  # fmt: skip
    if profile.oracles is not None:
        from policy.linting.oracles import oracles  # imported late: most profiles name no oracles

        yield from oracles(profile, profile.oracles)
    elif not known.is_offline:
        yield from _limits_without_source(profile)


def _limits_without_source(profile: Profile) -> Iterator[Remark]:
    for tag in RULES:
        for setting in tag.settings:
            if tag.source == CHAIN and setting.key in profile.written:
                yield Remark.warning(
                    profile.line(setting), setting.key,
                    "needs a chain backend; a node without one refuses every spend",
                    GET_THE_CHAIN,
                )  # fmt: skip


def _proofs(profile: Profile, _known: Known) -> Iterator[Remark]:
    actions = [tier.then for tier in proof_tiers(profile)]
    if profile.receive_only.value or any(action.refuse for action in actions):
        return
    asking = [tier for tier in profile.tiers if _asks_approvers(tier.then)]
    if asking and not any(_shares_approvers(action, tier.then) for action in actions for tier in asking):
        remark = Remark.warning if profile.proofs.value is None else Remark.note
        yield remark(
            profile.proofs.line or asking[0].line, "proofs",
            f"asks none of the approvers whom `{asking[0].name}` asks, so a text can be signed without them",
            "name them under `proofs`, as in that tier's `ask`",
        )  # fmt: skip


def _asks_approvers(action: Action) -> bool:
    return action.ask is not None and bool(action.ask.people.groups or action.ask.distinct)


def _shares_approvers(action: Action, other: Action) -> bool:
    roles = [] if other.ask is None else [role for role, _ in other.ask.people.groups]
    return heeds(action, roles) if roles else _asks_approvers(action)


def _change(profile: Profile, _known: Known) -> Iterator[Remark]:
    rule = profile.change
    if not rule.line and profile.base is None:
        yield Remark.note(
            0, "change",
            f"is not set: the owner alone can loosen the policy, after {duration(rule.cooldown_ms)}",
            "write `change: {cooldown: 48h, nodes: [ROLE]}` if others must agree",
        )  # fmt: skip
    elif rule.line and rule.cooldown_ms < _SHORT_COOLDOWN_MS:
        yield Remark.warning(
            rule.line, "change.cooldown", f"is only {duration(rule.cooldown_ms)}, too short to notice and cancel",
            "write hours or days, such as `cooldown: 24h`",
        )  # fmt: skip


# Lint checks for Lightning invoices: payees that cannot be paid, and node keys shared by several payees.


def swaps(profile: Profile, known: Known) -> Iterator[Remark]:
    """Yield remarks on the profile's Lightning payees and swap limits."""
    limits, root = profile.swaps, list(layers(profile))[-1]
    paid = [
        (clause.line, f"tiers[{number}].when.{clause.key}", clause.value.scripts)
        for number, tier in enumerate(profile.tiers)
        for clause in tier.clauses
        if isinstance(clause.value, Destinations) and not (tier.then.refuse or tier.then.freeze)
    ]
    for line, path, payees in paid:
        if not profile.channel_rules and any(map(offer_of, payees)):
            text = "names an offer, which only a wallet with channels can pay"
            yield Remark.warning(line, path, text, "name it in the channel wallet's policy")
        elif root.swaps is None and not profile.channel_rules and any(map(is_lightning, payees)):
            yield Remark.warning(
                line,
                path,
                "names invoices, but swaps are not enabled",
                f"write `limits.swaps` in `{root.name}`",
            )
        if any(map(node_of, payees)):
            text = "names a Lightning node: if it is a custodian's, any of its customers can be paid"
            yield Remark.warning(line, path, text, "list only nodes that their payees run themselves")
    if limits is None:
        return
    if root.swaps is None:
        yield Remark.warning(
            limits.line, "limits.swaps", f"allows nothing: `{root.name}` has none", "write it there"
        )
    if known.wallet is not None and 2 * known.wallet.t <= known.wallet.n:
        text = f"two quorums of a {known.wallet.t}-of-{known.wallet.n} can each pay the same invoice"
        yield Remark.warning(limits.line, "limits.swaps", text, "pay invoices only within a small budget")
    if limits.timeout_ms < _USUAL_BLOCKS * BLOCK_MS:
        text = f"is less than the {_USUAL_BLOCKS:_} blocks that providers usually require"
        yield Remark.note(limits.line, "limits.swaps.timeout", text, "write `14d`")
    if profile.network not in {Network.REGTEST, *CHECKPOINTS} and root.oracles is None:
        text = f"needs a chain backend on {profile.network.value}"
        yield Remark.note(limits.line, "limits.swaps", text, "configure one (`chain` in config.yaml)")
