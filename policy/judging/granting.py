"""Checks whether a grant (the owner's pre-approval) covers a spend, so that the owner need not be asked.

The amount used of a grant is stored with each partial signature, so a restart does not reset it and a fee bump
counts once. A grant covers nothing if this node does not know the time, what it signed before it was recovered,
or which node the grant requires among the signers.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from policy.budget.book import Book
from policy.budget.bookings import EVER_MS, Scope, Usage
from policy.judging import tags
from policy.judging.facts import Facts, WalletFacts
from policy.judging.grants import ANY_COUNT, Grant
from policy.judging.velocity import as_counted, evil_nodes, fewest_signers, node_part
from policy.profile.profile import Profile
from policy.profile.setting import FEE_MAX, FEE_MAX_RATE
from policy.profile.wording import sats
from policy.quorum import NO_DEMANDS, Conditions
from taproot import Spend, is_lightning_payee

_NO_GRANT = (tags.GRANT, "there is no grant for this recipient")
_NONE = Usage()


@dataclass(frozen=True, slots=True)
class Covered:
    """The result of looking for a pre-approval that covers a spend: the `grant` found, or None and `why` not."""

    grant: Grant | None = None
    conditions: Conditions = NO_DEMANDS
    text: str = ""
    why: tuple[tuple[str, str], ...] = (_NO_GRANT,)


@dataclass(frozen=True, slots=True)
class Share:
    """The portion of a grant (pre-approval) that this node may sign for. `whole` is True if that is all of it."""

    sum_sats: int
    payments: int
    whole: bool

    def of(self, amount: str) -> str:
        """Label the formatted `amount` as "this node's part", unless this node may sign for the whole pre-approval."""
        return amount if self.whole else f"this node's part, {amount}"


@dataclass(frozen=True, slots=True)
class GrantLeft:
    """This node's portion of a grant (pre-approval), and how much of that portion is used."""

    share: Share
    used: Usage

    @property
    def sum_sats(self) -> int:
        """The amount that this node may still sign under the grant."""
        return max(0, self.share.sum_sats - self.used.sum_sats)

    @property
    def payments(self) -> int:
        """The number of payments that this node may still sign under the grant."""
        return max(0, self.share.payments - self.used.count)


def share_of(grant: Grant, profile: Profile, wallet: WalletFacts) -> Share:
    """Return this node's allowance under a pre-approval. It is a fraction, unless one named node must always sign."""
    if grant.must_sign:
        return Share(grant.sum_sats, grant.payments, whole=True)
    wallet = as_counted(profile, wallet, grant.made_at_ms)
    parts = node_part(grant.sum_sats, profile, wallet), node_part(grant.payments, profile, wallet)
    return Share(*parts, whole=parts == (grant.sum_sats, grant.payments))


def left_of(grant: Grant, profile: Profile, wallet: WalletFacts, book: Book) -> GrantLeft:
    """Return how much of a pre-approval this node has left. A node that has since lost its history has nothing left."""
    share = share_of(grant, profile, wallet)
    if book.forgot(grant.made_at_ms):
        return GrantLeft(share, Usage(share.sum_sats, share.payments))
    if is_weighted(grant, profile, wallet):
        return weighted_left(grant, profile, wallet, book)
    return GrantLeft(share, book.usage(EVER_MS, Scope.grant(grant.id)))


def is_weighted(grant: Grant, profile: Profile, wallet: WalletFacts) -> bool:
    """Return True if payments through channels may use the whole grant, each counted by the size of its quorum."""
    is_for_channels = bool(wallet.w and is_lightning_payee(grant.script)) and not grant.must_sign
    return is_for_channels and as_counted(profile, wallet, grant.made_at_ms) is wallet


