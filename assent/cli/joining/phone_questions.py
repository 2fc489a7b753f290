"""The questions about how phones reach this machine, and where they load the app from."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TypeVar

import click

from assent._device.phone.checks.this_machine import free_port, tailscale_name
from assent.cli.output import Output
from assent.events import Level
from cluster.errors import ConfigError, UsageError
from cluster.features.phone.gateway.server import Tls
from cluster.process.gateway_config import (
    TEST_NETWORKS,
    GatewayConfig,
    check_page,
    host_of,
    listening,
    loopback_address,
)

__all__ = ["Questions"]

_T = TypeVar("_T")

_WAYS = """
How will phones reach this machine? They need HTTPS with a host name.

  1. No phone yet: try the app in a browser on this machine
  2. Tailscale: the easiest, from anywhere, with no domain and no open port
  3. An HTTPS reverse proxy or tunnel that you run, such as Caddy or nginx
  4. Certificate files for a name that points to this machine
"""

_TAILSCALE = """
Install Tailscale on this machine and on the phone, and sign both in to the same
account. Then run this in another terminal, and allow HTTPS if it asks:

    tailscale serve --bg {port}

It shows this machine's address. Its name appears in public certificate logs."""

_PROXY = """
Have the proxy or tunnel forward every path, with WebSocket upgrades and without
a login, to http://127.0.0.1:{port}. Its address must not change. With Caddy:

    caddy reverse-proxy --from home.example --to 127.0.0.1:{port}
"""

_FILES = """
The certificate must come from an authority that phones trust, such as Let's
Encrypt. The gateway will listen on every IPv4 interface of this machine."""

_HOSTING = """
On {network} this machine must not serve the app: a thief who took it could then
get the phone's share too. Run this in another terminal:

    assent phone publish wallet-page

Upload that folder to a static web host with HTTPS that only you can write to,
under a host name of its own."""

_BOUND = "A phone's passkey and key share belong to the app's address, so choose one that stays."
_SAME_PAGE = (
    "Phones that are members keep their key under the app's present address, so give exactly that one."
)

_NAME = re.compile(r"(?:(https|wss)://)?((?:[a-z0-9-]{1,63}\.)+[a-z0-9-]{1,63})\.?(?::([0-9]{1,5}))?/?")


@dataclass(frozen=True, slots=True)
class Questions:
    """Asks for a gateway's settings.

    Attributes:
        given: what the options already say about the app's URL and the TLS files.
        has_phones: True if phones may already hold keys, so that the app's address must stay.
    """

    output: Output
    network: str
    given: GatewayConfig
    has_phones: bool = False

    def ask(self, earlier: GatewayConfig | None = None) -> GatewayConfig:
        """Return the settings that the answers give. `earlier` supplies the defaults and the other settings."""
        port = free_port(0 if earlier is None or earlier.certificate else listening(earlier.listen)[1])
        way = 4 if self.given.certificate is not None else self._way(earlier)
        gateway = replace(earlier or GatewayConfig(), listen=f"127.0.0.1:{port}", certificate=None, key=None)
        name = "" if earlier is None or _way_of(earlier) != way else earlier.where.removesuffix(":443")
        if way == 1:
            gateway = replace(gateway, address=f"localhost:{port}")
        elif way == 4:
            gateway = self._with_files(gateway, name, earlier or self.given)
        else:
            self.output.talk((_TAILSCALE if way == 2 else _PROXY).format(port=port))
            name = name or (tailscale_name() if way == 2 else "")
            gateway = replace(gateway, address=self._address(name, 443))
        page = self._page(gateway, earlier)
        return replace(gateway, page=page, serves_page=not page)

    def _way(self, earlier: GatewayConfig | None) -> int:
        self.output.talk(_WAYS)
        default = _way_of(earlier) if earlier else 1 if self.network in TEST_NETWORKS else 2
        way: int = click.prompt("Your choice", default=default, type=click.IntRange(1, 4), err=True)
        return way

    def _address(self, default: str, port: int) -> str:
        return self._prompt("The address that phones will use", default, lambda text: _public(text, port))

    def _with_files(self, gateway: GatewayConfig, name: str, known: GatewayConfig) -> GatewayConfig:
        self.output.talk(_FILES)
        address = self._address(name, listening(gateway.listen)[1])
        certificate, key = self.given.certificate, self.given.key
        while certificate is None or key is None:
            certificate = self._prompt(
                "Certificate file, with its chain", str(known.certificate or ""), _file
            )
            key = self._prompt("Private key file", str(known.key or ""), _file)
            try:
                Tls(certificate, key)
            except ConfigError as error:
                self.output.talk(f"{error}; give a matching pair in PEM format", Level.WARNING)
                certificate = None
        host = loopback_address(host_of(address)) or "0.0.0.0"  # noqa: S104 -- phones connect directly
        listen = f"{host}:{address.rpartition(':')[2]}"
        return replace(gateway, listen=listen, address=address, certificate=certificate, key=key)

    def _page(self, gateway: GatewayConfig, earlier: GatewayConfig | None) -> str:
        """Return the app's URL, or "" if the gateway serves it."""
        if self.given.page:
            return self.given.page
        default, may_serve = "" if earlier is None else earlier.page, self.network in TEST_NETWORKS
        if may_serve and not default and (earlier is not None or not self.has_phones):
            if not loopback_address(host_of(gateway.where)):
                self.output.talk(_BOUND)
            return ""
        if not may_serve:
            self.output.talk(_HOSTING.format(network=self.network))
        self.output.talk(_SAME_PAGE if self.has_phones else _BOUND)
        if not may_serve:
            return self._prompt("The app's address", default, _page_url)
        question = "The app's address, or `here` to serve it from this machine"
        return self._prompt(
            question, default or "here", lambda text: "" if text == "here" else _page_url(text)
        )

    def _prompt(self, question: str, default: str, parse: Callable[[str], _T]) -> _T:
        while True:
            try:
                return parse(click.prompt(question, default=default or None, err=True).strip())
            except UsageError as error:
                self.output.talk(str(error), Level.WARNING)


def _way_of(gateway: GatewayConfig) -> int:
    host = host_of(gateway.where)
    if gateway.certificate is not None:
        return 4
    return 1 if host == "localhost" else 2 if host.endswith(".ts.net") else 3


def _public(text: str, default_port: int) -> str:
    """Turn a host name, `host:port` or an https URL into `host:port`."""
    match = _NAME.fullmatch(text.lower())
    if match is None or not 0 < int(match[3] or 1) < 65_536:
        raise UsageError("write a host name without a path, like home.example or https://home.example:8443")
    with suppress(ValueError):
        ipaddress.ip_address(match[2])
        raise UsageError("phones need a host name with a certificate, not an IP address")
    return f"{match[2]}:{int(match[3] or (443 if match[1] else default_port))}"


def _page_url(text: str) -> str:
    url = check_page(text if "://" in text else f"https://{text}")
    return url if url.endswith(("/", ".html")) or "?" in url else f"{url}/"


def _file(text: str) -> Path:
    try:
        path = Path(text).expanduser().absolute()
        with path.open("rb"):
            return path
    except (OSError, RuntimeError, ValueError):
        raise UsageError("cannot read that file; check its path, and that this user may read it") from None
