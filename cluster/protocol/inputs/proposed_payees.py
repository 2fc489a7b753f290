"""Check the name and the addresses of a proposed payee. Nodes write both into their policies' texts."""

from __future__ import annotations

import re
from functools import lru_cache

from policy.profile.named_wallets import NamedWallet
from policy.profile.wording import shown, shown_in_ascii
from taproot import Network, descriptor_scripts, payee_text, read_payee

__all__ = ["DESCRIPTOR_ADDRESSES", "check_address", "check_name", "is_descriptor", "list_item", "scripts_of"]

DESCRIPTOR_ADDRESSES = 100
"""How many addresses are allowed, from index 0, when a payee is given as a descriptor."""

_MAX_NAME_CHARS = 60
_LIKE_INVOICE = re.compile(r"ln(bc|tb|o1|url)", re.IGNORECASE)
_DESCRIPTOR = re.compile(r"[0-9A-Za-z()\[\]{}<>,;'/*#_]+")


def check_name(name: str) -> None:
    """Raise ValueError unless `name` is empty, or is safe in a YAML comment and as an argument of `assent pay`."""
    # Imported late: a node without named payees needs neither.
    from cluster.protocol.inputs.amounts import is_amount, unit_of
    from cluster.protocol.inputs.destinations import looks_like_payee

    is_plain = name.isprintable() and name == " ".join(name.split()) and not set(name) & set(":#\\")
    if not is_plain or len(name) > _MAX_NAME_CHARS or (name and not name[0].isalnum()):
        raise ValueError(
            f"the name `{shown(name, _MAX_NAME_CHARS)}` must begin with a letter or digit, and have at most "
            f"{_MAX_NAME_CHARS} visible characters with single spaces and no `:`, `#` or `\\`"
        )
    is_number = bool(name) and not any(map(str.isalpha, name))
    if (
        is_number
        or is_amount(name)
        or unit_of(name)
        or _LIKE_INVOICE.match(name)
        or any(map(looks_like_payee, name.split()))
    ):
        raise ValueError(
            f"the name `{shown(name, _MAX_NAME_CHARS)}` looks like an address or an amount; choose another"
        )


def is_descriptor(address: str) -> bool:
    """Return True if a payee is given as a descriptor."""
    return "(" in address


def check_address(address: str, network: Network) -> None:
    """Raise ValueError unless `address` is a descriptor, or an address, node, offer or wallet in its one spelling."""
    try:
        if wallet := NamedWallet.read(address):
            is_valid = not wallet.name  # every device shows its own name for the id
        elif is_descriptor(address):
            is_valid = bool(_DESCRIPTOR.fullmatch(address) and descriptor_scripts(address, 0, 0, network))
        else:
            is_valid = payee_text(read_payee(address, network), network) == address
    except ValueError:
        is_valid = False
    if not is_valid:
        raise ValueError(
            f"`{shown_in_ascii(address, 100)}` is not an address or descriptor of {network.value}; check it"
        )


@lru_cache(maxsize=4096)
def scripts_of(address: str, network: Network) -> frozenset[bytes]:
    """Return the scripts that a checked address stands for. Raise ValueError if a descriptor has too few."""
    if wallet := NamedWallet.read(address):
        return frozenset({wallet.placeholder})
    if is_descriptor(address):
        return frozenset(descriptor_scripts(address, 0, DESCRIPTOR_ADDRESSES - 1, network))
    return frozenset({read_payee(address, network)})


def list_item(address: str) -> str:
    """Return a checked address as an item of a policy's list."""
    if is_descriptor(address):
        return f'{{descriptor: "{address}", first: 0, last: {DESCRIPTOR_ADDRESSES - 1}}}'
    return address
