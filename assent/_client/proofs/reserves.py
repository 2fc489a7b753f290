"""Prove a wallet's reserves: its confirmed coins at one block, with a signature of each funded address.

The stored requests are the only state. Their text names the block, so a repeat lists the same coins again.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from sqlite3 import DatabaseError

from msgspec import Struct

from assent._client.proofs.asking import (
    Asking,
    Withdrawn,
    claim_of,
    close_open,
    earlier_requests,
    is_open,
    renewing,
    sign_text,
    withdraw,
)
from assent._client.proofs.events import (
    BlockNotChecked,
    EarlierBlockKept,
    ProofStartedAgain,
    ReservesListed,
    ReservesOmit,
)
from assent._client.proofs.proof_file import (
    MAX_ADDRESSES,
    MAX_CHALLENGE_BYTES,
    MAX_COINS,
    FundedAddress,
    ProvenBlock,
    ProvenCoin,
    ReservesProof,
    ReservesText,
)
from assent._client.proofs.refusals import check_text, check_wallet
from assent._client.requests.activity import scanned_wallet
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet, backend_unreachable
from chain.headers import Headers
from cluster.devices.asked import ClientRequest
from cluster.errors import ChainError, UsageError
from cluster.io.presence import exists
from cluster.process.device_connection import now
from cluster.protocol.messages.spending.closing import WITHDRAWN
from cluster.protocol.requests.proof_requests import MAX_PATHS
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from taproot import WalletPath

__all__ = ["ProvenReserves", "check_challenge", "prove_reserves", "withdraw_reserves"]

_KEPT_MS = 7 * 86_400_000
"""How long after its requests have expired a proof still answers its challenge. Later, it would surprise."""


class ProvenReserves(Struct, frozen=True):
    """A signed proof of reserves. `content` is the file for `assent prove --check`, in JSON."""

    wallet: str
    message: str
    height: int
    block_hash: str
    block_time_s: int
    addresses: int
    coins: int
    total_sats: int
    by_key_path: bool
    request_ids: tuple[str, ...]
    content: str


@dataclass(frozen=True, slots=True)
class _Listing:
    """A wallet's coins at one block, by address, and the text that says so."""

    text: ReservesText
    coins: dict[WalletPath, list[ProvenCoin]]

    @property
    def coin_count(self) -> int:
        return sum(map(len, self.coins.values()))


def check_challenge(challenge: str) -> None:
    """Raise UsageError unless the text of a proof of reserves can hold this challenge."""
    if (size := len(challenge.encode(errors="surrogatepass"))) > MAX_CHALLENGE_BYTES:
        raise UsageError(
            f"the challenge has {size:,} bytes, and the limit is {MAX_CHALLENGE_BYTES}; ask for a shorter one",
            code="proof-text",
        )
    check_text(challenge)


def prove_reserves(
    client: ClientSession, wallet: SyncedWallet, challenge: str, asking: Asking
) -> ProvenReserves:
    """Sync the wallet, and have every funded address sign the challenge. A repeat continues with the same block."""
    check_challenge(challenge)
    check_wallet(wallet.known.wallet)
    wallet.sync()
    return renewing(client, partial(_prove, client, wallet, challenge), asking)


def _prove(client: ClientSession, wallet: SyncedWallet, challenge: str, asking: Asking) -> ProvenReserves:
    earlier = asking.usable(_earlier(client, wallet, challenge))
    if wallet.source is None:
        listing, block_time_s = _finished(client, wallet, earlier)
    else:
        listing = _continued(client, wallet, earlier) or _newest(wallet, challenge)
        block_time_s = wallet.source.time_at(listing.text.block.height)
    text, block = str(listing.text), listing.text.block
    close_open(client, [request for request in earlier if claim_of(request).text != text])
    _check_size(wallet, listing)

    def before_asking() -> None:
        asking.before_asking()
        _report(client, wallet, listing)

    reporting = replace(asking, before_asking=before_asking)
    signed = sign_text(client, scanned_wallet(wallet), text, listing.coins, earlier, reporting)
    if wallet.source is not None:
        _check_not_reorganised(wallet, block)
    public = wallet.known.wallet.public
    addresses = tuple(
        FundedAddress(public.address(path), signed.signatures[path], tuple(coins))
        for path, coins in sorted(listing.coins.items())
    )
    return ProvenReserves(
        wallet=wallet.known.wallet.charter.name,
        message=text,
        height=block.height,
        block_hash=block.hash,
        block_time_s=block_time_s,
        addresses=len(addresses),
        coins=listing.coin_count,
        total_sats=listing.text.total_sats,
        by_key_path=signed.by_key_path,
        request_ids=signed.request_ids,
        content=ReservesProof(1, public.network, text, block, addresses).encode().decode(),
    )


def withdraw_reserves(client: ClientSession, wallet: SyncedWallet, challenge: str) -> Withdrawn:
    """Withdraw the waiting requests of `prove_reserves` with this challenge. This needs no chain backend."""
    check_challenge(challenge)
    return withdraw(client, _earlier(client, wallet, challenge))


def _earlier(client: ClientSession, wallet: SyncedWallet, challenge: str) -> list[ClientRequest]:
    requests = earlier_requests(client, scanned_wallet(wallet), f"\nChallenge: {challenge}")
    texts = (ReservesText.parse(claim_of(request).text) for request in requests)
    return [it for it, text in zip(requests, texts, strict=True) if text and text.challenge == challenge]


