"""Judges a request to sign a text (BIP 322). Only people approve one, since a text can be a login or a contract.

Its spend is empty and would pass every limit, so no tier, deny rule, grant, intent or budget reads it.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator

from msgspec.structs import replace

from policy.judging import rules, tags
from policy.judging.deciding import Decided, decide_allowed
from policy.judging.facts import Facts
from policy.judging.granting import Covered
from policy.judging.layer import Layer, error_reason, findings_of
from policy.judging.role_waits import with_role_wait
from policy.profile.actions import Action, Ask
from policy.profile.profile import Profile
from policy.profile.proof_rule import PROOFS, proof_rule
from policy.quorum import NO_DEMANDS
from policy.verdict import Outcome, Reason
from taproot.spend import spend_of_claim


def _is_empty(_profile: Profile, facts: Facts) -> rules.Findings:
    spend = facts.spend
    if spend.proof is None or spend != spend_of_claim(spend.proof, spend.network):
        yield rules.Finding(0, "a proof must have no coin, output or fee")


_CHECKS = (
    ("policy-wallet-known", rules.wallet_known),
    ("policy-network", rules.network),
    ("policy-sums", _is_empty),
    ("policy-frozen", rules.frozen),
    ("policy-receive-only", rules.receive_only),
)


def judge_proof_layer(layer: Profile, facts: Facts) -> Layer:
    """Judge a proof under one file, without its base."""
    try:
        decided = tuple(map(_about_proof, _decided(layer, facts)))
    except Exception as error:
        decided = (Decided((error_reason(tags.ASK, error),)),)
    return Layer(tuple(findings_of(_CHECKS, layer, facts)), decided)


def _decided(layer: Profile, facts: Facts) -> Iterator[Decided]:
    rule = proof_rule(layer)
    tier, demands = rule.tier, rule.tier.quorum or NO_DEMANDS
    if tier.then.refuse:
        text = "the profile approves no ordinary payment, so it signs no proof"
        yield Decided((Reason(tags.NO_TIER, layer.tiers_line, text, Outcome.REFUSE),))
        return
    if facts.has_owner_refused_text:
        ask = dataclasses.replace(tier.then.ask or Ask(), owner=True)
        tier = dataclasses.replace(tier, then=Action(ask=ask))
    yield Decided((), demands) if tier.then.ask is None else decide_allowed(tier, facts, demands, Covered())
    yield from (with_role_wait(Decided(()), wait, facts) for wait in rule.waits)


def _about_proof(decided: Decided) -> Decided:
    reasons = tuple(replace(reason, text=_reworded(reason.text)) for reason in decided.reasons)
    return replace(decided, reasons=reasons, asks_people=tuple(map(_reworded, decided.asks_people)))


def _reworded(text: str) -> str:
    return text.replace(f"tier `{PROOFS}`", "the rule for proofs").replace("this spend", "this proof")
