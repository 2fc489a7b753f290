"""`assent rescue`: give a wallet up, and send everything it holds where its policies said beforehand."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

import click

from assent._client.backups import export_backup
from assent._client.records import book_of, wallet_of
from assent._client.signing import SigningResult, ask
from assent._client.state import Known, synced_wallet
from assent._client.sync_progress import SyncProgress
from assent._client.values import duration_s
from assent._client.verdicts import Verdicts, outcome_error, report_news, send_used
from assent._client.wallet_list import list_wallets
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from assent.cli.psbt_files import PsbtFile
from assent.cli.sign import give_partly
from chain.source import ChainFault, NoEvidence, Seen
from cluster.admin.replies import NodeWallet
from cluster.devices.asked import Asked, same_request
from cluster.devices.client_views import SigningView
from cluster.devices.replaced import signed_before
from cluster.devices.sweep import (
    MATURITY,
    Listed,
    Scan,
    cost_sats,
    own_coins,
    read_coin,
    read_scan,
    scan_command,
    sweep,
)
from cluster.errors import ConfigError, StateError, UsageError, Waiting
from cluster.messages.kinds import NO_ID, Request, SignedMessage
from cluster.messages.states import Stage
from cluster.process.config import read_config
from cluster.process.device_connection import now
from cluster.process.party import opened, read_own_part
from cluster.process.rescue_connection import RescueConnection
from cluster.requests.bad_request import BadRequest
from cluster.requests.subject import Subject, read_once
from cluster.settings.brought import read_brought
from cluster.storage.datadir import DataDir
from cluster.storage.files import write_public
from cluster.walletdb.backends import reach
from cluster.walletdb.database import WalletDb
from cluster.wallets.backup import Backup, read_backup
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Earlier, Unusual
from policy.profile.spend_words import describe as describe_spend
from policy.profile.units import RATE, NotAQuantity
from policy.profile.wording import sats
from taproot import Coin, Network, SignedTransaction, address_to_script

__all__ = ["rescue"]

MAX_LIST_BYTES = 16 * 1024 * 1024

MAX_NAMED = 20
"""How many of the coins that are left out are named one by one."""


@click.command()
@common
@passphrase_options
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option(
    "--coins", type=click.Path(path_type=Path), help="What Bitcoin Core's `scantxoutset` printed (JSON)."
)
@click.option("--coin", "single", multiple=True, help="One coin: TXID:INDEX,ADDRESS,50_000sat (repeat it).")
@click.option("--to", default="", help="The rescue address (default: the one in this node's policy).")
@click.option("--fee-rate", default="", help="Such as 5sat/vB.")
@click.option("--most", type=click.IntRange(1, 250), default=50, show_default=True, help="Coins in one go.")
@click.option(
    "--listen", default="", help="Gather the nodes here, tcp://ADDRESS:PORT: no coordinator is left."
)
@click.option("--out", type=click.Path(path_type=Path), help="Write the unsigned PSBT here, and ask nobody.")
@click.option(
    "--psbt",
    "committed",
    type=click.Path(path_type=Path),
    help="With --listen: that PSBT, once whoever is no node has added its nonces; then no coins are named.",
)
@click.option("--timeout", default="30m", show_default=True, help="How long to wait for the owners.")
def rescue(
    call: Call,
    *,
    wallet: str,
    coins: Path | None,
    single: tuple[str, ...],
    to: str,
    fee_rate: str,
    most: int,
    listen: str,
    out: Path | None,
    committed: Path | None,
    timeout: str,
) -> None:
    """Send everything to the address that the policies name under `rescue`, even while the wallet is frozen.

    At a client it asks through the coordinator. With --listen (at a client or beside a running node) it gathers the
    nodes itself, and can do nothing else; each node must be started with `assent node run --rescue NAME=tcp://...`.
    Every node asks its owner. The coins are found on the chain, and the transaction is sent there; where no Bitcoin
    node can be reached, tell it the coins.

    Where a participant that is no node must sign too, it commits first and signs last: write the PSBT with --out, give
    it to them (`assent psbt export`), and what comes back to --psbt. `assent psbt import` ends it.
    """
    datadir, timeout_s = call.locate("client"), duration_s(timeout, "--timeout")
    role = read_config(datadir).role
    has_coins = coins is not None or bool(single)  # without any, even a node says how to list them
    if role not in {"client", "node"} or (role == "node" and has_coins and not listen and out is None):
        raise UsageError(
            "a rescue begins at a client; or at a node with --listen, which gathers the others itself"
        )
    if committed is not None and (not listen or coins is not None or single or out is not None):
        raise UsageError(
            "--psbt goes with --listen, and names the coins; at a client, `assent sign` asks for it"
        )
    name, backup, found = _wallet(datadir, role, wallet)
    facts: dict[str, object] = {}
    if committed is not None:
        brought = PsbtFile.read(committed)
    else:
        rate = _rate(fee_rate)
        listed = _listed(call, datadir, found, coins, single)
        chosen = _coins(call, found, listed, rate, most)
        psbt = sweep(found, chosen.now, _script(datadir, role, name, to, found.public.network), rate)
        facts = {"coins": len(chosen.now), "left": chosen.later, "left_out": chosen.left_out}
        facts["stay"] = chosen.stay
        if out is not None:
            write_public(out, psbt, replace=False)
            call.output.give({"wallet": name, "psbt": str(out), **facts}, str(out))
            return
        brought = PsbtFile(Path("rescue.psbt"), psbt, "binary")
    if not listen:
        _give(call, found, *_through_coordinator(call, found, brought.psbt, timeout_s), facts)
        return
    if committed is not None and (went_out := brought.beside("cosign")).exists():
        raise UsageError(f"{went_out} is with whoever signs last: `assent psbt import` takes what comes back")
    view, verdicts = _gather(call, datadir, backup, found, brought.psbt, listen, timeout_s)
    if view.final is None:
        give_partly(call, SigningResult.of(view, verdicts), brought, None, Unusual.of(view.subject.spend, ()))
    else:
        facts = facts or {"coins": len(view.subject.spend.inputs), "left": 0, "left_out": {}, "stay": 0}
        _give(call, found, view.final, verdicts, facts)


def _wallet(datadir: DataDir, role: str, name: str) -> tuple[str, Backup, Wallet]:
    """What holds the coins, as it is kept here; StateError where that is only in the making."""
    exported = export_backup(datadir, name)
    name, stage, file = exported.name, exported.stage, exported.content
    backup, found = read_backup(file)
    if stage not in {Stage.COPIED, Stage.COMPLETE}:
        raise StateError(f"wallet {name} is only in the making, so it holds nothing")
    return name, backup, found.with_acks().having_used(*_addresses_used(datadir, role, name))


def _rate(text: str) -> int:
    try:
        return RATE.parse(text)
    except NotAQuantity as wrong:
        raise UsageError(f"--fee-rate {text[:40]}: {wrong}; write it such as 5sat/vB") from None


@dataclass(frozen=True, slots=True)
class _Chosen:
    """The coins to move now, the largest first, how many are for another time, and which are left out and why.

    Of those, `stay` are this wallet's, and stay behind.
    """

    now: tuple[Coin, ...]
    later: int
    left_out: dict[str, str]
    stay: int


def _listed(
    call: Call, datadir: DataDir, wallet: Wallet, file: Path | None, single: tuple[str, ...]
) -> Sequence[Listed]:
    """The coins that a person names, or else those that the chain has."""
    scan = Scan((), None) if file is None else read_scan(read_brought(file, max_bytes=MAX_LIST_BYTES))
    listed = [*scan.coins, *(read_coin(text, wallet.public.network) for text in single)]
    if listed:
        return listed
    if file is not None:
        where = "" if scan.height is None else f" up to block {scan.height}"
        raise UsageError(f"{file}: Bitcoin Core found no coin of this wallet{where}")
    with synced_wallet(call.output.report, datadir, Known(wallet, wallet.next_indexes)) as found:
        if found.tip is None:
            how = f"--coins FILE, the output of {scan_command(wallet)}, or --coin for each"
            raise UsageError(f"say which coins there are: {how}")
        call.output.talk(f"  the chain up to block {found.tip.height:_}")
        return [
            Listed(
                one.coin.outpoint,
                wallet.public.script(one.coin.path),
                one.coin.amount_sats,
                one.height + MATURITY if one.minted and not one.ripe else 0,
            )
            for one in found.book.coins()
        ]


def _coins(call: Call, wallet: Wallet, listed: Sequence[Listed], rate: int, most: int) -> _Chosen:
    if not listed:
        raise UsageError("this wallet holds nothing")
    own, strangers = own_coins(wallet, listed)
    ripe_at, cost = {one.outpoint: one.ripe_at for one in listed}, cost_sats(wallet, rate)
    why = {str(one.outpoint): "is no coin of this wallet" for one in strangers}
    for coin in own:
        if ripe_at[coin.outpoint]:
            why[str(coin.outpoint)] = (
                f"was mined lately: it can be sent from block {ripe_at[coin.outpoint]} on"
            )
        elif coin.amount_sats <= cost:
            why[str(coin.outpoint)] = f"holds {sats(coin.amount_sats)}, and to send it costs {sats(cost)}"
    for outpoint, reason in islice(why.items(), MAX_NAMED):
        call.output.talk(f"  {outpoint} {reason}: left out")
    if len(why) > MAX_NAMED:
        call.output.talk(f"  and {len(why) - MAX_NAMED} more are left out (--json names all)")
    worth = tuple(coin for coin in own if str(coin.outpoint) not in why)
    if not worth:
        raise UsageError(
            "none of these coins can be sent now" if own else "none of these coins is this wallet's"
        )
    if len(worth) > most:
        call.output.talk(f"  {len(worth)} coins: the {most} largest now, the rest once these are gone")
    return _Chosen(worth[:most], max(0, len(worth) - most), why, len(own) - len(worth))


def _addresses_used(datadir: DataDir, role: str, name: str) -> tuple[int, int]:
    """How many addresses of each branch were handed out, as far as it is known here."""
    if role == "client":
        with opened(datadir, "client") as party:
            known = wallet_of(book_of(party), name)
        assert known.wallet is not None  # wallet_of gives finished ones only
        receive, change = known.wallet.next_indexes
        return max(receive, known.next_address), change
    found = next(one for one in list_wallets(datadir) if one.name == name)
    return found.next_receive, found.next_change


def _script(datadir: DataDir, role: str, name: str, to: str, network: Network) -> bytes:
    """Where it all goes: what was said, or what this node's policy says."""
    if not to and role == "node":
        wallet = next(one for one in list_wallets(datadir) if one.name == name)
        known = wallet.rescue if isinstance(wallet, NodeWallet) else ()
        if len(known) > 1:
            raise UsageError(f"the policy names several places: choose with --to ({', '.join(known)})")
        to = known[0] if known else ""
    if not to:
        raise UsageError("--to: name the address that the nodes' policies have under `rescue`")
    try:
        return (
            bytes.fromhex(to.removeprefix("script:"))
            if to.startswith("script:")
            else address_to_script(to, network)
        )
    except ValueError:
        raise UsageError(f"--to {to[:100]}: this is no address of {network.value}") from None


