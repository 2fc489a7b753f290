"""Progress events of the payment workflows."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, ClassVar, Protocol

from assent.events import Event, Level, Progress
from chain.source import Step
from cluster.errors import one_line
from cluster.protocol.records.client.payments import PaymentOutput
from policy.profile.lock_words import UNKNOWN, Present
from policy.profile.spend_words import Earlier, Unusual, describe, refund_line, swap_lines, total_lines
from policy.profile.wording import counted, fee_words, place, rate, remaining, sats
from taproot import OWN_INDEXES, Spend

if TYPE_CHECKING:
    from cluster.protocol.payees.shown import Payment

SHOWN_LABELS = 4
"""How many labels of its coins a draft names."""

_STEPS = {
    Step.HEADERS: "downloading block headers",
    Step.FILTER_HEADERS: "downloading block filter headers",
    Step.ADDRESSES: "checking the wallet's addresses for payments",
    Step.BLOCKS: "scanning blocks",
}


class SyncAdvanced(Event, frozen=True):
    """Progress of one step of a sync with the chain. `left_s` is an estimate."""

    step: Step
    done: int
    total: int
    left_s: float = 0

    def describe(self) -> str:
        """Return a line with the sync step, how much of it is done, and the time left."""
        counts = f"  {_STEPS[self.step]}: {self.done:,} of {self.total:,}"
        if self.done >= self.total:
            return f"{counts}, done"
        if self.left_s >= 60:
            return f"{counts}, {remaining(int(self.left_s * 1000))} left"
        return f"{counts}, about {max(1, round(self.left_s))} s left"


class BackendWarning(Event, frozen=True):
    """The chain backend reported a problem that did not stop the sync."""

    level: ClassVar[Level] = Level.WARNING
    warning: str

    def describe(self) -> str:
        """Return the warning with its control characters escaped."""
        return f"  {one_line(self.warning)}"


class BackendLost(Event, frozen=True):
    """The connection to the chain backend broke while a command was waiting. The command keeps reconnecting."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return a message that the chain backend was lost, with the reason."""
        return f"  lost the chain backend, and will keep trying: {one_line(self.reason)}"


class SearchingAddresses(Event, frozen=True):
    """Event: the wallet is deriving `count` more addresses, because it does not recognise some inputs of a PSBT."""

    count: int

    def describe(self) -> str:
        """Return a message that says how many more addresses are being searched."""
        return f"  searching {self.count:,} more addresses for the inputs of the PSBT..."


class DistantOutput(Event, frozen=True):
    """An output of a PSBT pays the wallet at an index that the nodes do not count as its own."""

    level: ClassVar[Level] = Level.WARNING
    output: int
    index: int

    def describe(self) -> str:
        """Return what follows from it, and how to avoid it."""
        return (
            f"output {self.output} pays this wallet at index {self.index:,}, so the nodes judge it as a payment; "
            f"if it is change, build the PSBT with a change address below index {OWN_INDEXES:,}"
        )


class FeeRateChosen(Event, frozen=True):
    """No fee rate was given, so one was estimated from recent blocks or raised to the backend's minimum."""

    level: ClassVar[Level] = Level.DETAIL
    rate_kvb: int
    is_minimum: bool

    def describe(self) -> str:
        """Return a line with the fee rate, and whether it is an estimate or the backend's minimum."""
        basis = "the minimum that the backend relays" if self.is_minimum else "estimated from recent blocks"
        return f"  fee rate {rate(self.rate_kvb)}, {basis}"


class SpendPrepared(Event, frozen=True):
    """Event: a transaction is ready for signing. `replaces` lists signed transactions that spend the same coins."""

    spend: Spend
    replaces: tuple[Earlier, ...] = ()
    present: Present = UNKNOWN

    def describe(self) -> str:
        """Return the outputs, the fee and anything unusual, one on each line."""
        return "\n".join(f"  {line}" for line in describe(self.spend, self.replaces, self.present))


class Named(Protocol):
    """A payment, stored or only asked for, as far as its summary needs it."""

    @property
    def outputs(self) -> tuple[PaymentOutput, ...]:
        """The payees, with their names."""

    @property
    def new_addresses(self) -> tuple[bytes, ...]:
        """The scripts of the payees whose address is said to have changed."""

    @property
    def note(self) -> str:
        """The note for the approvers."""


