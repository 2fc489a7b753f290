"""Parses and writes the phone gateway's settings, which are under the key `door:` in config.yaml."""

from __future__ import annotations

import ipaddress
import re
import socket
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from cluster.errors import UsageError
from cluster.io.state_store.config import file_at, is_loopback, quoted, text_at, wrong_at
from cluster.process.settings.defaults import APP_PORT, DEFAULT_GATEWAY
from policy.profile.tree import Fields, Node, ProfileError, Scalar, need_items, need_text

__all__ = [
    "APP",
    "APP_PORT",
    "TEST_NETWORKS",
    "AppGateway",
    "GatewayConfig",
    "app_gateway_at",
    "check_page",
    "check_gateway_address",
    "host_of",
    "listening",
    "loopback_address",
    "read_gateway",
    "write_gateway",
]

TEST_NETWORKS = ("regtest", "signet")
"""The networks on which a machine with a key share may also serve the phone's web page.

An attacker on that machine could alter the page, and so get the phone's share as well.
"""

APP = ("https://localhost", "capacitor://localhost")
"""The web origins of the phone's page inside an app: the Android app, and a Capacitor shell that its owner built."""

_PAGE_KEYS = ("listen", "address", "certificate", "key", "page", "origins", "push_services")
_KEYS = (*_PAGE_KEYS, "app", "payers")

_LABEL = r"[0-9a-z](?:[0-9a-z-]{0,61}[0-9a-z])?"
_APP_HOST_PORT = re.compile(rf"(?P<host>{_LABEL}(?:\.{_LABEL})*)(?::(?P<port>[0-9]{{1,5}}))?")
_MAX_APP_HOST = 200
"""With the pin before it, the host must fit into the 253 characters of a host name."""

_HOST_PORT = re.compile(r"(?:\[(?P<six>[0-9A-Fa-f:.]+)\]|(?P<host>[0-9A-Za-z.-]+)):(?P<port>[0-9]{1,5})")
_LISTEN = "write an address of this machine and a port, like 127.0.0.1:7712"
_ADDRESS = "write the address at which phones reach the gateway, like home.example:443"
_APP_ADDRESS = (
    f"write this machine's name or IPv4 address as the phone reaches it, like 192.168.1.20:{APP_PORT}"
)
_APP_LISTEN = f"write an address of this machine and a port, like 0.0.0.0:{APP_PORT}"
_PAGE = "write the page's URL, like https://wallet.example/"
_SERVICES = "write a list of URLs like https://push.example"
_NEEDS_TLS = (
    "without `certificate` and `key` the gateway may listen only on loopback, behind a proxy "
    "(`assent pages on-a-phone`)"
)


@dataclass(frozen=True, slots=True)
class AppGateway:
    """The gateway's listener for the Android app. `address` is the `host:port` that phones reach, without the pin."""

    listen: str
    address: str


@dataclass(frozen=True, slots=True)
class GatewayConfig:
    """The settings of the gateway through which phones reach a coordinator.

    Attributes:
        address: the public `host:port`, if it differs from `listen`.
        page: the URL of the phone's web page, unless the gateway serves that page (`serves_page`).
        origins: further web origins that may connect.
        push_services: push services to allow in addition to those of the common browsers.
        payers: the names of the nodes that may start payments, or None for all.
        app: the listener for the Android app, which has the gateway's own TLS key.
        has_page_listener: False if only the app connects. Then only `app` and `payers` apply.
    """

    listen: str = DEFAULT_GATEWAY
    address: str = ""
    certificate: Path | None = None
    key: Path | None = None
    serves_page: bool = False
    page: str = ""
    origins: tuple[str, ...] = ()
    push_services: tuple[str, ...] = ()
    payers: tuple[str, ...] | None = None
    app: AppGateway | None = None
    has_page_listener: bool = True

    @property
    def listeners(self) -> tuple[str, ...]:
        """The addresses of this machine at which the gateway listens: the page's, then the app's."""
        page = (self.listen,) if self.has_page_listener else ()
        return page if self.app is None else (*page, self.app.listen)

    @property
    def where(self) -> str:
        """The `host:port` that the page connects to. Loopback is written `localhost`, as passkeys need a name."""
        public = self.address or self.listen
        return f"localhost:{public.rpartition(':')[2]}" if is_loopback(host_of(public)) else public

    @property
    def page_url(self) -> str:
        """The URL of the phone's web page, or "" if none is configured."""
        if not self.serves_page:
            return self.page
        is_plain = self.certificate is None and is_loopback(host_of(self.where))
        return f"{'http' if is_plain else 'https'}://{self.where}/"

    @property
    def allowed(self) -> tuple[str, ...]:
        """The web origins allowed to connect, or () for any. Phones must authenticate by key in either case."""
        named = (*([_origin(self.page_url)] if self.page_url else []), *self.origins)
        return (*named, *APP) if named else ()

    def check(self) -> None:
        """Raise UsageError if a listen address is invalid or used twice, or would be exposed without TLS."""
        places = [listening(listen) for listen in self.listeners]
        if not self.has_page_listener:
            return
        host, port = places[0]
        if any(port and port == other_port for _, other_port in places[1:]):
            raise UsageError(
                f"the page's listener and the app's both have port {port}; give one of them another",
                code="invalid-endpoint",
            )
        if self.certificate is None and not is_loopback(host):
            raise UsageError(f"{self.listen}: {_NEEDS_TLS}", code="gateway-needs-tls")


