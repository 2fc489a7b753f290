"""Lint checks for Lightning invoices: payees that cannot be paid, and node keys shared by several payees."""

from __future__ import annotations

from collections.abc import Iterator

from policy.exposure.places import layers
from policy.judging.heights import CHECKPOINTS
from policy.linting.remarks import Known, Remark
from policy.profile.profile import Profile
from policy.profile.swap_limits import BLOCK_MS
from policy.profile.values import Destinations, is_lightning
from taproot.spend import Network, node_of, offer_of

_USUAL_BLOCKS = 1_008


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
