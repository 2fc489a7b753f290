"""Prove that an address is a wallet's, by having the nodes sign a text with it."""

from __future__ import annotations

from contextlib import suppress

from msgspec import Struct

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.proofs.asking import (
    Asking,
    SignedText,
    Withdrawn,
    claim_of,
    earlier_requests,
    renewing,
    sign_text,
    withdraw,
)
from assent._client.proofs.proof_file import AddressProof
from assent._client.proofs.refusals import check_text, check_wallet
from assent._client.session import ClientSession
from cluster.devices.asked import ClientRequest
from cluster.devices.client_wallets import Proposed
from cluster.errors import StateError, UsageError
from cluster.io.presence import exists
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import Party
from cluster.protocol.wallets.wallet import Wallet
from taproot import CHANGE, RECEIVE, Network, WalletPath
from taproot.scripts import address_to_script
from taproot.spend import Claim

__all__ = ["ProvenAddress", "find_address", "prove_address", "with_used_addresses", "withdraw_address"]


class ProvenAddress(Struct, frozen=True):
    """A text that an address has signed (BIP 322). Some verifiers accept only a signature `by_key_path`."""

    wallet: str
    address: str
    message: str
    signature: str
    by_key_path: bool
    request_id: str

    def file(self) -> bytes:
        """Return the content of a file for `assent prove --check`."""
        return AddressProof(1, self.address, self.message, self.signature).encode()


def prove_address(
    client: ClientSession, wallet_name: str, address: str, text: str, asking: Asking
) -> ProvenAddress:
    """Have the nodes sign `text` with an address of the named wallet, or of any. A repeat never asks twice."""
    check_text(text)
    wallet, path = find_address(client.party, wallet_name, address)

    def sign(asking: Asking) -> SignedText:
        return sign_text(
            client, wallet, text, [path], asking.usable(_earlier(client, wallet, path, text)), asking
        )

    signed = renewing(client, sign, asking)
    return ProvenAddress(
        wallet.charter.name,
        wallet.public.address(path),
        text,
        signed.signatures[path],
        signed.by_key_path,
        signed.request_ids[0],
    )


def withdraw_address(client: ClientSession, wallet_name: str, address: str, text: str) -> Withdrawn:
    """Withdraw the waiting request of `prove_address` with these arguments."""
    check_text(text)
    wallet, path = find_address(client.party, wallet_name, address)
    return withdraw(client, _earlier(client, wallet, path, text))


def find_address(party: Party, wallet_name: str, address: str) -> tuple[Wallet, WalletPath]:
    """Return the wallet and the path of an address. Raise UsageError unless it is one that can sign proofs."""
    try:
        script = address_to_script(address, Network(party.config.network))
    except ValueError as error:
        raise UsageError(f"{address[:100]}: {error}", code="invalid-address") from None
    book = wallets_of_client(party)
    is_one = wallet_name or not book.wallets
    for entry in [wallet_of(book, wallet_name)] if is_one else book.wallets.values():
        if (located := _locate(party, entry, script)) is not None:
            check_wallet(located[0])
            return located
    whose = f"wallet {wallet_name}" if wallet_name else "this client's wallets"
    raise UsageError(
        f"{address[:100]} is not an address of {whose}; if it is one beyond the gap limit, "
        "run `assent address --used N` first",
        code="proof-foreign-address",
    )


def with_used_addresses(party: Party, entry: Proposed) -> Wallet | None:
    """Return a finished wallet, with all the addresses that this client knows to be used."""
    if (wallet := entry.wallet) is None:
        return None
    wallet = wallet.with_used(entry.next_address, 0)
    if exists(party.datadir.coins_file(wallet.wallet_id)):
        with suppress(StateError), WalletDb.opened(party.datadir, wallet) as book:
            wallet = wallet.with_used(book.next_index(RECEIVE), book.next_index(CHANGE))
    return wallet


def _locate(party: Party, entry: Proposed, script: bytes) -> tuple[Wallet, WalletPath] | None:
    if (wallet := with_used_addresses(party, entry)) is None:
        return None
    stored = []
    if exists(party.datadir.coins_file(wallet.wallet_id)):
        with suppress(StateError), WalletDb.opened(party.datadir, wallet) as book:
            stored = book.rows("SELECT branch, place FROM script WHERE script = ?", script)
    path = next((WalletPath(*row) for row in stored), None)
    if path is None or wallet.public.script(path) != script:
        end = max(wallet.next_indexes) + wallet.public.gap_limit
        path = wallet.public.locate([script], end).get(script)
    return None if path is None else (wallet, path)


def _earlier(client: ClientSession, wallet: Wallet, path: WalletPath, text: str) -> list[ClientRequest]:
    return [it for it in earlier_requests(client, wallet, text) if claim_of(it) == Claim(text, (path,))]