def _tell(call: Call, subject: Subject, replaced: Sequence[Earlier] = ()) -> None:
    for line in describe_spend(subject.spend, replaced):
        call.output.talk(f"  {line}")
    call.output.talk("each owner looks at `assent pending` and approves")


def _through_coordinator(
    call: Call, wallet: Wallet, psbt: bytes, timeout_s: int
) -> tuple[SignedTransaction, Verdicts]:
    with as_client(call) as client:
        try:
            body = Request(psbt, "rescue", NO_ID)
            subject = read_once(wallet, body, client.party.part.identity)
            before = client.asked_before(subject.spend)
            _tell(call, subject, signed_before(before, subject.spend))
            earlier = same_request(before, subject, now().wall_ms)
            if earlier is not None and earlier.signed is not None:
                call.output.talk("this was signed before; here it is again")
                transaction = earlier.subject.finalise(earlier.signed)
                return SignedTransaction(transaction, subject.spend.txid), Verdicts(
                    client.party.need_roster()
                )
            view, verdicts = ask(client, subject, earlier, timeout_s, 24 * 3600)
        except BadRequest as bad:
            raise UsageError(f"the sweep makes no sense: {bad}{send_used(bad.code)}") from None
    if view.final is None:
        raise Waiting("a cosigner that is no node must sign as well: use `assent sign` with --out's PSBT")
    return view.final, verdicts


