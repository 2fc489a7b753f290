"""Finds the answers that this machine can suggest for the gateway: a free port, and its name in Tailscale."""

from __future__ import annotations

import json
import re
import shutil
import socket
import subprocess
from contextlib import suppress

from cluster.process.settings.gateway_config import GatewayConfig, listening

__all__ = ["free_port", "tailscale_name"]

FIRST_PORT = listening(GatewayConfig().listen)[1]


def free_port(preferred: int = 0) -> int:
    """Return the preferred port or else the default one. If it is in use, as by another wallet, return a later one."""
    first = preferred or FIRST_PORT
    for port in range(first, min(first + 200, 65_536), 10):  # the next one is the port of `assent regtest`
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    return first


def tailscale_name() -> str:
    """Return this machine's DNS name in Tailscale, or "" if Tailscale is missing or signed out."""
    if (program := shutil.which("tailscale")) is None:
        return ""
    try:
        done = subprocess.run([program, "status", "--json"], capture_output=True, timeout=5, check=True)
        name = str(json.loads(done.stdout)["Self"]["DNSName"]).rstrip(".")
    except (OSError, subprocess.SubprocessError, ValueError, LookupError, TypeError):
        return ""
    return name if re.fullmatch(r"[a-z0-9.-]+", name) else ""
