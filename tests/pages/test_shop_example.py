# tier: quick
"""The example policy for the signers of a shop whose till holds a share passes its own cases."""

from pathlib import Path

from cluster.io.settings.files import profile_of_text
from policy.trying.golden import run_cases

EXAMPLE = Path(__file__).parents[2] / "examples" / "shop-signer.yaml"


def test_the_signers_policy_passes_its_cases() -> None:
    results = run_cases(profile_of_text(EXAMPLE.read_text(), EXAMPLE.name))
    assert results
    assert [result.case.name for result in results if not result.passes] == []
