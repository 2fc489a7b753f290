"""A passing and a waiting case for each tag of the view of the chain."""

from __future__ import annotations

from profiles.cases_base import Case, amount
from profiles.harness import facts
from profiles.oracles import SECTION, stated

from policy.judging.facts import ChainUnknown
from policy.judging.tags import CHAIN_TAGS
from policy.verdict import Outcome

CASES: dict[str, Case] = {
    tag: Case(
        facts(chain=stated()),
        facts(chain_unknown=ChainUnknown(tag, "the cause")),
        text=amount("{sent: unlimited, share: 10%}") + SECTION,
        outcome=Outcome.WAIT,
    )
    for tag in CHAIN_TAGS
}
