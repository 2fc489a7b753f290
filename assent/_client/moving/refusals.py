"""Says what the owners must do when the nodes would refuse even the smallest part of a move."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from assent._client.payment_state.refused_coins import COIN_FROZEN
from assent._client.signing.events import with_codes
from cluster.errors import ClusterError, Refused, Waiting

__all__ = ["Refusal"]

_FROZEN, _RECEIVE_ONLY = "policy-frozen", "policy-receive-only"
_DESTINATION = "policy-destination"
_FEES = frozenset({"policy-fee-max", "policy-fee-rate-max", "policy-fee-share"})
_RENEWED = ("policy-velocity-", "policy-tier-velocity", "policy-blocks-between")
"""The starts of the codes of limits that allow more as time passes."""

_ON_A_PHONE = "(on a phone, use Limits)"
_AGAIN = "then run this command again"


@dataclass(frozen=True, slots=True)
class Refusal:
    """The codes with which each node, by name, would refuse a part. `silent` has the nodes that did not answer."""

    codes: Mapping[str, tuple[str, ...]]
    silent: tuple[str, ...] = ()

    @property
    def is_about_coin(self) -> bool:
        """True if a policy freezes one of the part's coins, so that others may still be moved."""
        return bool(self._nodes(COIN_FROZEN))

    @property
    def is_final(self) -> bool:
        """True if no smaller amount of the same coin can help."""
        return all({_FROZEN, COIN_FROZEN, _RECEIVE_ONLY} & set(codes) for codes in self.codes.values())

    def error(self, wallet: str, successor: str, address: str) -> ClusterError:
        """Return the error that names the refusing nodes, and the command that lets the move go on."""
        if frozen := self._nodes(_FROZEN):
            return Refused(
                f"wallet {wallet} is frozen at {frozen}; suspend any stolen device, run "
                f"`assent thaw --wallet {wallet}` on the node that froze it (on a phone, use Freeze and recover), "
                f"wait until the freeze expires at the others (`assent status` there says when), {_AGAIN}; "
                f"`assent rescue --wallet {wallet}` works while frozen, but pays the policies' rescue address",
                code="wallet-frozen",
            )
        named = ", ".join(with_codes(node, codes) for node, codes in self.codes.items())
        silent = f"; {', '.join(self.silent)} did not answer, and may allow more" if self.silent else ""
        unlisted = self._nodes(_DESTINATION)
        allow = f"on {unlisted}, run `assent policy allow {address} --name {successor} --wallet {wallet}` {_ON_A_PHONE}"
        if any(code.startswith(_RENEWED) for codes in self.codes.values() for code in codes):
            return Waiting(
                f"the budgets allow no more for now at {named}{silent}; run this command again when they do (see "
                f"`assent policy show --budgets --wallet {wallet}` there, or Limits on a phone)"
                f"{f', or {allow}' if unlisted else ''}",
                code="move-budget",
            )
        advice = allow if unlisted else self._advice(wallet)
        return Refused(f"the move is refused by {named}{silent}; {advice}, {_AGAIN}", code="move-refused")

    def _advice(self, wallet: str) -> str:
        if all(_FEES.issuperset(codes) for codes in self.codes.values()):
            return "choose a lower fee rate"
        if nodes := self._nodes("policy-list-age"):
            return f"wait until the address has been listed long enough at {nodes}"
        return (
            f"loosen the policy there with `assent policy set FILE --wallet {wallet}` {_ON_A_PHONE}, or use "
            f"`assent rescue --wallet {wallet}`"
        )

    def _nodes(self, code: str) -> str:
        return ", ".join(node for node, codes in self.codes.items() if code in codes)
