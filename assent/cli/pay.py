"""`assent pay`: choose coins, have the nodes sign, send it, and follow it into a block."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import click

from assent._client.coin_selection import drafted
from assent._client.fees import check_dust, rate_of, terms_of
from assent._client.lightning.payment import InvoicePayment
from assent._client.payees import payees_in, payees_of
from assent._client.payment import begin, settle
from assent._client.records import wallet_of
from assent._client.restore import store
from assent._client.session import ClientSession
from assent._client.state import Known, SyncedWallet, synced_wallet
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from assent.cli.lightning.invoice import invoice_of
from assent.cli.money.dry_run import show
from cluster.errors import UsageError
from cluster.walletdb.payments import PendingPayment, State, paying
from taproot.invoices import is_lightning

__all__ = ["pay"]


@click.command()
@common
@passphrase_options
@click.argument("payees", nargs=-1, metavar="WHO AMOUNT ...")
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option(
    "--batch", type=click.Path(path_type=Path), help="A CSV file with the columns address and amount."
)
@click.option("--fee", default="", help="The fee rate, such as 3sat/vB.")
@click.option(
    "--within", type=click.IntRange(1, 1008), default=6, show_default=True, help="In so many blocks."
)
@click.option("--all", "everything", is_flag=True, help="All that there is, to one payee; without an AMOUNT.")
@click.option("--coins", default="", help="From these coins only: TXID:INDEX, with commas.")
@click.option("--leaf", default="", help="The recovery leaf by which to spend (default: the ordinary way).")
@click.option(
    "--provider", default="", metavar="URL", help="Who swaps coins for an invoice (default: the last one)."
)
@click.option("--offline", is_flag=True, help="A device without network is to sign: let it wait for 7 days.")
@click.option("--dry-run", is_flag=True, help="Show the payment, and what each node would say of it.")
@click.option("--again", is_flag=True, help="Pay once more what is on its way already.")
@click.option(
    "--wait", default="10m", show_default=True, help="How long to follow it; the same command goes on."
)
def pay(
    call: Call,
    *,
    payees: tuple[str, ...],
    wallet: str,
    batch: Path | None,
    fee: str,
    within: int,
    everything: bool,
    coins: str,
    leaf: str,
    provider: str,
    offline: bool,
    dry_run: bool,
    again: bool,
    wait: str,
) -> None:
    """Pay WHO (an address, a bitcoin: URI, or a name that you gave one) an AMOUNT; several pairs at once.

    A Lightning invoice stands alone, without an AMOUNT.

    The nodes judge it, each by its policy. After an interruption the same command goes on with the same payment.
    """
    wait_s = duration_s(wait, "--wait")
    is_invoice = bool(provider) or any(map(is_lightning, payees))
    if is_invoice and (len(payees) != 1 or batch or everything or leaf or again or offline):
        raise UsageError(
            "an invoice is paid alone, and once: without an amount, --batch, --all, --leaf, --offline or --again"
        )
    with as_client(call, pays=True) as client:
        known = Known.of(wallet_of(client.book, wallet))
        with synced_wallet(call.output.report, client.party.datadir, known, client.party) as found:
            found.book.prepare_payment(found.next_change())
            if is_invoice:
                invoice = invoice_of(payees[0], known.wallet.public.network)
                store(client, found)
                job = InvoicePayment(
                    client, found, invoice, lambda: rate_of(found, fee, within), provider, coins
                )
                job.try_out(call.output) if dry_run else job.pay(wait_s, call.output)
                return
            wish = _Wish(payees, batch, fee, within, everything, coins, leaf, offline, dry_run, again)
            _pay_on_chain(call, client, found, known, wish, wait_s)


@dataclass(frozen=True, slots=True)
class _Wish:
    """What the command line says of a payment on the chain."""

    payees: tuple[str, ...]
    batch: Path | None
    fee: str
    within: int
    everything: bool
    coins: str
    leaf: str
    offline: bool
    dry_run: bool
    again: bool


def _pay_on_chain(
    call: Call, client: ClientSession, found: SyncedWallet, known: Known, wish: _Wish, wait_s: int
) -> None:
    network = known.wallet.public.network
    typed = payees_of(wish.payees, network, found.labels, amounts=not wish.everything)
    paid = [*typed, *(payees_in(wish.batch, network) if wish.batch is not None else ())]
    if not paid or (wish.everything and len(paid) != 1):
        raise UsageError("say whom to pay: WHO AMOUNT, or --all and one WHO")
    check_dust(paid if not wish.everything else ())
    meant = paying(paid, everything=wish.everything, leaf=wish.leaf)
    store(client, found)
    begun = found.payments.open(meant)
    if begun is not None and not (wish.again and begun.state is State.SENT):
        if wish.dry_run:
            raise UsageError("this payment was begun already: without --dry-run it goes on")
        found.payments.note_followed(begun)
        _tell_again(call, begun)
    else:
        terms = terms_of(found, rate_of(found, wish.fee, wish.within), wish.leaf, offline=wish.offline)
        once = "" if wish.again else meant
        draft = drafted(found, terms, paid, wish.coins, once, everything=wish.everything)
        if wish.dry_run:
            show(client, found, draft, wish.leaf, call.output)
            return
        begun = begin(client, found, meant, draft)
    if wish.offline:
        found.payments.note_offline(begun)
    settle(client, found, begun, call.output, wait_s=wait_s)


def _tell_again(call: Call, begun: PendingPayment) -> None:
    if begun.state is State.SENT:
        call.output.talk(f"this payment is on its way ({begun.txid[::-1].hex()}); --again pays a second time")
    else:
        call.output.talk("going on with the same payment")
