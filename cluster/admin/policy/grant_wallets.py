"""Choose the wallet of a new grant."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.errors import ConfigError
from cluster.protocol.wallets.channel_wallet import is_channel_scheme, meant
from taproot import offer_of


def granting_wallet(wallets: Mapping[str, tuple[bytes, str]], name: str, payee: bytes) -> bytes:
    """Return the id of the wallet that `name` means, given each one's id and `spec` by name. Else raise ConfigError."""
    able = sorted(key for key, (_, spec) in wallets.items() if not offer_of(payee) or is_channel_scheme(spec))
    matches = meant(name, able, lambda key: (key, wallets[key][1]))
    if len(matches) != 1:
        which = "channel wallets, since only they pay offers" if offer_of(payee) else "wallets"
        raise ConfigError(
            f"the grant must name one of this node's {which}: {', '.join(able) or 'none'}",
            code="unknown-wallet" if name or not able else "ambiguous-wallet",
        )
    return wallets[matches[0]][0]
