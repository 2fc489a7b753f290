"""`assent bump`, `cancel` and `consolidate`: transactions that only move what is on its way, or the wallet's own."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import click

from assent._client.coin_selection import enough
from assent._client.fees import parse_rate, rate_of, terms_of
from assent._client.payment import begin, settle
from assent._client.records import wallet_of
from assent._client.session import ClientSession
from assent._client.state import Known, SyncedWallet, synced_wallet
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from chain.source import Seen
from cluster.errors import UsageError
from cluster.walletdb.database import Moved
from cluster.walletdb.payment_key import PaymentKey, Purpose
from cluster.walletdb.payments import PendingPayment
from policy.profile.wording import shown
from taproot import Coin, Payment
from taproot.choose import Draft, Terms, send_all, spend_with

__all__ = ["bump", "cancel", "consolidate"]

_RELAY_KVB = 1_000
"""A replacement pays for its own way on top of what it replaces: so much a kvB (BIP 125, rule 4)."""


@dataclass(frozen=True, slots=True)
class _Waiting:
    """A payment of ours that waits for a block: what it spends, whom it pays, and its fee."""

    txid: bytes
    coins: Sequence[Coin]
    payments: Sequence[Payment]
    fee_sats: int
    vsize: int


def _waiting(found: SyncedWallet, named: str) -> _Waiting:
    """The transaction that is meant, or the newest."""
    open_ones = [one for one in found.book.history() if not one.height and one.fee_sats is not None]
    fitting = [one for one in open_ones if one.txid[::-1].hex().startswith(named.lower())]
    if not fitting:
        which = f" whose id begins with {shown(named, 64)}" if named else ""
        raise UsageError(f"no payment of this wallet{which} waits for a block")
    return _read(found, fitting[-1])


def _read(found: SyncedWallet, moved: Moved) -> _Waiting:
    raw = found.book.raw(moved.txid)
    assert raw is not None  # it is in the history
    assert moved.fee_sats is not None  # and ours
    seen = Seen.read(raw)
    coins = [coin for point in seen.spends if (coin := found.book.coin(point)) is not None]
    own = found.book.own_change(seen.txid)
    payments = [Payment(script, amount) for vout, (script, amount) in enumerate(seen.pays) if vout not in own]
    return _Waiting(seen.txid, coins, payments, moved.fee_sats, seen.vsize)


def _dearer(old: _Waiting, terms: Terms, draft: Draft) -> Draft:
    """The network takes a replacement that pays more, also for its own size; UsageError for another."""
    least = old.fee_sats + -(-draft.vsize * _RELAY_KVB // 1000)
    if draft.fee_sats < least or terms.rate_kvb * old.vsize <= old.fee_sats * 1000:
        need = max(-(-least * 1000 // draft.vsize), old.fee_sats * 1000 // old.vsize) + 1
        raise UsageError(f"the network takes only a higher fee: --fee {need / 1000:.1f}sat/vB or more")
    return draft


def _bumped(found: SyncedWallet, old: _Waiting, terms: Terms, *, everything: bool) -> Draft:
    """The same coins to the same payees; further coins only where these do not pay for it."""
    if everything or not old.payments:
        to = old.payments[0].script if old.payments else terms.wallet.script(terms.change)
        return send_all(terms, old.coins, to)
    hanging = found.book.hanging_on(old.txid)
    spare = [one.coin for one in found.free() if one.coin.outpoint.txid not in hanging]
    return spend_with(terms, old.coins, spare, old.payments)


def _check_alone(found: SyncedWallet, old: _Waiting) -> None:
    """Replacing a transaction undoes what hangs on it: no later payment to others may."""
    hanging = found.book.hanging_on(old.txid) - {old.txid}
    for one in found.book.history():
        if one.txid in hanging and one.fee_sats is not None and one.change_sats + one.fee_sats < 0:
            raise UsageError(
                f"this would undo a later payment that spends its change: name {one.txid[::-1].hex()}"
            )


@click.command()
@common
@passphrase_options
@click.argument("txid", default="")
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--fee", default="", help="The fee rate, such as 20sat/vB.")
@click.option(
    "--within", type=click.IntRange(1, 1008), default=2, show_default=True, help="In so many blocks."
)
@click.option("--wait", default="10m", show_default=True, help="How long to follow it.")
def bump(call: Call, *, txid: str, wallet: str, fee: str, within: int, wait: str) -> None:
    """Make a payment faster that waits for a block (the newest, or TXID): the same again, with a higher fee."""
    _replace(call, Purpose.BUMP, txid, wallet, (fee, within), duration_s(wait, "--wait"))


@click.command()
@common
@passphrase_options
@click.argument("txid", default="")
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--fee", default="", help="The fee rate, such as 20sat/vB.")
@click.option(
    "--within", type=click.IntRange(1, 1008), default=2, show_default=True, help="In so many blocks."
)
@click.option("--wait", default="10m", show_default=True, help="How long to follow it.")
def cancel(call: Call, *, txid: str, wallet: str, fee: str, within: int, wait: str) -> None:
    """Take a payment back that waits for a block (the newest, or TXID): its coins go to this wallet instead.

    It works only while no miner has taken the payment: look at what this command says in the end.
    """
    _replace(call, Purpose.CANCEL, txid, wallet, (fee, within), duration_s(wait, "--wait"))


def _replace(
    call: Call, purpose: Purpose, txid: str, wallet: str, speed: tuple[str, int], wait_s: int
) -> None:
    with as_client(call, pays=True) as client:
        known = Known.of(wallet_of(client.book, wallet))
        with synced_wallet(call.output.report, client.party.datadir, known, client.party) as found:
            old = _waiting(found, txid)
            begun = found.payments.replacing(old.txid, cancels=purpose is Purpose.CANCEL)
            if begun is None or (begun.txid == old.txid and _is_above(speed[0], old)):
                begun = _begin_replacement(client, found, old, purpose, speed)
            settle(client, found, begun, call.output, wait_s=wait_s)


def _is_above(fee: str, old: _Waiting) -> bool:
    """Return True if --fee is above the rate of `old`: a replacement that peers dropped is then raised."""
    return bool(fee) and parse_rate(fee) * old.vsize > old.fee_sats * 1000


def _begin_replacement(
    client: ClientSession, found: SyncedWallet, old: _Waiting, purpose: Purpose, speed: tuple[str, int]
) -> PendingPayment:
    _check_alone(found, old)
    paid = found.payments.of(old.txid)
    leaf = "" if paid is None else paid.leaf
    offline = paid is not None and found.payments.is_offline(paid)
    terms = terms_of(found, rate_of(found, *speed), leaf, offline=offline)
    meant = PaymentKey(purpose, (old.txid.hex(),), leaf)
    if paid is not None and purpose is Purpose.BUMP:
        meant = paid.meant  # a bumped payment is still the same payment
    with enough(found, old.coins):
        if purpose is Purpose.BUMP:
            draft = _bumped(found, old, terms, everything=meant.sweeps)
        else:
            draft = send_all(terms, old.coins, terms.wallet.script(terms.change))
    begun = begin(client, found, str(meant), _dearer(old, terms, draft), replaces=old.txid)
    if offline:
        found.payments.note_offline(begun)
    return begun


@click.command()
@common
@passphrase_options
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--most", type=click.IntRange(2, 1700), default=200, show_default=True, help="Coins in one go.")
@click.option("--fee", default="", help="The fee rate, such as 1sat/vB.")
@click.option(
    "--within", type=click.IntRange(1, 1008), default=144, show_default=True, help="In so many blocks."
)
@click.option("--wait", default="10m", show_default=True, help="How long to follow it.")
def consolidate(call: Call, *, wallet: str, most: int, fee: str, within: int, wait: str) -> None:
    """Make one coin of many small ones while fees are low, so that later payments cost less."""
    wait_s = duration_s(wait, "--wait")
    with as_client(call, pays=True) as client:
        known = Known.of(wallet_of(client.book, wallet))
        with synced_wallet(call.output.report, client.party.datadir, known, client.party) as found:
            meant = str(PaymentKey(Purpose.CONSOLIDATE))
            begun = found.payments.open(meant)
            if begun is None:
                terms = terms_of(found, rate_of(found, fee, within))
                free = terms.worth([one.coin for one in found.free()])
                coins = sorted(free, key=lambda one: one.amount_sats)[:most]
                if len(coins) < 2:
                    raise UsageError("there are no two coins that are worth joining at this fee")
                with enough(found, coins):
                    draft = send_all(terms, coins, terms.wallet.script(terms.change))
                begun = begin(client, found, meant, draft)
            settle(client, found, begun, call.output, wait_s=wait_s)