def _gather(
    call: Call, datadir: DataDir, backup: Backup, wallet: Wallet, psbt: bytes, listen: str, timeout_s: int
) -> tuple[SigningView, Verdicts]:
    """Have the nodes dial in here, and sign; the view has the transaction, or all parts but those of outsiders."""
    from cluster.transport import check_endpoint

    check_endpoint(listen, listen=True)
    config, roster = read_config(datadir), backup.read_roster()
    try:
        read_once(wallet, Request(psbt, "rescue", NO_ID), NO_ID)
    except BadRequest as bad:
        more = "; --out writes it, and --psbt takes what comes back" if bad.code == "cosigner-nonces" else ""
        raise UsageError(f"the nodes would refuse this: {bad}{more}") from None
    seed = call.unlock(datadir)
    keys = seed.keys(config.network)
    part = read_own_part(datadir, config)
    if keys.identity().public != part.identity or not roster.role_of(part.identity):
        raise ConfigError(f"{datadir.path}: this is nobody of the wallet's roster")
    verdicts = Verdicts(roster)
    with RescueConnection(backup.roster, roster, wallet, keys, listen) as line:
        call.output.talk(f"gathering at {line.where}; on each node's machine, its owner runs:")
        at = f"{config.name}=tcp://THIS-MACHINE:{line.where.rpartition(':')[2]}"
        call.output.talk(f"  assent node run --rescue {at}")
        if roster.people:
            call.output.talk("and a person whom the policy asks looks, and approves, at their own device:")
            call.output.talk(f"  assent requests --rescue {at}")
        subject = line.ask(psbt, 24 * 3_600_000)
        _tell(call, subject)
        call.output.talk(f"request {subject.request_id.hex()[:16]}")
        view = SigningView(Asked(subject, SignedMessage(b"", b""), 0), "open", nodes=line.nodes)

        def look() -> None:
            report_news(call.output.report, verdicts, view)

        line.wait(look, timeout_s)
        line.tell(view)
    if view.final is None and not view.parts:
        raise outcome_error(view, verdicts, listen, heard=True)
    return view, verdicts


