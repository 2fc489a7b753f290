"""The warning that the owner of each device acknowledges before that device joins a wallet on mainnet."""

from __future__ import annotations

from cluster.errors import ConfigError

__all__ = ["ACKNOWLEDGEMENT", "MAINNET", "WARNING", "check_acknowledgement"]

MAINNET = "mainnet"

WARNING = (
    "Mainnet uses real money. Assent is new and has had no independent audit, and its signature scheme (BIP 445) "
    "is a draft. A bug could lose every coin in this wallet, and nobody could get them back. Keep in it only what "
    "you can afford to lose."
)

ACKNOWLEDGEMENT = "this software is unaudited"
"""The sentence that the owner must type."""


def check_acknowledgement(typed: str) -> None:
    """Raise ConfigError unless `typed` is `ACKNOWLEDGEMENT`. Case, spacing, quotes and a full stop do not matter."""
    if typed.lower().strip(" \t\"'“”.").split() != ACKNOWLEDGEMENT.split():
        raise ConfigError(
            f'this device may use mainnet only once you have typed "{ACKNOWLEDGEMENT}"; '
            "try again, or practise on signet first",
            code="mainnet-unsupported",
        )
