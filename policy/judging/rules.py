"""The baseline rules, which apply to every spend regardless of tiers and approvals.

Each rule yields a finding for each violation, and passes if it yields none. A rule that lacks a fact it needs
reports that as a finding. A rule's docstring is its entry in `docs/reference/policy.md`, so keep it to one line. The
budget rules are in `policy.judging.velocity`.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct

from policy.judging.facts import Facts
from policy.profile import wording
from policy.profile.profile import Profile
from policy.profile.setting import (
    MAX_INPUTS,
    MAX_LOCKTIME_HEIGHT,
    MAX_OUTPUTS,
    MAX_VERSION,
    MAX_VSIZE,
    MIN_OUTPUT,
)
from policy.profile.wording import sats
from taproot import SIGHASH_ALL, SIGHASH_DEFAULT, SpendOutput
from taproot.spend import MAX_MONEY_SATS

LOCKTIME_THRESHOLD = 500_000_000
"""A locktime below this is a block height; any other is a Unix time (consensus rule)."""

LOCKTIME_LEAD_S = 2 * 3600
"""How far in the future a time-based locktime may be. Block timestamps may run two hours ahead."""

SEQUENCES = frozenset({0xFFFFFFFD, 0xFFFFFFFE, 0xFFFFFFFF})
"""The allowed sequences: RBF, non-RBF with locktime, and final. Others are relative locks or have no meaning."""

DUST_RATE_SATS_PER_VB = 3
"""Bitcoin Core's dust relay fee."""


class Finding(Struct, frozen=True):
    """A violation of one rule, with the profile line that sets the rule (0 for a built-in default).

    `lacks_chain` is True if the rule might pass with facts of the chain.
    """

    line: int
    text: str
    lacks_chain: bool = False


Findings = Iterator[Finding]


def wallet_known(_profile: Profile, facts: Facts) -> Findings:
    """Require that this node holds a complete key share of the wallet."""
    if not facts.wallet.known:
        yield Finding(0, "this node holds no complete share of the wallet")


def booking(_profile: Profile, facts: Facts) -> Findings:
    """Require a clock and a spend id, without which the spend cannot be booked in the budgets."""
    if facts.clock is None:
        yield Finding(0, "this node has no clock, so it cannot book the spend")
    if len(facts.spend_id) != 32:
        yield Finding(0, "the spend has no id")


def network(profile: Profile, facts: Facts) -> Findings:
    """Require that the spend, the wallet and the profile use the same network."""
    if facts.spend.network is not facts.wallet.network:
        yield Finding(
            0, f"the spend is for {facts.spend.network.value}, the wallet for {facts.wallet.network.value}"
        )
    if facts.wallet.network is not profile.network:
        yield Finding(
            profile.network_line,
            f"the wallet is on {facts.wallet.network.value}, this profile is for {profile.network.value}",
        )


def prevouts(_profile: Profile, facts: Facts) -> Findings:
    """Require the amount and script of every input, because a Taproot signature commits to all of them."""
    for index, coin in enumerate(facts.spend.inputs):
        if (
            not coin.script_pubkey
            or not 0 < coin.amount_sats <= MAX_MONEY_SATS
            or len(coin.outpoint.txid) != 32
        ):
            yield Finding(0, f"input {index}: the coin it spends is not fully known")


def coins_ours(_profile: Profile, facts: Facts) -> Findings:
    """Require that every input is a coin of this wallet."""
    for index, coin in enumerate(facts.spend.inputs):
        if coin.path is None:
            yield Finding(0, f"input {index} is not a coin of this wallet")


def coins_once(_profile: Profile, facts: Facts) -> Findings:
    """Require that no coin is spent twice."""
    if len({coin.outpoint for coin in facts.spend.inputs}) != len(facts.spend.inputs):
        yield Finding(0, "duplicate input")


