"""The questions about how phones reach this machine: by the Android app, or by the web page and its host."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

import click

from assent._device.phone.access import GatewayState
from assent._device.phone.checks.this_machine import free_port, tailscale_name
from assent._device.phone.page_files import page_folder
from assent.cli.common.output import Output
from assent.cli.joining.app_questions import ask_for_app
from assent.events import Level
from cluster.errors import ConfigError, StateError, UsageError
from cluster.features.phone.gateway.server import Tls
from cluster.process.settings.gateway_config import (
    TEST_NETWORKS,
    GatewayConfig,
    check_page,
    host_of,
    listening,
    loopback_address,
)

__all__ = ["Answers", "Questions"]


_APP, _BOTH, _NO_APP, _NO_PAGE = "a", "b", "no-app", "no-page"
_PAGE_WAYS = ("1", "2", "3", "4")

_APP_WAY = """
How will phones reach this machine?

  a. The Android app: it needs no domain, certificate or web host"""

_BOTH_WAYS = "\n  b. Both: the app, and the web page for another phone"

_DROPPING = """
  no-app.  Remove the app's listener, if no phone uses it
  no-page. Remove the web page's listener, if no phone uses it"""

_WAYS = """
The web page, which iPhones use, needs HTTPS with a host name:

  1. No phone yet: try the page in a browser on this machine
  2. Tailscale: the easiest, from anywhere, with no domain and no open port
  3. An HTTPS reverse proxy or tunnel that you run, such as Caddy or nginx
  4. Certificate files for a name that points to this machine"""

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
Encrypt. The gateway will listen on every IPv4 interface of this machine.
This gets one without an open port; point the name at this machine's address:

    certbot certonly --manual --preferred-challenges dns -d home.example

Assent's user must be able to read both files. It loads a renewal by itself."""

_HOSTING = """
On {network} this machine must not serve or publish the page: a thief who took it
could then get the phone's share too. On a machine that holds NO SHARE, install
the same release of Assent, and run:

    assent phone publish wallet-page

Upload that folder from there to a static web host with HTTPS, under a host name
of its own. Keep the host's login off this machine and every other node."""

_BOUND = "A phone's passkey and key share belong to the page's address, so choose one that stays."
_SAME_PAGE = (
    "Phones that are members keep their key under the page's present address, so give exactly that one."
)

_NAME = re.compile(r"(?:(https|wss)://)?((?:[a-z0-9-]{1,63}\.)+[a-z0-9-]{1,63})\.?(?::([0-9]{1,5}))?/?")


@dataclass(frozen=True, slots=True)
class Answers:
    """The gateway's settings. `asked` has only the listeners that the answers are about, which need a test."""

    gateway: GatewayConfig
    asked: GatewayConfig