def _sent(call: Call, wallet: Wallet, raw: bytes) -> bool:
    """Whether the network has it from here."""
    datadir = call.locate("client")
    config = read_config(datadir)
    try:
        source = reach(
            datadir.headers_file, config.network, config.chain, config.socks, SyncProgress(call.output.report)
        )
        try:
            source.send(raw)
        finally:
            source.close()
    except NoEvidence as fault:
        call.output.talk(f"  it may not have reached the network: {fault}")
        return False
    except ChainFault as fault:
        call.output.talk(f"  not sent from here: {fault}")
        return False
    with WalletDb.opened(datadir, wallet) as book:
        book.take([Seen.read(raw)])
    call.output.talk("signed and broadcast; it has happened once a block has it (`assent history`)")
    return True


def _give(
    call: Call, wallet: Wallet, final: SignedTransaction, verdicts: Verdicts, facts: Mapping[str, object]
) -> None:
    if not _sent(call, wallet, final.tx):
        call.output.talk("signed. Send this transaction to the network, with any wallet or block explorer:")
    if facts["left"]:
        call.output.talk(
            f"{facts['left']} coins are left: once this has confirmed, list the coins again, and go on"
        )
    if facts["stay"]:
        call.output.talk(
            f"{facts['stay']} coins STAY BEHIND, as said above: keep the wallet until they have gone too"
        )
    call.output.give(
        {
            "wallet": wallet.charter.name,
            "state": "final",
            "txid": final.txid_hex,
            "transaction": final.tx.hex(),
            **facts,
            "verdicts": verdicts.facts(),
        },
        final.tx.hex(),
    )