def sums(_profile: Profile, facts: Facts) -> Findings:
    """Require that all amounts are in range and that the inputs equal the outputs plus the fee."""
    spend = facts.spend
    out_sats = sum(output.amount_sats for output in spend.outputs)
    if (
        any(not 0 <= output.amount_sats <= MAX_MONEY_SATS for output in spend.outputs)
        or out_sats > MAX_MONEY_SATS
    ):
        yield Finding(0, "an output's amount is out of range")
    if spend.fee_sats < 0 or spend.input_sats - out_sats != spend.fee_sats:
        yield Finding(0, "inputs, outputs and fee do not add up")


def sighash(_profile: Profile, facts: Facts) -> Findings:
    """Require SIGHASH_DEFAULT or SIGHASH_ALL, so that each signature covers the whole transaction."""
    for index, coin in enumerate(facts.spend.inputs):
        if coin.sighash_type not in {SIGHASH_DEFAULT, SIGHASH_ALL}:
            yield Finding(
                0,
                f"input {index}: sighash type {coin.sighash_type:#04x} does not cover the whole transaction",
            )


def annex(_profile: Profile, facts: Facts) -> Findings:
    """Refuse inputs with an annex, whose meaning is not yet defined."""
    if facts.spend.has_annex:
        yield Finding(0, "an input carries an annex")


_TRUC_VERSION, _TRUC_MAX_VSIZE = 3, 10_000
"""Bitcoin nodes do not relay a version 3 transaction above this size (BIP 431)."""


def version(profile: Profile, facts: Facts) -> Findings:
    """Require a transaction version that Bitcoin nodes relay."""
    limit = profile.value(MAX_VERSION) or 0
    if not 1 <= facts.spend.version <= limit:
        yield Finding(profile.line(MAX_VERSION), f"version {facts.spend.version} is not within 1 to {limit}")
    elif facts.spend.version == _TRUC_VERSION and facts.spend.signed_vsize > _TRUC_MAX_VSIZE:
        yield Finding(
            0,
            f"a version 3 transaction may have at most {_TRUC_MAX_VSIZE:_}vB; "
            f"this one has {facts.spend.signed_vsize:_}vB",
        )


def locktime(profile: Profile, facts: Facts) -> Findings:
    """Refuse a locktime far in the future, which would let the spend outlive the budgets that it was judged by."""
    locked = facts.spend.locktime
    if not 0 <= locked <= 0xFFFFFFFF:
        yield Finding(0, "the locktime is not a 32-bit number")
    elif locked < LOCKTIME_THRESHOLD:
        limit = profile.value(MAX_LOCKTIME_HEIGHT) or 0
        if locked > limit:
            yield Finding(
                profile.line(MAX_LOCKTIME_HEIGHT), f"locked until block {locked:_}; the maximum is {limit:_}"
            )
    elif facts.clock is None:
        yield Finding(0, "the locktime is a time, and this node has no clock to check it")
    elif locked > facts.clock.now_ms // 1000 + LOCKTIME_LEAD_S:
        ahead_ms = locked * 1000 - facts.clock.now_ms
        yield Finding(0, f"locked for {wording.remaining(ahead_ms)} more")


def sequence(_profile: Profile, facts: Facts) -> Findings:
    """Require final or RBF sequences. The only relative lock allowed is that of the recovery leaf in use."""
    leaf = facts.spend.leaf
    for index, coin in enumerate(facts.spend.inputs):
        if leaf is not None and leaf.older and coin.sequence == leaf.older:
            continue
        if coin.sequence not in SEQUENCES:
            yield Finding(
                0, f"input {index}: sequence {coin.sequence:#010x} is a relative lock or is undefined"
            )


def dust_limit(output: SpendOutput) -> int:
    """Return Bitcoin Core's dust threshold for this output's script (GetDustThreshold), in sats."""
    if output.script_type == "nulldata":
        return 0
    script = output.script_pubkey
    size = 8 + (1 if len(script) < 253 else 3) + len(script)
    is_witness = (
        4 <= len(script) <= 42
        and (script[0] == 0 or 0x51 <= script[0] <= 0x60)
        and script[1] == len(script) - 2
    )
    return (size + (67 if is_witness else 148)) * DUST_RATE_SATS_PER_VB


