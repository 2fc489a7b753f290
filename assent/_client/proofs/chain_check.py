"""Check a proof of reserves against the chain. This needs no wallet and no data directory."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

from msgspec import Struct

from assent._client.backend.sync_progress import SyncProgress
from assent._client.proofs.checking import check_signatures, check_total, invalid
from assent._client.proofs.events import CoinsSought
from assent._client.proofs.proof_file import ProvenCoin, ReservesProof
from assent.events import Progress
from chain.source import ChainFault, Source, Tip
from cluster.devices.sweep import MATURITY
from cluster.errors import ChainError, Refused
from cluster.io.walletdb.backend_config import BackendConfig, NodeBackend
from cluster.io.walletdb.backends import connect_backends
from taproot import Network, OutPoint
from taproot.scripts import address_to_script

__all__ = ["ChainAccess", "CheckedReserves", "SpentCoin", "check_reserves", "look_up"]


@dataclass(frozen=True, slots=True)
class ChainAccess:
    """The chain backends to ask, or none for public nodes. Without `headers_file`, the headers are not kept."""

    backends: tuple[BackendConfig, ...] = ()
    socks: str = ""
    headers_file: Path | None = None


class SpentCoin(Struct, frozen=True):
    """A coin of a proof that the transaction `spent_by` has spent since, in the block at `height`."""

    coin: str
    address: str
    sats: int
    spent_by: str
    height: int


class CheckedReserves(Struct, frozen=True):
    """A valid proof of reserves. `proven_sats` were unspent at its block, and `unspent_sats` of them at the tip.

    `immature_sats` of them are coinbase outputs that cannot be spent yet, at the tip.
    """

    network: Network
    message: str
    height: int
    block_hash: str
    block_time_s: int
    addresses: int
    coins: int
    proven_sats: int
    unspent_sats: int
    immature_sats: int
    spent_since: tuple[SpentCoin, ...]
    tip_height: int
    tip_time_s: int
    backend: str


@dataclass(slots=True)
class _Seen:
    """What blocks show of the listed coins: (height, script, sats) of each, and (height, txid) of its spend."""

    created: dict[OutPoint, tuple[int, bytes, int]] = field(default_factory=dict)
    spent: dict[OutPoint, tuple[int, bytes]] = field(default_factory=dict)
    minted: set[OutPoint] = field(default_factory=set)


def check_reserves(
    progress: Progress, proof: ReservesProof, access: ChainAccess, network: Network | None = None
) -> CheckedReserves:
    """Verify a proof of reserves, which must be for `network` if that is given.

    Raises:
        Refused: the proof is wrong.
        ChainError: nothing wrong was found, but the backend cannot confirm the coins.
    """
    check_signatures(progress, proof, network)
    try:
        with _connected(progress, proof.network, access) as source:
            checked = look_up(progress, proof, source)
    except ChainError:
        check_total(proof)
        raise
    check_total(proof)  # last, since the chain can name the coin whose amount is wrong
    return checked


@contextmanager
def _connected(progress: Progress, network: Network, access: ChainAccess) -> Iterator[Source]:
    if network is Network.REGTEST and not access.backends:
        raise ChainError(_unchecked("regtest has no public nodes"), code="backend-needed")
    with ExitStack() as stack:
        headers = access.headers_file or Path(stack.enter_context(TemporaryDirectory())) / "headers.sqlite3"
        try:
            source = connect_backends(
                headers, network.value, access.backends, access.socks, SyncProgress(progress)
            )
            yield stack.enter_context(closing(source))
        except ChainFault as fault:
            reason = f"the chain backend failed: {fault}{_other_form(access.backends)}"
            raise ChainError(_unchecked(reason), code="backend-unreachable") from None


def _other_form(backends: tuple[BackendConfig, ...]) -> str:
    """`assent chain test` names an Electrum server by HOST:PORT alone, which in an option means a Bitcoin node."""
    if len(backends) != 1 or not isinstance(backends[0], NodeBackend):
        return ""
    where = backends[0].where
    return (
        f"; for an Electrum server, such as `assent regtest`, write --chain tcp://{where} (ssl:// with TLS)"
    )


def look_up(progress: Progress, proof: ReservesProof, source: Source) -> CheckedReserves:
    """Find the block and every coin of a proof whose signatures are checked. Raises as `check_reserves`."""
    tip = source.follow()
    _check_block(proof, source, tip)
    scripts = {funded.address: address_to_script(funded.address, proof.network) for funded in proof.addresses}
    listed = [(funded.address, coin) for funded in proof.addresses for coin in funded.coins]
    first = max(source.first, min(proof.block.height, *(coin.height for _, coin in listed)))
    progress(CoinsSought(len(listed), first, tip.height, source.where))
    seen = _scan(source, list(scripts.values()), {coin.outpoint for _, coin in listed}, first, tip.height)
    if source.block_at(tip.height) != tip.hash:
        raise ChainError(
            _unchecked("the chain was reorganised meanwhile; check again"), code="proof-unchecked"
        )
    for address, coin in listed:
        if coin.outpoint in seen.created or coin.height >= max(source.first, source.stored_from):
            _check_coin(coin, address, scripts[address], seen, proof.block.height)
    if unknown := next((coin for _, coin in listed if coin.outpoint not in seen.created), None):
        raise ChainError(_unchecked(_why_unseen(unknown, source)), code="proof-unchecked")
    return _result(proof, source, tip, seen)


def _why_unseen(coin: ProvenCoin, source: Source) -> str:
    if coin.height < source.first:
        return (
            f"the coin {coin.outpoint} is in block {coin.height}, and Assent reads no block before {source.first}; "
            "look it up with another tool, or have the owner move it and prove again"
        )
    return (
        f"{source.where} does not have block {coin.height}, with the coin {coin.outpoint}; "
        "use a backend that is not pruned"
    )


def _check_block(proof: ReservesProof, source: Source, tip: Tip) -> None:
    block = proof.block
    if not source.first <= block.height <= tip.height:
        raise ChainError(
            _unchecked(
                f"it is for block {block.height}, and {source.where} has only blocks {source.first} to {tip.height}"
            ),
            code="proof-unchecked",
        )
    if source.block_at(block.height) != bytes.fromhex(block.hash):
        raise Refused(
            invalid(f"its block {block.height} ({block.hash}) is not in the best chain; ask for a new proof"),
            code="proof-block",
        )


def _scan(source: Source, scripts: list[bytes], wanted: set[OutPoint], first: int, last: int) -> _Seen:
    seen, txids = _Seen(), {outpoint.txid for outpoint in wanted}
    for height, transactions in source.blocks(scripts, first, last):
        for tx in transactions:
            for outpoint in wanted.intersection(tx.spends):
                seen.spent[outpoint] = height, tx.txid
            for vout, (script, sats) in enumerate(tx.pays if tx.txid in txids else ()):
                # A pruned node gives an empty script for an output that it does not list.
                if script and (outpoint := OutPoint(tx.txid, vout)) in wanted:
                    seen.created[outpoint] = height, script, sats
                    if tx.minted:
                        seen.minted.add(outpoint)
    return seen


def _check_coin(coin: ProvenCoin, address: str, script: bytes, seen: _Seen, block_height: int) -> None:
    name = f"the coin {coin.outpoint}"
    if coin.outpoint not in seen.created:
        raise Refused(
            invalid(f"{name} does not exist at {address} in block {coin.height}"), code="proof-coin-missing"
        )
    height, paid_script, sats = seen.created[coin.outpoint]
    if paid_script != script:
        raise Refused(invalid(f"{name} is at another address than {address}"), code="proof-coin-address")
    if sats != coin.sats:
        raise Refused(invalid(f"{name} holds {sats:,} sat, not {coin.sats:,}"), code="proof-amount")
    if height > block_height:
        raise Refused(
            invalid(f"{name} was created in block {height}, after the proof's block {block_height}"),
            code="proof-coin-later",
        )
    if height != coin.height:
        raise Refused(
            invalid(f"{name} is in block {height}, not in block {coin.height}"), code="proof-coin-missing"
        )
    if (spend := seen.spent.get(coin.outpoint)) is not None and spend[0] <= block_height:
        raise Refused(
            invalid(f"{name} was spent in block {spend[0]}, and the proof is for block {block_height}"),
            code="proof-coin-spent",
        )


def _result(proof: ReservesProof, source: Source, tip: Tip, seen: _Seen) -> CheckedReserves:
    spent = tuple(
        SpentCoin(str(coin.outpoint), funded.address, coin.sats, spend[1][::-1].hex(), spend[0])
        for funded in proof.addresses
        for coin in funded.coins
        if (spend := seen.spent.get(coin.outpoint)) is not None
    )
    minted = (seen.created[outpoint] for outpoint in seen.minted - seen.spent.keys())
    return CheckedReserves(
        network=proof.network,
        message=proof.message,
        height=proof.block.height,
        block_hash=proof.block.hash.lower(),
        block_time_s=source.time_at(proof.block.height),
        addresses=len(proof.addresses),
        coins=proof.coin_count,
        proven_sats=proof.total_sats,
        unspent_sats=proof.total_sats - sum(coin.sats for coin in spent),
        immature_sats=sum(sats for height, _, sats in minted if tip.height + 1 < height + MATURITY),
        spent_since=spent,
        tip_height=tip.height,
        tip_time_s=tip.time_s,
        backend=source.where,
    )


def _unchecked(reason: str) -> str:
    return f"the signatures are valid, but the coins are not checked: {reason}"