@dataclass(frozen=True, slots=True)
class Questions:
    """Asks for a gateway's settings.

    Attributes:
        given: what the options already say about the page's URL and the TLS files.
        has_phones: True if phones may already hold keys, so that the page's address must stay.
        stored: the gateway of a finished wallet. The listener that an answer is not about stays as it is there.
        is_running: True if that gateway runs, so that other settings for its page cannot be tested.
    """

    output: Output
    network: str
    given: GatewayConfig
    has_phones: bool = False
    stored: GatewayConfig | None = None
    is_running: bool = False

    def ask(self, earlier: GatewayConfig | None = None) -> Answers:
        """Return the settings that the answers give. `earlier` supplies the defaults and the other settings."""
        choice = self._choice(earlier)
        app = None if self.stored is None or choice == _NO_APP else self.stored.app
        page = None if choice == _NO_PAGE else _page_part(self.stored)
        new_app = ask_for_app(self.output, earlier) if choice in {_APP, _BOTH} else None
        if choice == _BOTH:
            self.output.talk(_WAYS)
            choice = self._pick(_PAGE_WAYS, self._usual_way(earlier))
        if choice in _PAGE_WAYS:
            page = self._page_listener(int(choice), _page_part(earlier))
        payers = None if earlier is None else earlier.payers
        gateway = replace(page or GatewayConfig(has_page_listener=False), app=new_app or app, payers=payers)
        gateway.check()
        return Answers(gateway, replace(gateway, app=new_app, has_page_listener=choice in _PAGE_WAYS))

    def state_of(self, asked: GatewayConfig) -> GatewayState:
        """Return RUNNING if the running gateway has the listeners that are to be tested."""
        running = self.stored.listeners if self.stored is not None and self.is_running else ()
        return GatewayState.RUNNING if set(asked.listeners) <= set(running) else GatewayState.STOPPED

    def _choice(self, earlier: GatewayConfig | None) -> str:
        if self.given.certificate is not None:
            return "4"
        if self.given.page:
            self.output.talk(_WAYS)
            return self._pick(_PAGE_WAYS, self._usual_way(earlier))
        menu, choices = [_APP_WAY, _WAYS], [_APP, *_PAGE_WAYS]
        if self.stored is None:
            menu.append(_BOTH_WAYS)
            choices.append(_BOTH)
        else:
            self.output.talk(_describe(self.stored))
            if len(self.stored.listeners) > 1:
                menu.append(_DROPPING)
                choices += [_NO_APP, _NO_PAGE]
        self.output.talk("\n".join(menu))
        return self._pick(choices, self._usual_choice(earlier))

    def _usual_choice(self, earlier: GatewayConfig | None) -> str:
        if earlier is None:
            return "1" if self.network == "regtest" else _APP
        if earlier.app is None:
            return self._usual_way(earlier)
        return _BOTH if earlier.has_page_listener and self.stored is None else _APP

    def _usual_way(self, earlier: GatewayConfig | None) -> str:
        if (page := _page_part(earlier)) is not None:
            return str(_way_of(page))
        return "1" if self.network in TEST_NETWORKS else "2"

    def _pick(self, choices: Sequence[str], default: str) -> str:
        def parse(typed: str) -> str:
            if typed.lower() not in choices:
                raise UsageError(f"type one of {', '.join(choices)}")
            return typed.lower()

        self.output.talk()
        return self._prompt("Your choice", default, parse)

    def _page_listener(self, way: int, earlier: GatewayConfig | None) -> GatewayConfig:
        if self.is_running and _page_part(self.stored) is not None:
            raise StateError(
                "new settings for the page cannot be tested while the gateway runs; run `assent stop` first",
                code="datadir-in-use",
            )
        if self.network in TEST_NETWORKS and not (self.given.page or self.has_phones):
            page_folder()  # raises ConfigError now, before any further prompt or write
        port = free_port(0 if earlier is None or earlier.certificate else listening(earlier.listen)[1])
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
        """Return the page's URL, or "" if the gateway serves it."""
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
            return self._prompt("The page's address", default, _page_url)
        question = "The page's address, or `here` to serve it from this machine"
        default = default or ("" if earlier is None else "here")  # a new gateway cannot know the phones' page
        return self._prompt(question, default, lambda text: "" if text == "here" else _page_url(text))

    def _prompt[T](self, question: str, default: str, parse: Callable[[str], T]) -> T:
        while True:
            try:
                return parse(click.prompt(question, default=default or None, err=True).strip())
            except UsageError as error:
                self.output.talk(str(error), Level.WARNING)


def _page_part(gateway: GatewayConfig | None) -> GatewayConfig | None:
    return gateway if gateway is not None and gateway.has_page_listener else None


def _describe(stored: GatewayConfig) -> str:
    app = "no listener" if stored.app is None else stored.app.address
    page = stored.where if stored.has_page_listener else "no listener"
    return (
        f"\nNow, for the Android app: {app}\nNow, for the web page:    {page}\n"
        "Your choice adds or changes one of them, and keeps the other."
    )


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
