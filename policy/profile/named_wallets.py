"""`wallet:NAME`, a destination that stands for another wallet of the cluster.

A profile holds only a placeholder script for the wallet's id. Whoever judges says which scripts are that wallet's.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from curve import tagged_hash

WALLET = "wallet:"
REFERENCE = re.compile(r"wallet:(?:([0-9a-f]{64})|([a-z0-9][a-z0-9-]{0,30})(?:#([0-9a-f]{64}))?)")
SPELLING = "write `wallet:NAME`, with a name from `assent wallet list`"

WalletHas = Callable[[bytes, bytes], bool | None]
"""Returns whether the wallet with an id has a script, or None if that cannot be decided or must not count."""

_PREFIX, _PADDING = WALLET.encode(), bytes(520)  # longer than any script that a profile can name


class NamedWallet(NamedTuple):
    """A wallet that a text names. No digest covers `name`, which is only its writer's word.

    Without `has_id`, the id is a guess or is made up from the name, so that a draft can be tested and compared.
    """

    id: bytes
    name: str = ""
    has_id: bool = True

    @classmethod
    def read(cls, text: str) -> NamedWallet | None:
        """Parse `wallet:NAME`, `wallet:NAME#ID` or `wallet:ID`. Return None for any other text."""
        if (match := REFERENCE.fullmatch(text)) is None:
            return None
        if wallet_id := match[1] or match[3]:
            return cls(bytes.fromhex(wallet_id), match[2] or "")
        return cls(tagged_hash("assent/policy/wallet-name", match[2].encode()), match[2], has_id=False)

    @property
    def placeholder(self) -> bytes:
        """The script that stands for all the wallet's addresses in a set of destinations."""
        return _PREFIX + self.id + _PADDING

    @property
    def word(self) -> str:
        """The short form for messages."""
        return WALLET + (self.name or self.id.hex()[:16])

    def __str__(self) -> str:
        return WALLET + "#".join(filter(None, (self.name, self.id.hex() if self.has_id else "")))


def wallet_of(script: bytes) -> NamedWallet | None:
    """Return the wallet, without a name, for which a script is the placeholder, or None."""
    if not script.startswith(_PREFIX):
        return None
    wallet = NamedWallet(script[len(_PREFIX) :][:32])
    return wallet if wallet.placeholder == script else None


def no_wallet_known(_wallet_id: bytes, _script: bytes) -> None:
    """Act as the `WalletHas` of a device that has no wallet."""


def sample_of(script: bytes) -> bytes:
    """Return a made-up address of the wallet for which `script` is the placeholder. Any other script is unchanged."""
    wallet = wallet_of(script)
    return script if wallet is None else b"\x51\x20" + tagged_hash("assent/policy/wallet-sample", wallet.id)


def has_sample(wallet_id: bytes, script: bytes) -> bool:
    """Act as the `WalletHas` of made-up payments."""
    return script == sample_of(NamedWallet(wallet_id).placeholder)
