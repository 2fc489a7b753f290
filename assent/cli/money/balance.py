"""`assent balance`, `coins` and `history`: what a wallet holds, and how it came to that."""

from __future__ import annotations

import time
from datetime import datetime

import click

from assent._client.broadcast import send_signed
from assent._client.state import SyncedWallet, synced_wallet
from assent.cli.call import Call, common
from assent.cli.known_wallet import known_wallet
from cluster.errors import one_line
from cluster.walletdb.database import Moved
from policy.profile.wording import remaining, sats

__all__ = ["as_of", "balance", "coins", "history"]


def as_of(found: SyncedWallet) -> tuple[dict[str, object], str]:
    """How new this is, for scripts and in words."""
    height = found.book.height
    facts: dict[str, object] = {
        "height": max(height, 0),
        "online": found.tip is not None,
        "trouble": found.trouble,
    }
    if found.tip is None:
        known = f"as of block {height:_}; nothing newer is known" if height >= 0 else "nothing is known yet"
        return facts, one_line(f"{known}: {found.trouble}")
    age_ms = max(0, int(time.time()) - found.tip.time_s) * 1000
    return {**facts, "tip_time": found.tip.time_s}, f"as of block {height:_}, {remaining(age_ms)} old"


@click.command()
@common
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
def balance(call: Call, *, wallet: str) -> None:
    """Show what a wallet holds."""
    datadir = call.locate("client")
    with synced_wallet(call.output.report, datadir, known_wallet(datadir, wallet)) as found:
        ready, waits = found.book.totals()
        age, words = as_of(found)
        call.output.talk(words)
        more = f"; {sats(waits)} more waits for the chain" if waits else ""
        facts = {"wallet": found.known.wallet.charter.name, "ready_sats": ready, "waiting_sats": waits, **age}
        call.output.give(facts, f"{sats(ready)}{more}")


@click.command()
@common
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
def coins(call: Call, *, wallet: str) -> None:
    """List the coins of a wallet."""
    datadir = call.locate("client")
    with synced_wallet(call.output.report, datadir, known_wallet(datadir, wallet)) as found:
        promised, public = found.payments.promised(), found.known.wallet.public
        names, frozen = found.labels.of("addr") | found.labels.of("output"), found.labels.frozen()
        age, words = as_of(found)
        call.output.talk(words)
        shown = [
            {
                "coin": str(one.coin.outpoint),
                "sats": one.coin.amount_sats,
                "address": (address := public.address(one.coin.path)),
                "label": names.get(str(one.coin.outpoint)) or names.get(address, ""),
                "frozen": str(one.coin.outpoint) in frozen,
                "confirmations": one.confirmations,
                "ready": one.ripe,
                "promised": one.coin.outpoint in promised,
            }
            for one in found.book.coins()
        ]
        lines = [
            f"{one['coin']}  {sats(int(str(one['sats'])))}  {one['confirmations']} confirmations"
            + _named(str(one["label"]))
            + ("  (frozen)" if one["frozen"] else "")
            + ("  (in a payment that is asked for)" if one["promised"] else "")
            for one in shown
        ]
        call.output.give({"coins": shown, **age}, "\n".join(lines) or "no coins")


@click.command()
@common
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
def history(call: Call, *, wallet: str) -> None:
    """List what came and went, the newest last; a payment that is signed and was not sent is sent now."""
    datadir = call.locate("client")
    with synced_wallet(call.output.report, datadir, known_wallet(datadir, wallet)) as found:
        age, words = as_of(found)
        call.output.talk(words)
        send_signed(found)
        moved, names = found.book.history(), found.labels.of("tx")
        unfinished = [
            {"txid": one.txid[::-1].hex(), "state": one.state.value} for one in found.payments.unfinished()
        ]
        for left in unfinished:
            call.output.talk(
                f"{left['txid']} is {left['state']}, and not known to be on the network: the command that began it "
                "goes on"
            )
        shown = [
            {
                "txid": one.txid[::-1].hex(),
                "sats": one.change_sats,
                "fee_sats": one.fee_sats,
                "height": one.height or None,
                "time": one.at_s,
                "label": names.get(one.txid[::-1].hex(), ""),
            }
            for one in moved
        ]
        unsent = found.payments.unsent()
        lines = [
            _line(one, one.txid in unsent) + _named(names.get(one.txid[::-1].hex(), "")) for one in moved
        ]
        call.output.give(
            {"history": shown, "unfinished": unfinished, **age}, "\n".join(lines) or "nothing yet"
        )


def _named(label: str) -> str:
    return f"  “{one_line(label)}”" if label else ""


def _line(one: Moved, is_unsent: bool) -> str:
    when = f"{datetime.fromtimestamp(one.at_s).astimezone():%Y-%m-%d %H:%M}"
    status = "signed; not known to be on the network" if is_unsent else "waits for a block"
    waits = "" if one.height else f"  ({status})"
    return f"{when}  {one.change_sats:+_}sat  {one.txid[::-1].hex()}{waits}"
