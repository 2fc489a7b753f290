"""Gets a provider's offer, shows its cost, and stores a loop out together with its payment."""

from __future__ import annotations

import os
from dataclasses import dataclass, replace

from assent._client.addresses.addresses import check_may_hand_out
from assent._client.channels.host_link import host_link
from assent._client.channels.listing import find_channel
from assent._client.channels.loop_out.driver import claim_fee_sats
from assent._client.channels.loop_out.results import LoopOut, loop_out_of
from assent._client.channels.loop_secrets import LoopSecrets, sealing_key
from assent._client.channels.news_line import news_line
from assent._client.channels.payments.intake import (
    CHANNEL_INTAKE,
    channel_records,
    check_channel_wallet,
    fee_cap_msat,
)
from assent._client.channels.payments.orders import with_invoice
from assent._client.channels.payments.settling import ask_quote
from assent._client.lightning.status import connector_of
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.loop_outs import all_loops, loop_of
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.waiting import has_service
from assent._client.payments.order import Order
from assent._client.payments.programs.accepting import Submission, accepted_before
from assent._client.payments.wording import msats
from assent._client.syncing.state import SyncedWallet
from assent.events import Event
from cluster.errors import Refused, StateError, UsageError, one_line
from cluster.io.walletdb.provider import ask_reverse
from cluster.protocol.records.client.loop_outs import LoopOffer, LoopOutRecord
from cluster.protocol.records.client.tokens import TokenRecord
from policy.profile.wording import sats
from taproot.spend import MAX_MONEY_SATS

__all__ = ["LoopOutPlanned", "LoopWish", "start_loop_out"]

_SPARE_FEE_MSAT = 5_000


@dataclass(frozen=True, slots=True)
class LoopWish:
    """What to pay to the provider at a URL. `channel` is the start of an id, or "" for any channels."""

    amount_sats: int
    provider: str
    channel: str = ""
    max_fee_msat: int | None = None
    max_cost_sats: int | None = None

    def __post_init__(self) -> None:
        if not 0 < self.amount_sats <= MAX_MONEY_SATS:
            raise UsageError("the amount must be above 0 and at most 21 million BTC", code="invalid-amount")

    def means(self, offer: LoopOffer) -> bool:
        """Return True if a stored offer answers this wish."""
        is_same = (offer.amount_sats, offer.provider) == (self.amount_sats, self.provider)
        return is_same and offer.channel.hex().startswith(self.channel.lower())


