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
from cluster.process.defaults import DEFAULT_GATEWAY
from policy.profile.tree import Fields, Node, ProfileError, Scalar, need_items, need_text

__all__ = [
    "TEST_NETWORKS",
    "GatewayConfig",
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
"""The web origins of the phone's page inside the Android app and the iOS app."""

_KEYS = ("listen", "address", "certificate", "key", "page", "origins", "push_services", "payers")

_HOST_PORT = re.compile(r"(?:\[(?P<six>[0-9A-Fa-f:.]+)\]|(?P<host>[0-9A-Za-z.-]+)):(?P<port>[0-9]{1,5})")
_LISTEN = "write an address of this machine and a port, like 127.0.0.1:7712"
_ADDRESS = "write the address at which phones reach the gateway, like home.example:443"
_PAGE = "write the page's URL, like https://wallet.example/"
_SERVICES = "write a list of URLs like https://push.example"
_NEEDS_TLS = (
    "without `certificate` and `key` the gateway may listen only on loopback, behind a proxy "
    "(`assent pages on-a-phone`)"
)


@dataclass(frozen=True, slots=True)
class GatewayConfig:
    """The settings of the gateway through which phones reach a coordinator.

    Attributes:
        address: the public `host:port`, if it differs from `listen`.
        page: the URL of the phone's web page, unless the gateway serves that page (`serves_page`).
        origins: further web origins that may connect.
        push_services: push services to allow in addition to those of the common browsers.
        payers: the names of the nodes that may start payments, or None for all.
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

    @property
    def where(self) -> str:
        """The `host:port` that phones connect to. Loopback is written `localhost`, as passkeys need a host name."""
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
        """Raise UsageError if the listen address is invalid, or would expose the gateway to a network without TLS."""
        host, _ = listening(self.listen)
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
    scalars = {
        "listen": gateway.listen,
        "address": gateway.address,
        "certificate": str(gateway.certificate or ""),
        "key": str(gateway.key or ""),
        "page": gateway.page,
    }
    lists = {"origins": gateway.origins, "push_services": gateway.push_services}
    return [
        "door:",
        *(f"  {key}: {_text(value)}" for key, value in scalars.items() if value),
        *(["  page: true"] if gateway.serves_page else []),
        *(f"  {key}: {written_list(values)}" for key, values in lists.items() if values),
        *([] if gateway.payers is None else [f"  payers: {written_list(gateway.payers)}"]),
    ]


def written_list(values: Sequence[str]) -> str:
    """Format strings as a one-line YAML list."""
    return f"[{', '.join(map(_text, values))}]"


def _text(value: str) -> str:
    return f'"{quoted(value)}"'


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