class PaymentPrepared(Event, frozen=True):
    """A payment that this wallet built is about to be signed or resumed. `payees` has whom it pays on chain."""

    spend: Spend
    payment: Named | None = None
    payees: tuple[Payment, ...] = ()

    def describe(self) -> str:
        """Return the payees, the amounts and the fee. A batch leads with what has changed, and sums up the rest."""
        return self._text(lists_all=False)

    def describe_fully(self) -> str:
        """Act as `describe`, but list every payee."""
        return self._text(lists_all=True)

    def _text(self, *, lists_all: bool) -> str:
        spend = self.spend
        lines = [
            refund_line(coin.amount_sats, coin.refund) for coin in spend.inputs if coin.refund is not None
        ]
        if self.payees:
            lines += payees_lines(self.payees, lists_all=lists_all)
        listed = {payee.to for payee in self.payees}
        for output in (it for it in spend.outputs_to_others if it.swap or it.address not in listed):
            lines.append(f"pay {sats(output.amount_sats)} to {place(output)}")
            lines += swap_lines(output.amount_sats, output.swap, output.unproven)
        lines += total_lines(spend)
        lines = lines or [f"move {sats(spend.change_sats)} within this wallet"]
        lines.append(f"fee: {fee_words(spend)}")
        if self.payment is not None and self.payment.note:
            lines.append(f"note: {one_line(self.payment.note)}")
        if spend.leaf is not None:
            lines.append(
                f"signed by the recovery leaf {spend.leaf.name} ({spend.leaf.needed} of {spend.leaf.keys} keys)"
            )
        if self.payees:
            from cluster.admin.signing.payee_lines import PAYER, closing_lines

            lines += closing_lines(self.payees, PAYER)
        return "\n".join(lines)


def payees_lines(payees: Sequence[Payment], *, lists_all: bool) -> list[str]:
    """Return each payee's amount and address, with what this device knows about it."""
    from cluster.admin.signing.payee_lines import (  # imported late: only a payment needs it
        PAYER,
        payment_lines,
    )

    described = [[f"pay {sats(payee.amount_sats)} to {payee.to}"] for payee in payees]
    return payment_lines(payees, described, source=PAYER, lists_all=lists_all)


class CoinsSpent(Event, frozen=True):
    """How many coins a draft spends, and their different labels. `more_labels` counts any that are not listed."""

    count: int
    labels: tuple[str, ...] = ()
    more_labels: int = 0

    def describe(self) -> str:
        """Return a line with the number of coins and the first labels."""
        named = ", ".join(f'"{one_line(label)}"' for label in self.labels[:SHOWN_LABELS])
        more = self.more_labels + len(self.labels[SHOWN_LABELS:])
        labelled = f", labelled {named}" + (f" and {more:,} more" if more else "") if named else ""
        return f"spends {counted(self.count, 'coin')}{labelled}"


class PaymentTotals(Event, frozen=True):
    """Event: shows a payment's totals. `total_sats` is the amount paid to others plus the fee."""

    level: ClassVar[Level] = Level.DETAIL
    change_sats: int
    total_sats: int
    network: str

    def describe(self) -> str:
        """Return lines with the change amount, the total including the fee, and the network."""
        return f"  change: {sats(self.change_sats)}\n  total with the fee: {sats(self.total_sats)} ({self.network})"


class PaymentUnusual(Event, frozen=True):
    """A payment has an unusual fee or a timelock."""

    level: ClassVar[Level] = Level.WARNING
    unusual: Unusual

    def describe(self) -> str:
        """Return a warning line for each unusual property of the payment."""
        return "\n".join(self.unusual.lines())


def report_payment(
    progress: Progress,
    spend: Spend,
    payment: Named | None,
    payees: tuple[Payment, ...],
    present: Present = UNKNOWN,
) -> None:
    """Report a payment's payees and fee, its totals as a detail, and anything unusual as a warning."""
    progress(PaymentPrepared(spend, payment, payees))
    progress(PaymentTotals(spend.change_sats, spend.sent_sats + spend.fee_sats, spend.network.value))
    if (unusual := Unusual.of(spend, present=present)).lines():
        progress(PaymentUnusual(unusual))


class ConfirmationAwaited(Event, frozen=True):
    """Event: a payment has been broadcast, and the command is waiting for it to be mined."""

    def describe(self) -> str:
        """Return a message that it is safe to stop waiting for the confirmation, and how to raise the fee."""
        return (
            "waiting for a miner to confirm it; it is safe to stop waiting, and `assent bump` raises the fee"
        )


class Broadcast(Event, frozen=True):
    """A transaction reached the network. `txid` is in the hex form that block explorers show."""

    txid: str

    def describe(self) -> str:
        """Return a line that reports the broadcast, with the txid."""
        return f"broadcast: {self.txid}"
