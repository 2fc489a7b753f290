"""Build a rescue transaction, which sweeps a wallet's coins to an address that its policies list under `rescue`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from assent._client.backups import export_backup
from assent._client.channel_overview import stored_channel_wallets
from assent._client.payment_state.machine import PaymentState
from assent._client.payment_state.model import Attempt
from assent._client.payments.coins import classify
from assent._client.records import wallet_of, wallets_of_client
from assent._client.rescue_events import ChainScanned, ChannelsLeftOut, CoinsDeferred, CoinsLeftOut
from assent._client.state import KnownWallet, SyncedWallet, synced_wallet
from assent.events import Progress
from assent.node import Node
from cluster.admin.replies import NodeWallet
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
from cluster.errors import StateError, UsageError
from cluster.members.copies import open_backup
from cluster.messages.states import Stage
from cluster.process.config import read_config
from cluster.process.party import opened
from cluster.records.payments import PaymentKind
from cluster.settings.user_files import read_user_file
from cluster.storage.datadir import DataDir
from cluster.wallets.backup import Backup
from cluster.wallets.channel_wallet import is_channel_scheme
from cluster.wallets.wallet import Wallet
from policy.profile.wording import sats
from taproot import Coin, address_to_script

__all__ = [
    "RescuedWallet",
    "Sweep",
    "build_sweep",
    "list_coins",
    "report_channel_wallets",
    "wallet_to_rescue",
]

_MAX_SCAN_BYTES = 16 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class RescuedWallet:
    """A wallet whose funds are to be swept to safety in an emergency. `name` is the wallet's name on this
    device.

    `rescue_addresses` lists the destinations that this node's policy allows. A client has no policy, so there
    the list is empty.
    """

    name: str
    backup: Backup
    wallet: Wallet
    rescue_addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Sweep:
    """An unsigned transaction that moves a wallet's coins to a safe address in an emergency.

    Attributes:
        swept: the number of coins that the transaction spends.
        deferred: the number of coins that did not fit, and need another transaction.
        left_out: why each remaining coin was skipped, by outpoint. It is unspendable, or not this
            wallet's.
        stranded: how many of the skipped coins belong to this wallet.
    """

    psbt: bytes
    swept: int
    deferred: int
    left_out: Mapping[str, str]
    stranded: int


def wallet_to_rescue(datadir: DataDir, name: str) -> RescuedWallet:
    """Load a wallet from a client or a running node. Raise StateError if it cannot hold funds yet."""
    exported = export_backup(datadir, name)
    name = exported.name
    backup, wallet = open_backup(exported.content)
    if exported.stage not in {Stage.COPIED, Stage.COMPLETE}:
        raise StateError(
            f"wallet {name} is still being created, so it holds no funds", code="wallet-incomplete"
        )
    addresses: tuple[str, ...] = ()
    if read_config(datadir).role == "client":
        with opened(datadir, "client") as party:
            used = KnownWallet.of(wallet_of(wallets_of_client(party), name)).used
    else:
        summary: NodeWallet = next(summary for summary in Node(datadir).wallets() if summary.name == name)
        used, addresses = (summary.next_receive, summary.next_change), tuple(summary.rescue)
    return RescuedWallet(name, backup, wallet.with_acks().with_used(*used), addresses)


def report_channel_wallets(datadir: DataDir, rescued: str, progress: Progress) -> None:
    """Report each channel wallet of a client or a running node, since no rescue reaches the coins in channels."""
    if read_config(datadir).role == "client":
        names = list(stored_channel_wallets(datadir))
    else:
        names = [wallet.name for wallet in Node(datadir).wallets() if is_channel_scheme(wallet.scheme)]
    for name in names:
        progress(ChannelsLeftOut(name, is_rescued=name == rescued))


def list_coins(
    datadir: DataDir,
    wallet: Wallet,
    scan_file: Path | None,
    typed: Sequence[str],
    rate_kvb: int,
    progress: Progress,
) -> Sequence[Listed]:
    """Return the coins to consider for an emergency sweep.

    The user can supply them as `scan_file` (output of Bitcoin Core's `scantxoutset`) and as command-line values
    in `typed`. If the user supplies neither, the coins are fetched from the chain backend. They depend on
    `rate_kvb` only while an earlier rescue is unconfirmed.
    """
    scan = (
        Scan((), None)
        if scan_file is None
        else read_scan(read_user_file(scan_file, max_bytes=_MAX_SCAN_BYTES))
    )
    listed = [*scan.coins, *(read_coin(text, wallet.public.network) for text in typed)]
    if listed:
        return listed
    if scan_file is not None:
        height = "" if scan.height is None else f" up to block {scan.height}"
        raise UsageError(
            f"{scan_file}: Bitcoin Core found no coin of this wallet{height}", code="wallet-empty"
        )
    return _coins_on_chain(datadir, wallet, rate_kvb, progress)


def build_sweep(
    rescued: RescuedWallet,
    listed: Sequence[Listed],
    to: str,
    rate_kvb: int,
    max_coins: int,
    progress: Progress,
) -> Sweep:
    """Build an emergency sweep: one transaction that sends the wallet's `listed` coins to the address `to`.

    At most `max_coins` coins are spent, largest first. `to` may be empty if the node's policy names exactly one
    rescue address. Raise UsageError if none of the coins can be spent.
    """
    if not listed:
        raise UsageError("this wallet has no coins to rescue", code="wallet-empty")
    own, foreign = own_coins(rescued.wallet, listed)
    left_out = {str(coin.outpoint): "does not belong to this wallet" for coin in foreign}
    left_out |= _unspendable(own, listed, cost_sats(rescued.wallet, rate_kvb))
    if left_out:
        progress(CoinsLeftOut(left_out))
    spendable = tuple(coin for coin in own if str(coin.outpoint) not in left_out)
    if not own:
        raise UsageError("none of these coins belongs to this wallet", code="coins-foreign")
    if not spendable:
        raise UsageError(
            "none of these coins can be sent now: each is immature or worth less than its fee",
            code="coins-unspendable",
        )
    if len(spendable) > max_coins:
        progress(CoinsDeferred(len(spendable), max_coins))
    inputs = spendable[:max_coins]
    psbt = sweep(rescued.wallet, inputs, _destination(rescued, to), rate_kvb)
    return Sweep(psbt, len(inputs), len(spendable) - len(inputs), left_out, len(own) - len(spendable))


def _coins_on_chain(datadir: DataDir, wallet: Wallet, rate_kvb: int, progress: Progress) -> list[Listed]:
    with synced_wallet(progress, datadir, KnownWallet(wallet, wallet.next_indexes)) as synced:
        if synced.tip is None:
            raise UsageError(
                "no chain backend is available to find the coins; give each with --coin, or give --coins FILE with "
                f"the output of {scan_command(wallet)}",
                code="coins-needed",
            )
        progress(ChainScanned(synced.tip.height))
        state = synced.ledger.state()
        coins = _unspent(synced, state)
        has_more = any(not coin.ripe_at and coin.amount_sats > cost_sats(wallet, rate_kvb) for coin in coins)
        earlier = _broadcast_rescue(state)
        if earlier is None or (has_more and rate_kvb <= earlier.record.rate_kvb):
            return coins
        # The command repeats that rescue, or raises its fee.
        inputs = filter(None, map(synced.book.coin, sorted(earlier.inputs)))
        return [
            Listed(coin.outpoint, wallet.public.script(coin.path), coin.amount_sats, 0) for coin in inputs
        ]


def _unspent(wallet: SyncedWallet, state: PaymentState) -> list[Listed]:
    """Return all UTXOs, frozen or reserved or not, as if no payment existed that has not left this device."""
    released = [
        payment
        for payment in state.holders()
        if not any(
            attempt.was_broadcast if payment.record.kind is PaymentKind.RESCUE else attempt.was_offered
            for attempt in payment.attempts
        )
    ]
    return [
        Listed(
            utxo.coin.outpoint,
            wallet.book.wallet.script(utxo.coin.path),
            utxo.coin.amount_sats,
            utxo.height + MATURITY if utxo.minted and not utxo.ripe else 0,
        )
        for utxos in classify(wallet, state, released).by_use.values()
        for utxo in utxos
    ]


def _broadcast_rescue(state: PaymentState) -> Attempt | None:
    """Return the newest rescue transaction that was broadcast and is unconfirmed, or None."""
    rescues = (payment for payment in state.holders() if payment.record.kind is PaymentKind.RESCUE)
    sent = [attempt for payment in rescues for attempt in state.exposed(payment) if attempt.was_broadcast]
    return sent[-1] if sent else None


def _unspendable(own: Sequence[Coin], listed: Sequence[Listed], input_fee_sats: int) -> dict[str, str]:
    """Return the reason for each coin that is immature or worth less than its fee, by outpoint."""
    mature_at, reasons = {coin.outpoint: coin.ripe_at for coin in listed}, {}
    for coin in own:
        if height := mature_at[coin.outpoint]:
            reasons[str(coin.outpoint)] = f"is an immature coinbase output, spendable from block {height}"
        elif coin.amount_sats <= input_fee_sats:
            reasons[str(coin.outpoint)] = (
                f"holds {sats(coin.amount_sats)}, but spending it costs {sats(input_fee_sats)}"
            )
    return reasons


def _destination(rescued: RescuedWallet, to: str) -> bytes:
    """Return the output script of `to`, or of the policy's only rescue address if `to` is empty."""
    addresses, network = rescued.rescue_addresses, rescued.wallet.public.network
    if not to and len(addresses) > 1:
        raise UsageError(
            f"the policy has several rescue addresses; choose one with --to ({', '.join(addresses)})",
            code="rescue-address-needed",
        )
    to = to or next(iter(addresses), "")
    if not to:
        raise UsageError(
            "--to is required: give the address that the nodes' policies list under `rescue`",
            code="rescue-address-needed",
        )
    try:
        return (
            bytes.fromhex(to.removeprefix("script:"))
            if to.startswith("script:")
            else address_to_script(to, network)
        )
    except ValueError:
        raise UsageError(
            f"--to {to[:100]}: not a valid {network.value} address", code="invalid-address"
        ) from None
