"""Judges a request to sign a text (BIP 322). Only people approve one, since a text can be a login or a contract.

Its spend is empty and would pass every limit, so no tier, deny rule, grant, intent or budget reads it.
"""

from __future__ import annotations

from msgspec.structs import replace

from policy.judging import rules, tags
from policy.judging.deciding import Decided, decide_allowed
from policy.judging.facts import Facts
from policy.judging.granting import Covered
from policy.judging.layer import Layer, error_reason, findings_of
from policy.profile.profile import Profile
from policy.profile.proof_rule import PROOFS, proof_tier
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
    return Layer(tuple(findings_of(_CHECKS, layer, facts)), (_decided(layer, facts),))


def _decided(layer: Profile, facts: Facts) -> Decided:
    try:
        tier = proof_tier(layer)
        if tier.then.refuse:
            text = "the profile approves no payment and has no `proofs`, so it signs no proof"
            return Decided((Reason(tags.NO_TIER, layer.tiers_line, text, Outcome.REFUSE),))
        if tier.then.ask is None:
            return Decided((), tier.quorum or NO_DEMANDS)
        decided = decide_allowed(tier, facts, tier.quorum or NO_DEMANDS, Covered())
    except Exception as error:
        return Decided((error_reason(tags.ASK, error),))
    reasons = tuple(replace(reason, text=_reworded(reason.text)) for reason in decided.reasons)
    return replace(decided, reasons=reasons, asks_people=tuple(map(_reworded, decided.asks_people)))


def _reworded(text: str) -> str:
    return text.replace(f"tier `{PROOFS}`", "the rule for proofs").replace("this spend", "this proof")