def _continued(
    client: ClientSession, wallet: SyncedWallet, earlier: Sequence[ClientRequest]
) -> _Listing | None:
    """Return the listing of the latest proof with this challenge, or None if a new one is needed."""
    if not earlier or (text := ReservesText.parse(claim_of(earlier[-1]).text)) is None:
        return None
    latest = {claim_of(it).paths: it for it in earlier if claim_of(it).text == str(text)}.values()
    is_withdrawn = any(it.closed == WITHDRAWN and it.signed is None for it in latest)
    if is_withdrawn or not any(is_open(it) or it.signed is not None for it in latest):
        return None
    listing, height = _listing(wallet, text.block, text.challenge), text.block.height
    if now().wall_ms > earlier[-1].expires_at_ms + _KEPT_MS:
        reason = "is more than a week old"
    elif height > _tip_height(wallet):
        raise ChainError(
            f"the proof with this challenge is for block {height:,}, which the chain backend has not reached; "
            "try again later",
            code="proof-unchecked",
        )
    elif not _is_in_chain(wallet, text.block):
        reason = "is void, as a reorg has removed that block"
    elif listing.text != text:
        reason = "lists other coins than the wallet now finds there"
    else:
        if height != _tip_height(wallet):
            client.progress(
                EarlierBlockKept(height, wallet.online().time_at(height), _is_signed(listing, earlier))
            )
        return listing
    client.progress(ProofStartedAgain(height, reason))
    return None


def _finished(
    client: ClientSession, wallet: SyncedWallet, earlier: Sequence[ClientRequest]
) -> tuple[_Listing, int]:
    """Return the listing of a signed proof and its block's time, from what is stored. Raise ChainError without one."""
    text = ReservesText.parse(claim_of(earlier[-1]).text) if earlier else None
    file = client.party.datadir.headers_file
    if text is not None and exists(file) and now().wall_ms <= earlier[-1].expires_at_ms + _KEPT_MS:
        listing, block = _listing(wallet, text.block, text.challenge), text.block
        with suppress(DatabaseError), closing(Headers(file, text.network)) as headers:
            is_known = listing.text == text and headers.hash_at(block.height).hex() == block.hash
            if is_known and _is_signed(listing, earlier):
                client.progress(BlockNotChecked(block.height))
                return listing, headers.time_at(block.height)
    raise backend_unreachable(wallet.trouble)


def _is_signed(listing: _Listing, earlier: Sequence[ClientRequest]) -> bool:
    claims = (claim_of(request) for request in earlier if request.signed is not None)
    text = str(listing.text)
    return listing.coins.keys() == {path for claim in claims if claim.text == text for path in claim.paths}


def _tip_height(wallet: SyncedWallet) -> int:
    assert wallet.tip is not None  # the wallet is synced
    return wallet.tip.height


def _is_in_chain(wallet: SyncedWallet, block: ProvenBlock) -> bool:
    return wallet.online().block_at(block.height).hex() == block.hash


def _newest(wallet: SyncedWallet, challenge: str) -> _Listing:
    assert wallet.tip is not None  # the wallet is synced
    return _listing(wallet, ProvenBlock(wallet.tip.height, wallet.tip.hash.hex()), challenge)


def _listing(wallet: SyncedWallet, block: ProvenBlock, challenge: str) -> _Listing:
    coins: dict[WalletPath, list[ProvenCoin]] = {}
    total_sats = 0
    for coin, height in wallet.book.coins_at(block.height):
        proven = ProvenCoin(coin.outpoint.txid[::-1].hex(), coin.outpoint.vout, coin.amount_sats, height)
        coins.setdefault(coin.path, []).append(proven)
        total_sats += coin.amount_sats
    return _Listing(ReservesText(wallet.known.wallet.public.network, total_sats, block, challenge), coins)


def _check_size(wallet: SyncedWallet, listing: _Listing) -> None:
    name = wallet.known.wallet.charter.name
    if not listing.coins:
        raise ChainError(
            f"wallet {name} has no confirmed coins, so there are no reserves to prove", code="proof-no-coins"
        )
    if len(listing.coins) > MAX_ADDRESSES or listing.coin_count > MAX_COINS:
        raise UsageError(
            f"wallet {name} has {listing.coin_count:,} coins on {len(listing.coins):,} addresses, and a proof holds "
            f"at most {MAX_COINS:,} on {MAX_ADDRESSES:,}; merge some with `assent consolidate`",
            code="proof-too-large",
        )


def _report(client: ClientSession, wallet: SyncedWallet, listing: _Listing) -> None:
    text, addresses = listing.text, len(listing.coins)
    requests = -(-addresses // MAX_PATHS)
    client.progress(
        ReservesListed(text.total_sats, listing.coin_count, addresses, text.block.height, requests)
    )
    held = {utxo.coin.outpoint: utxo.coin.amount_sats for utxo in wallet.book.coins()}
    spent = (coin for coins in listing.coins.values() for coin in coins if coin.outpoint not in held)
    charters = [entry.charter for entry in client.book.wallets.values()]
    others = [charter for charter in charters if charter.wallet_id != wallet.known.wallet.wallet_id]
    client.progress(
        ReservesOmit(
            max(0, sum(held.values()) - text.total_sats),  # the change of a proven coin is not left out
            sum(coin.sats for coin in spent),
            tuple(charter.name for charter in others if not is_channel_wallet(charter)),
            tuple(charter.name for charter in others if is_channel_wallet(charter)),
        )
    )


def _check_not_reorganised(wallet: SyncedWallet, block: ProvenBlock) -> None:
    """The approvals may have taken hours. A backend that is down by now withholds no proof, since the checker looks."""
    wallet.disconnect()
    wallet.sync()
    if wallet.source is not None and block.height <= _tip_height(wallet) and not _is_in_chain(wallet, block):
        raise ChainError(
            f"a reorg has removed block {block.height:,}, so this proof is void; run the command again for a new one",
            code="proof-reorganised",
        )