def listening(text: str) -> tuple[str, int]:
    """Parse a listen address into IP address and port. Raise UsageError if it is invalid.

    Host names other than `localhost` are rejected, because a name could later resolve to another machine.
    """
    match = _HOST_PORT.fullmatch(text)
    try:
        if match is None or int(match["port"]) > 65_535:
            raise ValueError
        host = str(match["six"] or match["host"]).replace("localhost", "127.0.0.1")
        ipaddress.ip_address(host)
    except ValueError:
        raise UsageError(
            f"'{text[:80]}' is not a valid listen address; {_LISTEN}", code="invalid-endpoint"
        ) from None
    return host, int(match["port"])


def loopback_address(host: str) -> str:
    """Return the loopback IP address for a host that browsers treat as this machine, or "" for any other host."""
    name = host.lower().rstrip(".")
    if f".{name}".endswith(".localhost"):
        return "127.0.0.1"
    try:
        # inet_aton accepts short forms such as 127.1, as browsers do.
        address = ipaddress.ip_address(name if ":" in name else socket.inet_aton(name))
    except (OSError, ValueError):
        return ""
    address = getattr(address, "ipv4_mapped", None) or address
    if not address.is_loopback:
        return ""
    return f"[{address}]" if address.version == 6 else str(address)


def check_gateway_address(text: str) -> str:
    """Validate and return the gateway's public address. Raise UsageError unless it is `host:port`."""
    if not _HOST_PORT.fullmatch(text):
        raise UsageError(f"'{text[:80]}' is not a valid gateway address; {_ADDRESS}", code="invalid-endpoint")
    return text


def app_gateway_at(address: str) -> AppGateway:
    """Return the listener for an app that connects to `address` (`HOST[:PORT]`). Raise UsageError if invalid."""
    match = _APP_HOST_PORT.fullmatch(address.lower()) if address.isascii() else None
    port = 0 if match is None else int(match["port"] or APP_PORT)
    if match is None or not 0 < port <= 65_535 or not _is_reachable_host(match["host"]):
        raise UsageError(
            f"'{address[:80]}' is not a valid address for the app; {_APP_ADDRESS}", code="invalid-endpoint"
        )
    host = match["host"]
    return AppGateway(f"{loopback_address(host) or '0.0.0.0'}:{port}", f"{host}:{port}")  # noqa: S104


def _is_reachable_host(host: str) -> bool:
    """Return True for a name, or for the IPv4 address of one machine in its usual form."""
    if not host.rpartition(".")[2].isdigit():
        return len(host) <= _MAX_APP_HOST
    try:
        address = ipaddress.IPv4Address(host)
    except ValueError:
        return False
    return not (address.is_unspecified or address.is_multicast or address.is_reserved)


def check_page(url: str) -> str:
    """Validate and return the phone web app's URL. Raise UsageError unless it uses HTTPS or a loopback host.

    Browsers offer their cryptography APIs only to such pages.
    """
    try:
        parts = urlsplit(url)
        parts.port  # noqa: B018 -- raises ValueError for an invalid port
    except ValueError:
        parts = urlsplit("")
    plain = parts.scheme == "http" and is_loopback(parts.hostname or "")
    is_well_formed = (
        url.isascii() and url.isprintable() and not set(url) & set(" \"'<>\\#") and not parts.username
    )
    if not (is_well_formed and parts.hostname and (parts.scheme == "https" or plain)):
        raise UsageError(
            f"'{url[:80]}' is not a valid page URL; {_PAGE} (http:// only for this machine)",
            code="invalid-page-url",
        )
    return url