def weighted_left(
    grant: Grant,
    profile: Profile,
    wallet: WalletFacts,
    book: Book,
    *,
    by_all: Usage = _NONE,
    by_some: Usage = _NONE,
) -> GrantLeft:
    """Return what is left of the whole grant, after further payments that all members approve or only w.

    What q members approve counts (n-f)/(q-f) times. The honest members together then count each spend at least
    n-f times, so no choice of quorums gets more than the grant's sum.
    """
    scope, n, w = Scope.grant(grant.id), wallet.n, wallet.w
    t, f = fewest_signers(profile, wallet), evil_nodes(profile, wallet)
    total, paid = book.usage(EVER_MS, scope), book.payments_usage(EVER_MS, scope)
    known = _NONE if book.payments is None else book.payments.by_all(grant.id)

    def weighted(of: Callable[[Usage], int]) -> int:
        swapped = -(-(of(total) - of(paid)) * (n - f) // (t - f))
        shared = -(-(of(paid) - of(known) + of(by_some)) * (n - f) // (w - f))
        return swapped + shared + of(known) + of(by_all)

    used = Usage(weighted(lambda usage: usage.sum_sats), weighted(lambda usage: usage.count))
    return GrantLeft(Share(grant.sum_sats, grant.payments, whole=True), used)


def until(at_ms: int) -> str:
    """Format an expiry time: as the last valid day if it falls on midnight UTC, else as a date and time."""
    at = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=at_ms)
    if (at.hour, at.minute, at.second) == (0, 0, 0):
        return (at - timedelta(days=1)).strftime("%Y-%m-%d")
    return at.strftime("%Y-%m-%d %H:%M UTC")


def has_ordinary_fee(spend: Spend) -> bool:
    """Return True if the fee is at most the amount sent, and within the defaults of `limits.fee`.

    Where the owner could be asked, a grant replaces them only for such a fee, or a thief could burn all of it at once.
    """
    if (payment := spend.channel_payment) is not None:
        from policy.profile.channels import PaymentLimits  # imported late: most wallets have no channels

        return payment.max_fee_msat <= PaymentLimits().most_fee_msat(payment.invoice.amount_msat)
    most_sats, most_kvb = FEE_MAX.default, FEE_MAX_RATE.default
    assert most_sats is not None  # both settings have a default
    assert most_kvb is not None
    return spend.fee_sats <= min(most_sats, most_kvb * spend.signed_vsize // 1000, spend.sent_sats)


def covering(profile: Profile, facts: Facts) -> Covered:
    """Return the first grant (pre-approval) that covers all the spend's payments to others, or why none does."""
    paid = {output.payee for output in facts.spend.outputs_to_others}
    candidates = [grant for grant in facts.grants if paid == {grant.script}]
    why: list[tuple[str, str]] = []
    for grant in candidates:
        faults = _faults(grant, profile, facts)
        if not faults:
            return Covered(grant, _conditions(grant), _text(grant, profile, facts), ())
        why += faults
    return Covered(why=tuple(why) or (_NO_GRANT,))


def _conditions(grant: Grant) -> Conditions:
    return Conditions(0, (grant.must_sign,)) if grant.must_sign else NO_DEMANDS


def _faults(grant: Grant, profile: Profile, facts: Facts) -> list[tuple[str, str]]:
    """Return why the pre-approval `grant` cannot cover this spend (expired, used up...), or [] if it can."""
    named = f"grant {grant.name}"
    if grant.must_sign and facts.wallet.roles.count(grant.must_sign) != 1:
        # Two nodes with that role would each approve the full grant.
        return [(tags.GRANT, f"{named}: exactly one node must have the required role {grant.must_sign}")]
    if facts.clock is None or facts.clock.in_doubt:
        text = f"{named}: cannot check its expiry while this node's clock is untrusted"
        return [(tags.GRANT_EXPIRED, text)]
    if facts.clock.now_ms >= grant.until_ms:
        return [(tags.GRANT_EXPIRED, f"{named}: it was valid until {until(grant.until_ms)}")]
    if facts.book is None or facts.book.forgot(grant.made_at_ms):
        return [(tags.GRANT_SUM, f"{named}: its usage before this node's recovery is unknown")]
    earlier = facts.book.booked(facts.spend_id)
    if earlier is not None and earlier.grant != grant.id:
        # A spend is booked only once, so it would not be charged to this grant.
        return [(tags.GRANT, f"{named}: this spend was already signed without this grant")]
    left, used = _before_and_after(grant, profile, facts.book, facts)
    share, sent = left.share, facts.spend.sent_sats
    faults = []
    if used.sum_sats > share.sum_sats:
        fee = sats(facts.spend.fee_sats)
        fee = f"a fee of {fee}" if facts.spend.channel_payment is None else f"up to {fee} for routing"
        text = (
            f"{named}: the spend pays {sats(sent)} and {fee}, but only {sats(left.sum_sats)} is left "
            f"of {share.of(sats(share.sum_sats))}"
        )
        faults.append((tags.GRANT_SUM, text))
    if used.count > share.payments:
        what = "are used up" if share.payments else "round down to none"
        faults.append((tags.GRANT_COUNT, f"{named}: {share.of(f'{share.payments:_} payments')}, {what}"))
    return faults


def _before_and_after(grant: Grant, profile: Profile, book: Book, facts: Facts) -> tuple[GrantLeft, Usage]:
    """Return what is left of a grant now, and how much would be used after this spend. Re-signing adds nothing."""
    assert facts.clock is not None  # checked by _faults
    wallet, scope = facts.wallet, Scope.grant(grant.id)
    if facts.spend.channel_payment is not None and is_weighted(grant, profile, wallet):
        after = weighted_left(grant, profile, wallet, book, by_all=Usage(facts.leaving_sats, 1))
        return weighted_left(grant, profile, wallet, book), after.used
    left = GrantLeft(share_of(grant, profile, wallet), book.usage(EVER_MS, scope))
    return left, book.usage_with(facts.booking(facts.clock.now_ms, grant.id), EVER_MS, scope)


def _text(grant: Grant, profile: Profile, facts: Facts) -> str:
    assert facts.book is not None  # the grant covers the spend, so there is a book
    left, used = _before_and_after(grant, profile, facts.book, facts)
    share = left.share
    sums = f"{sats(used.sum_sats)} of {share.of(sats(share.sum_sats))}"
    counts = "" if grant.payments == ANY_COUNT else f" and {used.count:_} of {share.payments:_} payments"
    return f"grant {grant.name} covers it, using {sums}{counts}; valid until {until(grant.until_ms)}"
