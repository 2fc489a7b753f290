"""The file of a proof, and the text that a proof of reserves signs. Whoever wrote a file may be hostile."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Struct

from cluster.errors import StateError, UsageError
from cluster.io.settings.user_files import read_user_file
from taproot import Network, OutPoint

__all__ = [
    "MAX_ADDRESSES",
    "MAX_CHALLENGE_BYTES",
    "MAX_COINS",
    "AddressProof",
    "FundedAddress",
    "ProvenBlock",
    "ProvenCoin",
    "ReservesProof",
    "ReservesText",
    "read_proof",
]

MAX_FILE_BYTES = 64 * 1024 * 1024
MAX_ADDRESSES = 10_000
MAX_COINS = 100_000
MAX_CHALLENGE_BYTES = 800

_MAX_SATS = 21_000_000 * 100_000_000

_Hash = Annotated[str, Meta(pattern=r"\A[0-9a-fA-F]{64}\Z")]
_Height = Annotated[int, Meta(ge=1, lt=2**31)]
_Address = Annotated[str, Meta(pattern=r"\A[0-9a-zA-Z]{1,100}\Z")]
_Signature = Annotated[str, Meta(max_length=20_000)]
_Message = Annotated[str, Meta(max_length=10_000)]

_RESERVES_TEXT = re.compile(
    r"Proof of reserves on (regtest|signet|testnet4|mainnet)\nTotal: (0|[1-9][0-9]{0,15}) sat\n"
    r"Block: ([1-9][0-9]{0,9}) ([0-9a-f]{64})\nChallenge: (.*)",
    re.DOTALL,
)


class ProvenBlock(Struct, frozen=True, forbid_unknown_fields=True):
    """The block after which the coins of a proof of reserves were unspent."""

    height: _Height
    hash: _Hash


class ProvenCoin(Struct, frozen=True, forbid_unknown_fields=True):
    """A UTXO in a proof of reserves. `height` is that of the block with its transaction."""

    txid: _Hash
    vout: Annotated[int, Meta(ge=0, lt=2**32)]
    sats: Annotated[int, Meta(ge=0, le=_MAX_SATS)]
    height: _Height

    @property
    def outpoint(self) -> OutPoint:
        """The coin's outpoint, which is the same for every spelling of the txid."""
        return OutPoint(bytes.fromhex(self.txid)[::-1], self.vout)


class FundedAddress(Struct, frozen=True, forbid_unknown_fields=True):
    """An address in a proof of reserves, with its signature and its coins."""

    address: _Address
    signature: _Signature
    coins: Annotated[tuple[ProvenCoin, ...], Meta(min_length=1, max_length=MAX_COINS)]


class _Proof(Struct, frozen=True, forbid_unknown_fields=True, tag_field="format"):
    version: Literal[1]

    def encode(self) -> bytes:
        """Return the content of the proof's file."""
        return msgspec.json.format(msgspec.json.encode(self)) + b"\n"


class AddressProof(_Proof, frozen=True, tag="assent-address-proof"):
    """A simple signature (BIP 322) of a text by one address."""

    address: _Address
    message: _Message
    signature: _Signature


class ReservesProof(_Proof, frozen=True, tag="assent-reserves-proof"):
    """A wallet's coins at one block. Each address has signed `message`, which names that block and the total."""

    network: Network
    message: _Message
    block: ProvenBlock
    addresses: Annotated[tuple[FundedAddress, ...], Meta(min_length=1, max_length=MAX_ADDRESSES)]

    @property
    def total_sats(self) -> int:
        """The sum of the listed coins."""
        return sum(coin.sats for funded in self.addresses for coin in funded.coins)

    @property
    def coin_count(self) -> int:
        """The number of listed coins."""
        return sum(len(funded.coins) for funded in self.addresses)


class ReservesText(Struct, frozen=True):
    """What every address of a proof of reserves signs. The challenge is last, so that it cannot pose as a field."""

    network: Network
    total_sats: int
    block: ProvenBlock
    challenge: str

    @classmethod
    def parse(cls, text: str) -> ReservesText | None:
        """Return the fields of a text, or None if it is not that of a proof of reserves."""
        if (match := _RESERVES_TEXT.fullmatch(text)) is None:
            return None
        return cls(Network(match[1]), int(match[2]), ProvenBlock(int(match[3]), match[4]), match[5])

    def __str__(self) -> str:
        return (
            f"Proof of reserves on {self.network.value}\nTotal: {self.total_sats} sat\n"
            f"Block: {self.block.height} {self.block.hash}\nChallenge: {self.challenge}"
        )


def read_proof(path: Path) -> AddressProof | ReservesProof:
    """Parse a proof's file, without verifying it. Raise UsageError if it is unreadable or malformed."""
    try:
        data = read_user_file(path, max_bytes=MAX_FILE_BYTES)
        proof: AddressProof | ReservesProof = msgspec.json.decode(data, type=AddressProof | ReservesProof)
        # Parsers differ in which of two equal keys they take, so other software could show other figures.
        json.loads(data, object_pairs_hook=_check_distinct)
    except StateError as error:
        raise UsageError(str(error), code=error.code) from None
    except RecursionError:
        raise _malformed(path, "it is nested too deeply") from None
    except (msgspec.DecodeError, ValueError) as error:
        raise _malformed(path, str(error)[:200]) from None
    if isinstance(proof, ReservesProof) and proof.coin_count > MAX_COINS:
        raise _malformed(path, f"it lists {proof.coin_count:,} coins, and the limit is {MAX_COINS:,}")
    return proof


def _check_distinct(pairs: list[tuple[str, object]]) -> None:
    keys = set[str]()
    for key, _ in pairs:
        if key in keys:
            raise ValueError(f"an object has the key `{key}` twice")
        keys.add(key)


def _malformed(path: Path, reason: str) -> UsageError:
    return UsageError(
        f"{path}: this is not a proof ({reason}); ask for the file that `assent prove --out` wrote",
        code="proof-malformed",
    )
