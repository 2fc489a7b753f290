"""Under which address other devices in the same network may reach this machine."""

from __future__ import annotations

import fcntl
import ipaddress
import socket
import struct
import sys

__all__ = ["own_address"]

_SIOCGIFADDR = 0x8915 if sys.platform == "linux" else 0xC0206921
_INNER = ("lo", "docker", "br-", "veth", "virbr", "vmnet", "bridge")
"""Interfaces behind which only this machine itself is."""


def own_address() -> str:
    """The IPv4 address of the first interface that leads to others; "" if there is none. Nothing is sent."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        for _, name in socket.if_nameindex():
            if name.startswith(_INNER):
                continue
            try:
                answer = fcntl.ioctl(probe, _SIOCGIFADDR, struct.pack("16s16x", name.encode()[:15]))
            except OSError:
                continue  # it has none
            address = ipaddress.IPv4Address(answer[20:24])
            if not (address.is_loopback or address.is_link_local or address.is_unspecified):
                return str(address)
    return ""
