"""The acts that the dashboard's page may call, with their arguments. `phone/page/ACTS.md` describes each."""

from __future__ import annotations

from datetime import date
from typing import Annotated, Any

from msgspec import Meta, Struct, ValidationError, convert

from assent._client.export import Period, period_of
from assent.ui.history import Direction
from cluster.errors import UsageError
from cluster.requests.wallet_payloads import Blocks, HexText, PaymentId

_Short = Annotated[str, Meta(max_length=400)]
_Long = Annotated[str, Meta(max_length=8_192)]
_Count = Annotated[int, Meta(ge=0, lt=2**31)]


class _Act(Struct, frozen=True, tag_field="act"):
    def __repr__(self) -> str:
        """Return only the type's name, because a field can hold the passphrase."""
        return f"{type(self).__name__}(...)"


class State(_Act, frozen=True, tag="state"):
    """Who this device is."""


class GetCondition(_Act, frozen=True, tag="condition"):
    """How the devices are."""


class Prove(_Act, frozen=True, tag="prove"):
    """Exchange the passphrase for the `secret` of one act. It also confirms the date `shown_ms`, if given."""

    passphrase: _Long
    shown_ms: int | None = None


class Live(_Act, frozen=True, tag="live"):
    """Connect an approver or a viewer to the coordinators."""

    secret: _Short = ""


class Lock(_Act, frozen=True, tag="lock"):
    """Forget an approver's keys."""


class Ask(_Act, frozen=True, tag="ask"):
    """Send a control request."""

    request: dict[str, Any]
    secret: _Short = ""


class Pay(_Act, frozen=True, tag="pay"):
    """Confirm the draft `spend`."""

    spend: _Short
    secret: _Short = ""


class GetPrice(_Act, frozen=True, tag="price"):
    """Get the first device's price of a bitcoin."""

    fresh: bool = False


class GetAlarms(_Act, frozen=True, tag="alarms"):
    """List the refused requests that were signed."""


class DismissAlarm(_Act, frozen=True, tag="dismiss-alarm"):
    """Hide an alarm."""

    id: _Short


class _AboutWallet(_Act, frozen=True):
    wallet: _Short


class GetHoldings(_AboutWallet, frozen=True, tag="holdings"):
    """Get the balance and the newest payments."""

    fresh: bool = False


class ListChannels(_AboutWallet, frozen=True, tag="channels"):
    """Get the Lightning channels of all channel wallets. `wallet` is any that this device knows."""

    fresh: bool = False


class GetPayment(_AboutWallet, frozen=True, tag="payment"):
    """Get one payment."""

    payment: PaymentId


class NewAddress(_AboutWallet, frozen=True, tag="new-address"):
    """Hand out an address."""


class PaymentLink(_AboutWallet, frozen=True, tag="payment-link"):
    """Make a BIP 21 link."""

    index: _Count
    amount: _Short = ""
    label: _Long = ""


class ReadPayee(_AboutWallet, frozen=True, tag="read-payee"):
    """Parse an address, link or invoice."""

    to: _Long


class GetPayees(_AboutWallet, frozen=True, tag="payees"):
    """List the known payees."""


class Form(_AboutWallet, frozen=True):
    """What the owner typed to send."""

    to: _Long
    amount: _Short = ""
    note: _Long = ""
    name: _Long = ""
    everything: bool = False
    again: bool = False


class Draft(Form, frozen=True, tag="draft"):
    """Draft a payment."""

    within: Blocks = 6


class GetFees(Form, frozen=True, tag="fees"):
    """Get the fee of each speed."""


class DraftCancel(_AboutWallet, frozen=True, tag="draft-cancel"):
    """Draft a cancellation."""

    payment: PaymentId


class DraftBump(_AboutWallet, frozen=True, tag="draft-bump"):
    """Draft a higher fee."""

    payment: PaymentId


class GetLightning(_AboutWallet, frozen=True, tag="lightning"):
    """Get what the channel wallets can send and receive, and their newest payments and invoices."""

    fresh: bool = False


class QuoteInvoice(_AboutWallet, frozen=True, tag="quote-invoice"):
    """Prepare the payment of an invoice through channels."""

    to: _Long
    note: _Long = ""


class GetChannelPayment(_AboutWallet, frozen=True, tag="channel-payment"):
    """Get one payment of the channel wallet `holder`."""

    holder: _Short
    payment: PaymentId


class MakeInvoice(_AboutWallet, frozen=True, tag="make-invoice"):
    """Create an invoice of the channel wallet `holder`."""

    holder: _Short
    amount: _Short
    note: _Long = ""


class GetInvoice(_AboutWallet, frozen=True, tag="invoice"):
    """Get one invoice of the channel wallet `holder`."""

    holder: _Short
    hash: HexText


AboutInvoices = GetLightning | QuoteInvoice | GetChannelPayment | MakeInvoice | GetInvoice


class GetBalances(_AboutWallet, frozen=True, tag="balances"):
    """Get the balance over the last `days`, or over all time if that is 0."""

    days: Annotated[int, Meta(ge=0, le=10_000)] = 0


class _Dated(_AboutWallet, frozen=True):
    first: _Short = ""
    last: _Short = ""

    @property
    def period(self) -> Period:
        """The days from `first` to `last`, in UTC. Raise UsageError, with the field, if they make no period."""
        field = "first"
        try:
            first, field = _day(self.first), "last"
            return period_of(first, _day(self.last))
        except (ValueError, UsageError):
            error = UsageError("enter two dates from 1970 on, the earlier first", code="invalid-period")
            error.facts = {"field": field}
            raise error from None


class GetHistory(_Dated, frozen=True, tag="history"):
    """Search the history."""

    query: _Short = ""
    direction: Direction = ""
    skip: _Count = 0


class Export(_Dated, frozen=True, tag="export-books"):
    """Get the file of `assent export`."""

    with_unpaid: bool = False


Act = (
    State | GetCondition | Prove | Live | Lock | Ask | Pay | GetPrice | GetAlarms | DismissAlarm | GetHoldings
    | GetPayment | NewAddress | PaymentLink | ReadPayee | GetPayees | Draft | GetFees | DraftCancel | DraftBump
    | GetBalances | GetHistory | Export | ListChannels | AboutInvoices
)  # fmt: skip


def read_act(body: dict[str, Any]) -> Act:
    """Parse the page's call. Raise UsageError, which repeats none of its values, if it is unknown or malformed."""
    try:
        act: Act = convert(body, Act)
    except ValidationError:
        raise UsageError(
            "the dashboard has no such action, or a field is invalid", code="unknown-verb"
        ) from None
    return act


def _day(text: str) -> date | None:
    day = date.fromisoformat(text) if text else None
    if day is not None and not 1970 <= day.year < 4000:
        raise ValueError("the year is out of range")
    return day
