"""An output is named only if no amount, and no other payment, could get its payee paid."""

import pytest
from profiles.harness import facts

from cluster.io.settings.files import profile_of_text
from policy.judging.forbidden import forbidden_outputs

HEAD = "schema: 1\nname: p\nnetwork: regtest\nlimits: {amount: {sent: unlimited}, velocity: unlimited}\n"
IT = f'["script:{facts().spend.outputs_to_others[0].script_pubkey.hex()}"]'
ANY = "{name: any, when: {pays_only: anyone}, then: approve}"
OWN = "{name: own, when: {pays_only: own}, then: approve}"


@pytest.mark.parametrize(
    ("rules", "is_named"),
    [
        (f"tiers: [{ANY}]", False),
        (f"tiers: [{OWN}]", True),
        (f"tiers: [{OWN}, {{name: small, when: {{pays_only: anyone, sent_up_to: 1sat}}, then: ask}}]", False),
        (f"tiers: [{{name: stop, when: {{pays_any: {IT}}}, then: refuse}}, {ANY}]", True),
        (f"tiers: [{{name: stop, when: {{pays_any: {IT}, sent_above: 1sat}}, then: refuse}}, {ANY}]", False),
        (
            f"tiers: [{{name: all, when: {{pays_only: anyone}}, unless: {{pays_any: {IT}}}, then: approve}}]",
            True,
        ),
        (
            "tiers: [{name: all, when: {pays_only: anyone}, limits: {script_types: [p2pk]}, then: approve}]",
            True,
        ),
        (f"tiers: [{ANY}]\ndeny: [{{name: d, when: {{pays_any: {IT}}}}}]", True),
        (f"tiers: [{ANY}]\ndeny: [{{name: d, when: {{pays_any: {IT}, sent_above: 1sat}}}}]", False),
        (
            f"tiers: [{ANY}]\ndeny: [{{name: d, when: {{pays_any: {IT}}}, unless: {{sent_up_to: 1sat}}}}]",
            False,
        ),
    ],
)
def test_only_conditions_on_the_payee_name_it(rules, is_named):
    assert bool(list(forbidden_outputs(profile_of_text(HEAD + rules), facts()))) is is_named