def read_gateway(node: Node) -> GatewayConfig:
    """Parse the phone gateway's settings (`door:` in config.yaml). Raise ProfileError if they are invalid."""
    fields = Fields(node, _KEYS)
    served, page = _page(fields)
    address = text_at(fields, "address", _ADDRESS)
    try:
        address = address and check_gateway_address(address)
    except UsageError as wrong:
        raise wrong_at(fields, "address", str(wrong)) from None
    app = _app(fields.get("app"))
    gateway = GatewayConfig(
        listen=text_at(fields, "listen", _LISTEN) or GatewayConfig().listen,
        address=address,
        certificate=file_at(fields, "certificate"),
        key=file_at(fields, "key"),
        serves_page=served,
        page=page,
        origins=tuple(_origins(fields, "origins", _PAGE)),
        push_services=tuple(_origins(fields, "push_services", _SERVICES)),
        payers=_payers(fields.get("payers")),
        app=app,
        has_page_listener=app is None or any(fields.get(key) is not None for key in _PAGE_KEYS),
    )
    if (gateway.certificate is None) != (gateway.key is None):
        raise ProfileError(node.line, node.path, "set both `certificate` and `key`, or neither")
    try:
        gateway.check()
    except UsageError as wrong:
        raise ProfileError(node.line, fields.path("listen"), str(wrong)) from None
    return gateway


def write_gateway(gateway: GatewayConfig) -> list[str]:
    """Format the phone gateway's settings as lines for config.yaml, under the key `door:`."""
    lines = ["door:"]
    if gateway.has_page_listener:
        lines += _page_lines(gateway)
    if (app := gateway.app) is not None:
        lines += ["  app:", f"    listen: {_text(app.listen)}", f"    address: {_text(app.address)}"]
    if gateway.payers is not None:
        lines.append(f"  payers: {written_list(gateway.payers)}")
    return lines


def _page_lines(gateway: GatewayConfig) -> list[str]:
    scalars = {
        "listen": gateway.listen,
        "address": gateway.address,
        "certificate": str(gateway.certificate or ""),
        "key": str(gateway.key or ""),
        "page": gateway.page,
    }
    lists = {"origins": gateway.origins, "push_services": gateway.push_services}
    return [
        *(f"  {key}: {_text(value)}" for key, value in scalars.items() if value),
        *(["  page: true"] if gateway.serves_page else []),
        *(f"  {key}: {written_list(values)}" for key, values in lists.items() if values),
    ]


def written_list(values: Sequence[str]) -> str:
    """Format strings as a one-line YAML list."""
    return f"[{', '.join(map(_text, values))}]"


def _text(value: str) -> str:
    return f'"{quoted(value)}"'


def _app(node: Node | None) -> AppGateway | None:
    if node is None:
        return None
    fields = Fields(node, ("listen", "address"))
    address, listen = text_at(fields, "address", _APP_ADDRESS), text_at(fields, "listen", _APP_LISTEN)
    if not address:
        raise ProfileError(node.line, node.path, f"`address` is missing; {_APP_ADDRESS}")
    try:
        app = app_gateway_at(address)
    except UsageError as wrong:
        raise wrong_at(fields, "address", str(wrong)) from None
    try:
        listening(listen or app.listen)
    except UsageError as wrong:
        raise wrong_at(fields, "listen", str(wrong)) from None
    return AppGateway(listen or app.listen, app.address)


def _page(fields: Fields) -> tuple[bool, str]:
    """Parse `page:` into (whether the gateway itself serves the phone web app, the app's external URL or "")."""
    node = fields.get("page")
    if isinstance(node, Scalar) and isinstance(node.value, bool):
        return node.value, ""
    url = text_at(fields, "page", _PAGE)
    return False, _checked(node, url) if node is not None else ""


def _origins(fields: Fields, key: str, hint: str) -> Iterator[str]:
    node = fields.get(key)
    for item in () if node is None else need_items(node, hint):
        yield _origin(_checked(item, need_text(item, hint)))


def _payers(node: Node | None) -> tuple[str, ...] | None:
    hint = "write a list of node names, like [phone]"
    return None if node is None else tuple(need_text(item, hint) for item in need_items(node, hint))


def _checked(node: Node, url: str) -> str:
    try:
        return check_page(url)
    except UsageError as wrong:
        raise ProfileError(node.line, node.path, str(wrong)) from None


def _origin(url: str) -> str:
    """Return a URL's web origin (scheme, host and port), as a browser sends it."""
    parts = urlsplit(url)
    host = f"[{parts.hostname}]" if ":" in (parts.hostname or "") else parts.hostname
    default_port = {"https": 443, "http": 80}[parts.scheme]
    return f"{parts.scheme}://{host}" + ("" if parts.port in {None, default_port} else f":{parts.port}")


def host_of(where: str) -> str:
    """Return the host part of `host:port`, without IPv6 brackets."""
    return where.rpartition(":")[0].strip("[]")
