"""A passing and a refused case for each tag of invoices and swaps."""

from profiles.cases_base import Case
from profiles.harness import NOW_MS, PROFILE, STRANGER, change, coin, facts, output, spend
from worlds.values import replace

from policy.judging.swapping import PROOFS
from taproot.spend import Invoice, Network, Swap, Unproven

LIMITS = "  swaps: {fee: 2_000sat, fee_share: 1%, timeout: 7d, open: 2}\n"
ANYONE = PROFILE.replace("[friends, own]", "anyone")
SWAPS = ANYONE.replace("limits:\n", "limits:\n" + LIMITS)
KEY = bytes.fromhex("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798")
HASH, NOW_S = b"h" * 32, NOW_MS // 1000
INVOICE = Invoice("ln", Network.REGTEST, KEY, 498_000, HASH, NOW_S - 60, NOW_S + 601, "tea")


def lockup(timeout=1_108, **invoice):
    """At the edge of every limit."""
    return output(script=STRANGER, swap=Swap(replace(INVOICE, **invoice), KEY, 0, timeout), said_height=100)


def paying(one, **more):
    return facts(spend(outputs=(one, change())), **more)


GOOD = paying(lockup(), open_swaps={b"a": 101, b"b": 100}, lockups={HASH: (frozenset({coin().outpoint}),)})
BAD = {
    **{code: paying(output(unproven=Unproven(code, "no\x1b"))) for code in PROOFS},
    "invoice-amount": paying(lockup(amount_sats=500_001)),
    "invoice-expired": paying(lockup(expires_s=NOW_S + 600)),
    "invoice-twice": replace(GOOD, lockups={HASH: (*GOOD.lockups[HASH], frozenset({coin(1).outpoint}))}),
    "swap-timeout": paying(lockup(1_109)),
    "swap-fee": paying(lockup(amount_sats=497_999)),
    "swap-open": replace(GOOD, open_swaps={b"a": 101, b"b": 101}),
}
CASES = {f"policy-{code}": Case(GOOD, bad, SWAPS) for code, bad in BAD.items()}
CASES["policy-swap"] = Case(GOOD, GOOD, SWAPS, ANYONE)
