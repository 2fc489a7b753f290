"""Reads the addresses in a `node_announcement` (BOLT 7), and decides which of them may be called."""

from __future__ import annotations

from base64 import b32encode
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address

from lightning.values import U32, Value

MAX_ADDRESSES = 4

_IPV4, _IPV6, _OLD_ONION, _ONION = 1, 2, 3, 4
_SIZES = {_IPV4: 4, _IPV6: 16, _OLD_ONION: 10, _ONION: 35}
_UNICAST = IPv6Network("2000::/3")


class Announced(Value, frozen=True):
    """The addresses that a peer signed at `timestamp`. `is_direct` is True if it has last seen our IP address."""

    addresses: tuple[str, ...] = ()
    timestamp: U32 = 0
    is_direct: bool = False


def read_addresses(data: bytes) -> tuple[str, ...]:
    """Return the first addresses as `HOST:PORT`. A DNS name is left out, since it could lead anywhere."""
    addresses = list[str]()
    while data and (size := _SIZES.get(data[0])) and len(data) >= size + 3:
        kind, host, port = data[0], data[1 : size + 1], int.from_bytes(data[size + 1 : size + 3])
        if port and kind != _OLD_ONION:
            addresses.append(f"{_host(kind, host)}:{port}")
        data = data[size + 3 :]
    return tuple(dict.fromkeys(addresses))[:MAX_ADDRESSES]


def callable_addresses(announced: Announced, network: str, *, may_use_ip: bool) -> list[str]:
    """Return the onion services and, with `may_use_ip`, the IP addresses that are not in our own networks."""
    hosts = {address: address.rpartition(":")[0].strip("[]") for address in announced.addresses}
    return [
        address
        for address, host in hosts.items()
        if host.endswith(".onion") or (may_use_ip and is_public(host, network))
    ]


def is_public(host: str, network: str) -> bool:
    """Return True if an IP address is of one machine on the internet. On regtest every address counts."""
    address = ip_address(host)
    # Other IPv6 ranges can stand for any IPv4 address.
    is_plain = isinstance(address, IPv4Address) or (address in _UNICAST and address.sixtofour is None)
    return network == "regtest" or (is_plain and address.is_global and not address.is_multicast)


def _host(kind: int, packed: bytes) -> str:
    if kind == _ONION:
        return f"{b32encode(packed).decode().lower()}.onion"
    return str(IPv4Address(packed)) if kind == _IPV4 else f"[{IPv6Address(packed)}]"