def dust(profile: Profile, facts: Facts) -> Findings:
    """Refuse outputs below the dust limit or `min_output`."""
    least = profile.value(MIN_OUTPUT) or 0
    for output in facts.spend.outputs:
        if output.script_type == "nulldata":
            continue
        if output.amount_sats < (limit := max(dust_limit(output), least)):
            line = profile.line(MIN_OUTPUT) if limit == least else 0
            yield Finding(line, f"output {output.index} of {sats(output.amount_sats)} is below {sats(limit)}")


def burn(_profile: Profile, facts: Facts) -> Findings:
    """Refuse OP_RETURN outputs with a value, which nobody could ever spend."""
    for output in facts.spend.outputs:
        if output.script_type == "nulldata" and output.amount_sats > 0:
            yield Finding(0, f"output {output.index} would destroy {sats(output.amount_sats)}")


def inputs(profile: Profile, facts: Facts) -> Findings:
    """Require at least one input and at most `max_inputs`."""
    limit = profile.value(MAX_INPUTS) or 0
    if not 1 <= len(facts.spend.inputs) <= limit:
        yield Finding(
            profile.line(MAX_INPUTS), f"{len(facts.spend.inputs):_} inputs; allowed are 1 to {limit:_}"
        )


def outputs(profile: Profile, facts: Facts) -> Findings:
    """Require at least one output and at most `max_outputs`."""
    limit = profile.value(MAX_OUTPUTS) or 0
    if not 1 <= len(facts.spend.outputs) <= limit:
        yield Finding(
            profile.line(MAX_OUTPUTS), f"{len(facts.spend.outputs):_} outputs; allowed are 1 to {limit:_}"
        )


def size(profile: Profile, facts: Facts) -> Findings:
    """Require that the signed transaction is small enough to be relayed."""
    limit = profile.value(MAX_VSIZE) or 0
    if not 0 < facts.spend.most_vsize <= limit:
        yield Finding(
            profile.line(MAX_VSIZE), f"{facts.spend.most_vsize:_}vB once signed; the maximum is {limit:_}vB"
        )


def change(_profile: Profile, facts: Facts) -> Findings:
    """Require that every output marked as change has a script that this node derives for the wallet."""
    for output in facts.spend.outputs:
        if output.claims_wallet and output.path is None:
            yield Finding(0, f"output {output.index} is marked as change, but is not this wallet's")


def change_gap(_profile: Profile, facts: Facts) -> Findings:
    """Require that change pays one of the first addresses, which every scan covers."""
    for output in facts.spend.change_outputs:
        path = output.path
        assert path is not None  # change_outputs are those with a path
        if path.branch not in {0, 1} or not 0 <= path.index < facts.wallet.gap_limit:
            yield Finding(
                0, f"output {output.index} goes to our address {path}, which a recovery may not find"
            )


def frozen(_profile: Profile, facts: Facts) -> Findings:
    """Require that the wallet is not frozen at this node, unless the spend pays only the wallet itself."""
    if facts.frozen and not facts.stays_in_wallet:  # the judge asks the owner about such a spend
        yield Finding(0, f"the wallet is frozen at this node: {facts.frozen}")


def receive_only(profile: Profile, _facts: Facts) -> Findings:
    """Refuse every spend if the profile is receive-only."""
    if profile.receive_only.value:
        yield Finding(profile.receive_only.line, "this profile is for receiving only")


def leaf(profile: Profile, facts: Facts) -> Findings:
    """Allow a recovery leaf only if the profile lists it in `leaves`."""
    allowed, used = profile.allowed_leaves, facts.spend.leaf
    if used is not None and allowed is not None and used.name not in allowed:
        yield Finding(
            profile.leaves.line, f"the spend uses the recovery leaf {used.name}, which is not in `leaves`"
        )


def coin_frozen(profile: Profile, facts: Facts) -> Findings:
    """Refuse inputs that are listed in `coins.frozen`."""
    for coin in facts.spend.inputs:
        if profile.frozen_coins.holds(coin):
            yield Finding(0, f"the coin {coin.outpoint} is frozen")
