"""Progress events of payments."""

from __future__ import annotations

from typing import ClassVar

from assent.events import Event, Level
from cluster.errors import one_line
from policy.profile.wording import rate, sats


class PaymentResumed(Event, frozen=True):
    """A command repeats an earlier payment, and follows that one. `txid` is "" unless it has been broadcast."""

    payment: str
    txid: str
    has_key: bool = False

    def describe(self) -> str:
        """Return a message that the payment is being resumed, or that it was already sent."""
        if not self.txid:
            return f"resuming the same payment, {self.payment}"
        second = "" if self.has_key else "; `assent pay --again` pays a second time"
        return f"this payment was already sent as {self.txid}, so going ahead does not pay it again{second}"


class LinkForgotten(Event, frozen=True):
    """A recovered client pays the address of a link that also has an invoice or an offer."""

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        """Return a warning that the other half may be paid."""
        return (
            "the client was recovered or replaced, and cannot tell whether this link was paid over Lightning "
            "before; ask the payee if you are not sure"
        )


class TermsIgnored(Event, frozen=True):
    """A repeat asks for another fee, other coins or another leaf, but the payment is already signed."""

    level: ClassVar[Level] = Level.WARNING
    payment: str
    rate_kvb: int

    def describe(self) -> str:
        """Return a warning that names the command which raises the fee."""
        return (
            f"it is already signed, at {rate(self.rate_kvb)}, so its fee, coins and leaf stay as they are; "
            f"`assent bump {self.payment}` raises the fee"
        )


class AttemptSuperseded(Event, frozen=True):
    """An unsigned transaction is given up for a new one with other terms."""

    rate_kvb: int

    def describe(self) -> str:
        """Return a message that the earlier draft will not be broadcast."""
        return f"this replaces the unsigned draft at {rate(self.rate_kvb)}, which will not be broadcast"


class WithdrawnByRescue(Event, frozen=True):
    """A rescue has withdrawn a payment that a later deposit would otherwise have paid."""

    level: ClassVar[Level] = Level.WARNING
    summary: str

    def describe(self) -> str:
        """Return a warning that names the payment."""
        return f"the rescue withdraws the queued {self.summary}"


class PaymentWithdrawn(Event, frozen=True):
    """An unsigned payment is withdrawn, because the new payment needs its coins."""

    level: ClassVar[Level] = Level.WARNING
    summary: str

    def describe(self) -> str:
        """Return a warning that names the payment."""
        return f"this withdraws the unsigned {self.summary}, which reserves these coins"


class PaymentOutranked(Event, frozen=True):
    """A rescue spends coins of a signed payment."""

    level: ClassVar[Level] = Level.WARNING
    summary: str

    def describe(self) -> str:
        """Return a warning that names the payment."""
        return f"this conflicts with the signed {self.summary}, which is no longer broadcast but can still be mined"


class WithdrawalPlanned(Event, frozen=True):
    """A payment is about to be withdrawn or, with `on_chain`, cancelled by a transaction."""

    summary: str
    on_chain: bool = False

    def describe(self) -> str:
        """Return a line that names the payment."""
        return f"{'cancel' if self.on_chain else 'withdraw'} {self.summary}"


class AncestorsUsed(Event, frozen=True):
    """A transaction spends unconfirmed change. `extra_sats` of its fee brings those transactions up to its rate."""

    txids: tuple[str, ...]
    extra_sats: int

    def describe(self) -> str:
        """Return the txids of the transactions that must confirm first."""
        extra = f"; {sats(self.extra_sats)} of the fee pays for their lower rate" if self.extra_sats else ""
        return f"spends unconfirmed change, so it confirms only with or after {', '.join(self.txids)}{extra}"


class TextNotStored(Event, frozen=True):
    """A payee's link or name says something that the payment neither uses nor stores. `warning` is escaped."""

    level: ClassVar[Level] = Level.WARNING
    warning: str

    def describe(self) -> str:
        """Return the warning."""
        return self.warning


class LabelledCoinsLeft(Event, frozen=True):
    """A payment from the coins with a label leaves some out. `sums` says why, as in "5_000sat is frozen"."""

    level: ClassVar[Level] = Level.WARNING
    sums: str

    def describe(self) -> str:
        """Return a warning that says which sums are not spent."""
        return f"some coins with that label are left out: {self.sums}"


class FundsLeft(Event, frozen=True):
    """A sweep leaves coins behind. `sums` describes them, such as "5_000sat frozen"."""

    level: ClassVar[Level] = Level.WARNING
    sums: str

    def describe(self) -> str:
        """Return a warning that says what stays in the wallet."""
        return f"this is not all that the wallet has: {self.sums}"


class ApproversExpected(Event, frozen=True):
    """A transaction needs the approval of `needed` of these nodes."""

    nodes: tuple[str, ...]
    needed: int

    def describe(self) -> str:
        """Return the nodes that will be asked."""
        return f"needs the approval of {self.needed} of: {', '.join(self.nodes)}"


class CoinsAwaited(Event, frozen=True):
    """A payment waits for the change of payments that other commands are making."""

    def describe(self) -> str:
        """Return a message that the command waits for its turn."""
        return "waiting for the change of another payment that is being signed"


class BatchReplaced(Event, frozen=True):
    """The nodes refused a batch for some of its payees, and a batch of the other payments replaces it."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return which payments failed, and that the others go on."""
        return f"a batch goes on without the payments that failed: {self.reason}"


class BatchSplit(Event, frozen=True):
    """The nodes refused a batch for its number of `outputs`, and batches of at most `limit` replace it."""

    level: ClassVar[Level] = Level.WARNING
    outputs: int
    limit: int

    def describe(self) -> str:
        """Return what happened, and how to avoid it."""
        return (
            f"the policies refuse {self.outputs:,} outputs, so batches now have at most {self.limit:,}; "
            "set `batch_size` in service.yaml below their `max_outputs`"
        )


class PaymentRedrafted(Event, frozen=True):
    """One of the wallet's own transactions displaced a payment's inputs, so the payment was drafted again."""

    payment: str

    def describe(self) -> str:
        """Return a message that the approvers are asked again."""
        return f"the coins of payment {self.payment} were replaced, so it was drafted again and needs a new approval"


class BroadcastFailed(Event, frozen=True):
    """Broadcasting a payment other than the command's own has failed."""

    level: ClassVar[Level] = Level.WARNING
    payment: str
    reason: str

    def describe(self) -> str:
        """Return a line with the payment's id and the reason."""
        return f"payment {self.payment}: {one_line(self.reason)}"


class RebroadcastFailed(Event, frozen=True):
    """A transaction that reached the network earlier could not be broadcast again."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return a message that the rebroadcast failed, with the reason."""
        return f"  it was broadcast earlier, but the rebroadcast failed: {one_line(self.reason)}"


class InvoiceDescribed(Event, frozen=True):
    """The server of a Lightning address or an LNURL has said what its invoice is for."""

    description: str

    def describe(self) -> str:
        """Return the description as the payee's claim."""
        return f"the payee says that this is for “{one_line(self.description)}” (unverified)"
