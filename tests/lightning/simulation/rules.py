"""The rules that can be taken from the members, to show that the runs would find a theft or a stall."""

from functools import lru_cache

import pytest
from worlds import once
from worlds.removed_rules import remove_rule

from chain.source import NotTaken
from curve import Point
from lightning.bolt3.tx import Tx
from lightning.claims import ClaimTag
from lightning.log.commitments import offered_commitment
from lightning.log.tags import Tag
from tests.lightning.simulation.forwards import rules as forward_rules
from tests.lightning.simulation.plan import plan_of
from tests.lightning.simulation.seeds import prepare, run_plan

_remembered = lru_cache(4_096)


def _replacing(target, weakened):
    return lambda patch: patch.setattr(target, weakened)


def _no_exchange(patch):
    for name in ("_take_log", "_take_entry"):
        patch.setattr(
            f"cluster.features.channels.signer.fellowship.exchange.Exchange.{name}", lambda *_: None
        )


def _refuse(*_):
    raise NotTaken("no packages")


RULES = {
    "w-vouches": _replacing("lightning.log.commitments.has_enough_vouches", lambda *_: True),
    "no-old-exit-lock": _replacing("lightning.log.promises.choose_lock", lambda choices: choices[0]),
    "listing-an-exit": _replacing("lightning.log.promises.has_opened", lambda *_: False),
    "listing-a-close": _replacing("lightning.log.promises.has_signed_close", lambda *_: False),
    "one-entry-a-height": _replacing("lightning.log.promises.check_height_is_free", lambda *_: None),
    "rule-5-waiting": _replacing(
        "cluster.features.channels.signer.storing.continuity.Continuity.fault", lambda _: None
    ),
    "rule-5-doubt": _replacing("lightning.log.returning.is_in_doubt", lambda *_: False),
    "htlc-in-time": _replacing("lightning.log.receiving.check_in_time", lambda *_: None),
    "relayed-openings": _replacing("lightning.log.receiving.blocks_back", lambda *_: 0),
    "exit-at-36-blocks": _replacing("lightning.htlc_deadlines.EXIT_BLOCKS", -1_000),
    "justice": _replacing("lightning.duties._justice_duty", lambda *_: ()),
    "exchange": _no_exchange,
    "claim-fee": lambda patch: remove_rule(patch, ClaimTag.FEE_RANGE),
    "payment-approved": lambda patch: remove_rule(patch, Tag.PAYMENT_APPROVED),
    "preimage-paid": _replacing("lightning.log.receiving.check_paid", lambda *_: None),
    "htlc-fail": lambda patch: remove_rule(patch, Tag.HTLC_FAIL),
    "failure-waits": _replacing("lightning.log.failing.needs_fact", lambda *_: False),
    "failure-fact": _replacing("lightning.htlc_deadlines.is_held_by_peer", lambda *_: False),
    "peer-fee-cap": _replacing("lightning.log.fee_rates.check_cap", lambda *_: None),
    "peer-rate-ceiling": _replacing("lightning.log.fee_rates.MAX_PEER_FEERATE", 2**32),
    "our-rate-range": _replacing("lightning.log.fee_rates.check_range", lambda *_: None),
    "packages": _replacing("tests.lightning.simulation.backend.Backend.offer_package", _refuse),
    "old-htlcs-kept": _replacing("cluster.features.channels.signer.history.has_left", lambda *_: True),
    "fresh-duties": _replacing(
        "cluster.features.channels.signer.chain.quiet_channels.is_closing", lambda *_: False
    ),
    **forward_rules.RULES,
}
"""Without `version-4` a run stays at version 3, and fails if a payment stalls all the same."""


def run_without(rule, seed):
    """Run a seed without a rule, or with all if that is None. The channels are made under all rules."""
    plan = plan_of(seed)
    prepare(plan)
    with pytest.MonkeyPatch.context() as patch:
        if rule is not None:
            RULES[rule](patch)
        outcome = run_plan(plan)
    offered_commitment.cache_clear()  # it may hold what only the removed rule would have refused
    return outcome


def share_work(patch):
    """Cache the pure work that all members repeat."""
    for share in (once.addresses, once.signatures, once.texts):
        share(patch)
    patch.setattr(Point, "from_bytes", _remembered(Point.from_bytes))
    for owner, name in ((Point, "__rmul__"), (Tx, "to_bytes"), (Tx, "txid"), (Tx, "weight"), (Tx, "digest")):
        patch.setattr(owner, name, _remembered(getattr(owner, name)))
