"""The acts that only the dashboard answers, with their arguments. `phone/page/ACTS.md` describes each."""

from __future__ import annotations

from datetime import date
from typing import Annotated, Any

from msgspec import Meta

from assent._client.books.export import Period, period_of
from assent.ui.entries import Direction
from cluster.errors import UsageError
from cluster.features.phone.device.wallet.wallet_acts import (
    AboutWallet,
    Count,
    Days,
    Long,
    Names,
    PageAct,
    Short,
    WalletAct,
)
from cluster.protocol.requests.service.wallet_payloads import Blocks
from policy.profile.wording import read_day


class State(PageAct, frozen=True, tag="state"):
    """Who this device is."""


class GetCondition(PageAct, frozen=True, tag="condition"):
    """How the devices are."""


class Prove(PageAct, frozen=True, tag="prove"):
    """Exchange the passphrase for the `secret` of one act. It also confirms the date `shown_ms`, if given."""

    passphrase: Long
    shown_ms: int | None = None


class Live(PageAct, frozen=True, tag="live"):
    """Connect an approver or a viewer to the coordinators."""

    secret: Short = ""


class Lock(PageAct, frozen=True, tag="lock"):
    """Forget an approver's keys."""


class Ask(PageAct, frozen=True, tag="ask"):
    """Send a control request."""

    request: dict[str, Any]
    secret: Short = ""


class ApproveProofs(PageAct, frozen=True, tag="approve-proofs"):
    """Approve several requests to sign one text."""

    ids: Annotated[list[Short], Meta(min_length=1, max_length=20)]
    secret: Short


class Pay(PageAct, frozen=True, tag="pay"):
    """Confirm the draft `spend`."""

    spend: Short
    secret: Short = ""


class GetBalances(AboutWallet, frozen=True, tag="balances"):
    """Get the balance over the last `days`, or over all time if that is 0."""

    days: Annotated[int, Meta(ge=0, le=10_000)] = 0


class _Dated(AboutWallet, frozen=True):
    first: Short = ""
    last: Short = ""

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

    query: Short = ""
    direction: Direction = ""
    skip: Count = 0


class Export(_Dated, frozen=True, tag="export-books"):
    """Get the file of `assent export`."""

    with_unpaid: bool = False


class ListCoins(AboutWallet, frozen=True, tag="coins"):
    """Get one page of the coins."""

    skip: Count = 0


class ListPayees(AboutWallet, frozen=True, tag="payee-list"):
    """List all payees. With `fresh`, first ask the first device for its names."""

    fresh: bool = False


class ListProposals(AboutWallet, frozen=True, tag="payee-proposals"):
    """List the open proposals of payees."""


class ListUpgrades(AboutWallet, frozen=True, tag="upgrades"):
    """List the newer ready policies that fit this node's."""


class NewPayee(AboutWallet, frozen=True):
    """A payee as it was typed."""

    to: Long
    name: Short


class GetNodePolicies(AboutWallet, frozen=True, tag="node-policies"):
    """Ask every node for its policy, as an approver."""


class CheckPayee(NewPayee, frozen=True, tag="check-payee"):
    """Read a payee without proposing it."""


class ProposePayee(NewPayee, frozen=True, tag="propose-payee"):
    """Propose a payee to all nodes."""

    secret: Short = ""


AboutProposals = ListProposals | ListUpgrades | CheckPayee | ProposePayee


class Batch(AboutWallet, frozen=True):
    """A CSV file of payees, in base64, with the options of a single payment."""

    file: bytes
    file_name: Short
    note: Long = ""
    within: Blocks = 6
    rate: Short = ""
    again: bool = False
    days: Days | None = None
    new_address: Names = ()


class DraftBatch(Batch, frozen=True, tag="draft-batch"):
    """Draft one payment to all payees of a file."""


class GetBatchFees(Batch, frozen=True, tag="batch-fees"):
    """Get a batch's fee at each speed."""


Act = (
    State | GetCondition | Prove | Live | Lock | Ask | Pay | GetBalances | GetHistory | Export | ListCoins
    | GetNodePolicies | ListPayees | AboutProposals | DraftBatch | GetBatchFees | ApproveProofs | WalletAct
)  # fmt: skip


def _day(text: str) -> date | None:
    day = read_day(text, is_lenient=True) if text else None
    if day is not None and not 1970 <= day.year < 4000:
        raise ValueError("the year is out of range")
    return day
