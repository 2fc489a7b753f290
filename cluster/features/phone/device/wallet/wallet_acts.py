"""The page's acts that a phone and the dashboard both answer, with their arguments. See `phone/page/ACTS.md`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

from msgspec import Meta, Struct, ValidationError, convert

from cluster.errors import UsageError
from cluster.protocol.messages.spending.payee_facts import MAX_OUTPUTS_NAMED
from cluster.protocol.requests.service.bounds import HexText, PaymentId
from cluster.protocol.requests.service.payment_stages import OwnRequest, Report
from cluster.protocol.requests.service.wallet_payloads import Blocks

Days = Annotated[int, Meta(ge=1, le=7)]
"""How long a payment may wait for its approvals. No node keeps a request longer."""

Short = Annotated[str, Meta(max_length=400)]
Long = Annotated[str, Meta(max_length=8_192)]
Count = Annotated[int, Meta(ge=0, lt=2**31)]

Names = Annotated[tuple[Short, ...], Meta(max_length=MAX_OUTPUTS_NAMED)]
"""The names of the listed payees whose address the owner says to have changed."""


class PageAct(Struct, frozen=True, tag_field="act"):
    """A call of the page. Its tag is the name of the act."""

    def __repr__(self) -> str:
        """Return only the type's name, because a field can hold the passphrase."""
        return f"{type(self).__name__}(...)"


class GetPrice(PageAct, frozen=True, tag="price"):
    """Get the first device's price of a bitcoin."""

    fresh: bool = False


class GetAlarms(PageAct, frozen=True, tag="alarms"):
    """List the refused requests that were signed."""


class DismissAlarm(PageAct, frozen=True, tag="dismiss-alarm"):
    """Hide an alarm."""

    id: Short


class GetStages(PageAct, frozen=True, tag="stages"):
    """Merge the first device's report of each payment, if any, with this device's own request."""

    pairs: tuple[tuple[Report | None, OwnRequest], ...]


class AboutWallet(PageAct, frozen=True):
    """An act about the wallet of this name."""

    wallet: Short


class GetHoldings(AboutWallet, frozen=True, tag="holdings"):
    """Get the balance and the newest payments."""

    fresh: bool = False


class ListChannels(AboutWallet, frozen=True, tag="channels"):
    """Get the Lightning channels of all channel wallets. The dashboard needs any `wallet` that it knows."""

    wallet: Short = ""
    fresh: bool = False


class GetPayment(AboutWallet, frozen=True, tag="payment"):
    """Get one payment."""

    payment: PaymentId


class NewAddress(AboutWallet, frozen=True, tag="new-address"):
    """Hand out an address."""


class PaymentLink(AboutWallet, frozen=True, tag="payment-link"):
    """Make a BIP 21 link."""

    index: Count
    amount: Short = ""
    label: Long = ""


class ReadPayee(AboutWallet, frozen=True, tag="read-payee"):
    """Parse an address, link or invoice."""

    to: Long


class GetPayees(AboutWallet, frozen=True, tag="payees"):
    """List the known payees."""


class ForgetPayee(AboutWallet, frozen=True, tag="forget-payee"):
    """Forget an address that was paid from this device."""

    to: Short


class Form(AboutWallet, frozen=True):
    """What the owner typed to send."""

    to: Long
    amount: Short = ""
    note: Long = ""
    name: Long = ""
    everything: bool = False
    again: bool = False
    days: Days | None = None
    new_address: Names = ()


class Draft(Form, frozen=True, tag="draft"):
    """Draft a payment. A `rate` in sat/vB takes the place of the estimate for `within`.

    `replaces` is the txid of a cancelled payment that this one sends again.
    """

    within: Blocks = 6
    rate: Short = ""
    replaces: Short = ""


class GetFees(Form, frozen=True, tag="fees"):
    """Get the fee of each speed."""


class DraftCancel(AboutWallet, frozen=True, tag="draft-cancel"):
    """Draft a cancellation."""

    payment: PaymentId


class DraftBump(AboutWallet, frozen=True, tag="draft-bump"):
    """Draft a higher fee, at `rate` sat/vB if that is given."""

    payment: PaymentId
    rate: Short = ""


class GetLightning(AboutWallet, frozen=True, tag="lightning"):
    """Get what the channel wallets can send and receive, and their newest payments and invoices."""

    fresh: bool = False


class QuoteInvoice(AboutWallet, frozen=True, tag="quote-invoice"):
    """Prepare the payment of an invoice, or of `amount` to a source of invoices, through channels."""

    to: Long
    note: Long = ""
    amount: Short = ""
    after: PaymentId | None = None


class GetChannelPayment(AboutWallet, frozen=True, tag="channel-payment"):
    """Get one payment of the channel wallet `holder`."""

    holder: Short
    payment: PaymentId


class MakeInvoice(AboutWallet, frozen=True, tag="make-invoice"):
    """Create an invoice of the channel wallet `holder`."""

    holder: Short
    amount: Short
    note: Long = ""


class GetInvoice(AboutWallet, frozen=True, tag="invoice"):
    """Get one invoice of the channel wallet `holder`."""

    holder: Short
    hash: HexText


class CancelInvoice(GetInvoice, frozen=True, tag="cancel-invoice"):
    """Cancel an invoice that this device has created."""


AboutInvoices = GetLightning | QuoteInvoice | GetChannelPayment | MakeInvoice | GetInvoice | CancelInvoice
AboutDrafts = Draft | GetFees | DraftBump | DraftCancel
WalletAct = (
    GetPrice | GetAlarms | DismissAlarm | GetHoldings | ListChannels | GetPayment | NewAddress | PaymentLink
    | ReadPayee | GetPayees | ForgetPayee | GetStages | AboutDrafts | AboutInvoices
)  # fmt: skip


def read_act(body: Mapping[str, object], kinds: Any) -> Any:
    """Parse the page's call as one of the union `kinds`. The UsageError repeats none of its values."""
    try:
        return convert(body, kinds)
    except ValidationError:
        raise UsageError("there is no such action, or a field is invalid", code="unknown-verb") from None
