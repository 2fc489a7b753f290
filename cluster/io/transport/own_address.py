"""Finds the address at which other devices on the local network can reach this machine."""

from __future__ import annotations

import fcntl
import ipaddress
import socket
import struct
import sys

__all__ = ["address_towards", "is_elsewhere", "is_own", "own_address"]

_DISCARD_PORT = 9
_SIOCGIFADDR = 0x8915 if sys.platform == "linux" else 0xC0206921
_INTERNAL_INTERFACES = ("lo", "docker", "br-", "veth", "virbr", "vmnet", "bridge")
"""Name prefixes of loopback, container and virtual machine interfaces, which other devices cannot reach."""


def own_address() -> str:
    """Return the IPv4 address of the first external interface, or "" if there is none. No packet is sent."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        for _, name in socket.if_nameindex():
            if name.startswith(_INTERNAL_INTERFACES):
                continue
            try:
                answer = fcntl.ioctl(probe, _SIOCGIFADDR, struct.pack("16s16x", name.encode()[:15]))
            except OSError:
                continue  # the interface has no IPv4 address
            address = ipaddress.IPv4Address(answer[20:24])
            if not (address.is_loopback or address.is_link_local or address.is_unspecified):
                return str(address)
    return ""


def is_own(host: str) -> bool:
    """Return True if this machine could listen at an IP address."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
            probe.bind((host, 0))
    except OSError:
        return False
    return True


def is_elsewhere(host: str) -> bool:
    """Return True if `host` is an address of a local network or a VPN, and not this machine's."""
    try:
        return not ipaddress.ip_address(host).is_global and not is_own(host)
    except ValueError:
        return False


def address_towards(host: str) -> str:
    """Return the IPv4 address by which this machine reaches another on a local network or a VPN, or else "".

    Beyond those, a router may hide this machine. No packet is sent.
    """
    if not is_elsewhere(host):
        return ""
    try:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((host, _DISCARD_PORT))
            return str(probe.getsockname()[0])
    except OSError:
        return ""