class LoopOutPlanned(Event, frozen=True):
    """The summary of a new loop out, before it is stored."""

    payee: str
    offer: LoopOffer
    max_fee_msat: int

    @property
    def cost_sats(self) -> int:
        """The cost as members count it."""
        offer = self.offer
        return offer.amount_sats - offer.lockup_sats + offer.claim_fee_sats - (-self.max_fee_msat // 1000)

    def describe(self) -> str:
        """Return what leaves, what comes back, and each fee."""
        offer = self.offer
        source = f"channel {offer.channel.hex()[:12]}" if offer.channel else "the channels"
        return (
            f"loop out {sats(offer.amount_sats)} from {source}; about "
            f"{sats(offer.lockup_sats - offer.claim_fee_sats)} comes back on the chain\n"
            f"  provider {one_line(offer.provider)} ({self.payee})\n"
            f"  cost about {sats(self.cost_sats)}: provider {sats(offer.amount_sats - offer.lockup_sats)}, routing "
            f"at most {msats(self.max_fee_msat)}, mining {sats(offer.claim_fee_sats)} or more if fees rise\n"
            "  this takes 12 blocks or more; keep the wallet service running until the coins are back"
        )


def start_loop_out(
    command: PaymentCommand, wish: LoopWish, order: Order, token: TokenRecord | None = None
) -> tuple[LoopOut, bool]:
    """Return the loop out that a wish means, and True if this call stored it. Do not hold the client's lock.

    `order` has only the key, the note, the origin and `again`. An offer that is not stored is never paid.
    """
    wallet, ledger = command.wallet, command.wallet.ledger
    check_channel_wallet(wallet)
    client = command.unlocked()
    authority, submission = Authority.of(client, ledger.wallet_id), Submission(order, token)
    if earlier := _earlier(command, wish, authority, submission):
        return earlier, False
    _check_served(wallet)
    wallet.sync()
    secrets = LoopSecrets(os.urandom(64))
    offer, order = _plan(command, wish, order, secrets)
    command.ask_to_confirm()
    _check_served(wallet)  # the owner may have taken long to confirm
    key = sealing_key(client.keys)
    with ledger.locked():
        if earlier := _earlier(command, wish, authority, submission):  # another command was faster
            return earlier, False
        check_may_hand_out(client.party, ledger.client_wallets().of_wallet(ledger.wallet_id))
        index = wallet.next_change(ledger.state())
        with all_wallets(ledger) as wallets:
            payment, records = channel_records(wallets, authority, order, token.id if token else b"")
        loop = secrets.sealed_in(LoopOutRecord(payment.at_ms, payment.id, offer, index), key)
        ledger.append([*records, loop])
        Reporter(ledger).report_channels()
    return loop_out_of(ledger, loop), True


def _check_served(wallet: SyncedWallet) -> None:
    if not has_service(wallet):
        raise StateError(
            "a loop out needs the wallet service, which raises the claim's fee until it is mined; start it with "
            "`assent run` or `assent service run --background`, and try again",
            code="service-not-running",
        )


def _earlier(
    command: PaymentCommand, wish: LoopWish, authority: Authority, asked: Submission
) -> LoopOut | None:
    """Return the loop out that an order repeats. Otherwise raise unless its key and its token may start one."""
    ledger, order = command.wallet.ledger, asked.order
    with ledger.locked():
        if order.key is not None:
            loops = [loop_of(ledger.book, ledger.index.with_key(order.key) or b"")]
        else:
            standing = (loop for loop in all_loops(ledger.book) if loop.claims or not loop.ended_ms)
            loops = [loop for loop in standing if not (order.again and (loop.returned or loop.failure))]
        if equal := next((loop for loop in loops if loop and wish.means(loop.offer)), None):
            return loop_out_of(ledger, equal)
        accepted_before(command.wallet, authority, asked, CHANNEL_INTAKE)
    return None


def _plan(
    command: PaymentCommand, wish: LoopWish, order: Order, secrets: LoopSecrets
) -> tuple[LoopOffer, Order]:
    wallet, channel_id = command.wallet, b""
    fee_sats, height = claim_fee_sats(wallet), wallet.book.height
    if wish.channel:
        with host_link(command.unlocked(), wallet.known.wallet) as link:
            channel_id = bytes.fromhex(find_channel(link.listing(link.demand()).channels, wish.channel).id)
    asked = wish.amount_sats, secrets.payment_hash, secrets.claim_key
    invoice, terms = ask_reverse(
        wish.provider, asked, wallet.book.wallet.network, height, connector_of(wallet)
    )
    order = with_invoice(replace(order, again=False, max_fee_msat=wish.max_fee_msat), invoice)
    cap_msat = fee_cap_msat(order)
    with news_line(command.unlocked(), wallet.known.wallet) as line:
        quote = ask_quote(line, invoice, cap_msat, command.channel_wait_s(), channel_id)
    if wish.max_fee_msat is None:  # members count the whole cap as a cost, so the usual 1 % would rarely fit
        cap_msat = min(cap_msat, 2 * quote.fee_msat + _SPARE_FEE_MSAT)
    amounts, keys = (wish.amount_sats, terms.sats, fee_sats), (terms.provider_key, terms.claim_key)
    offer = LoopOffer(wish.provider, channel_id, invoice.payment_hash, *amounts, *keys, terms.timeout, height)
    plan = LoopOutPlanned(invoice.payee_name, offer, cap_msat)
    _check_cost(plan, wish)
    wallet.progress(plan)
    return offer, replace(order, max_fee_msat=cap_msat, note=order.note or "loop out")


def _check_cost(plan: LoopOutPlanned, wish: LoopWish) -> None:
    if plan.offer.claim_fee_sats > plan.offer.lockup_sats // 10:
        text = f"the claim would cost {sats(plan.offer.claim_fee_sats)}, over a tenth of the coins; loop out more"
        raise Refused(text, code="loop-too-costly")
    if wish.max_cost_sats is not None and plan.cost_sats > wish.max_cost_sats:
        text = f"the cost of {sats(plan.cost_sats)} is above your limit of {sats(wish.max_cost_sats)}"
        raise Refused(f"{text}; raise that, or use another provider", code="loop-too-costly")
