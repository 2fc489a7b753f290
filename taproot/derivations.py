"""Checks a PSBT's key derivation fields against the wallet. The fields are optional, but a false one is refused."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from taproot.keys import HARDENED, ExtendedKey, WalletKey
from taproot.refusals import PsbtRefused
from taproot.spend import WalletPath
from taproot.wallet import BRANCHES, PublicWallet

if TYPE_CHECKING:
    from btclib_wallet.bip32 import BIP32KeyOrigin

    Origins = Mapping[bytes, tuple[list[bytes], BIP32KeyOrigin]]
    """Parsed TAP_BIP32_DERIVATION fields: leaf hashes and key origin, by x-only key."""


def claimed_path(wallet: PublicWallet, origins: Origins, where: str) -> WalletPath | None:
    """Return the wallet address path that a PSBT input's or output's key origins name, or None if they name
    none.

    Raise PsbtRefused if an origin does not match the key that the wallet derives, or two name different
    addresses.
    """
    paths: set[tuple[WalletPath, tuple[bytes, ...]]] = set()
    for key, (leaves, origin) in origins.items():
        entry = (origin.master_fingerprint, tuple(origin.der_path))
        candidates = _candidates(wallet, *entry)
        if not candidates:
            continue
        matching = [path for known, path in candidates if _key_matches(wallet, known, path, key)]
        if not matching:
            raise PsbtRefused(
                "wrong-derivation",
                where,
                "a derivation field's key is not the one that this wallet derives at its path",
            )
        paths.update((path, tuple(leaves)) for path in matching if path is not None)
    if len({path for path, _ in paths}) > 1:
        raise PsbtRefused("wrong-derivation", where, "the derivation fields name different addresses")
    for path, hashes in paths:
        if not set(hashes) <= {leaf.hash for leaf in wallet.leaves_at(path)}:
            raise PsbtRefused(
                "wrong-derivation", where, "a derivation field names a leaf that this wallet does not have"
            )
    return next((path for path, _ in paths), None)


def claims_wallet(wallet: PublicWallet, origins: list[BIP32KeyOrigin]) -> bool:
    """Return True if any of a PSBT's key `origins` names one of this wallet's keys. The claim is not verified."""
    return any(
        path is not None or isinstance(known, WalletKey)
        for origin in origins
        for known, path in _candidates(wallet, origin.master_fingerprint, tuple(origin.der_path))
    )


_Candidate = tuple[WalletKey | ExtendedKey, WalletPath | None]


def _candidates(wallet: PublicWallet, fingerprint: bytes, path: tuple[int, ...]) -> list[_Candidate]:
    """Return (key, address path or None) for each wallet key that a PSBT's fingerprint and `path` could refer to."""
    candidates: list[_Candidate] = []
    for prefix, known in wallet.origins.get(fingerprint, ()):
        rest = path[len(prefix) :]
        if path[: len(prefix)] != prefix:
            continue
        if isinstance(known, ExtendedKey):
            if not rest:
                candidates.append((known, None))
        elif len(rest) == 2 and rest[0] in known.branches and rest[1] < HARDENED:
            candidates.append((known, WalletPath(BRANCHES[known.branches.index(rest[0])], rest[1])))
        elif known.participants or known == wallet.key:
            candidates.append((known, None))
        # Otherwise it is a participant's own key and the hint is unused. Bitcoin Core 31 writes its path twice.
    return candidates


def _key_matches(
    wallet: PublicWallet, known: WalletKey | ExtendedKey, path: WalletPath | None, key: bytes
) -> bool:
    if isinstance(known, ExtendedKey):
        return known.public_key[1:] == key
    if path is None:
        return False
    # For the key path, use the internal key that is cached with the address.
    return key == (wallet.internal_key(path) if known is wallet.key else known.child(path)[0].xonly())
