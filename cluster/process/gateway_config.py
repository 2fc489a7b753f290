"""The `door:` section of config.yaml: where phones reach the coordinator, and where their page is."""

from __future__ import annotations

import ipaddress
import re
import socket
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from cluster.errors import UsageError
from cluster.state_store.config import file_at, is_loopback, quoted, text_at, wrong_at
from policy.profile.tree import Fields, Node, ProfileError, Scalar, need_items, need_text

__all__ = [
    "TRYING",
    "GatewayConfig",
    "check_page",
    "check_where",
    "host_of",
    "listening",
    "loopback_address",
    "read_gateway",
    "write_gateway",
]

TRYING = ("regtest", "signet")
"""The networks on which a machine with a share may serve the page: elsewhere its thief would have two."""

APP = ("https://localhost", "capacitor://localhost")
"""What the page is called inside the app, on Android and on iOS."""

_KEYS = ("listen", "address", "certificate", "key", "page", "origins", "push_services", "payers")

_WHERE = re.compile(r"(?:\[(?P<six>[0-9A-Fa-f:.]+)\]|(?P<host>[0-9A-Za-z.-]+)):(?P<port>[0-9]{1,5})")
_LISTEN = "write an address of this machine and a port, like 127.0.0.1:7712"
_ADDRESS = "write how phones reach the door, like home.example:443"
_PAGE = "write where the page is, like https://wallet.example/"
_SERVICES = "write a list of addresses like https://push.example"
_ALONE = "without `certificate` and `key` a door listens on loopback alone, behind a proxy (`assent pages on-a-phone`)"


@dataclass(frozen=True, slots=True)
class GatewayConfig:
    """A door for phones.

    `address` is how phones reach it (`host:port`), if not where it listens. `page` is where the page is, unless the
    door itself serves it; `origins` are further pages that may dial. `push_services` are named beside those of the
    browsers. `payers` are the nodes on which payments may be typed; None: all of them.
    """

    listen: str = "127.0.0.1:7712"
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
        """How phones reach it: this machine by its name, as browsers make no passkey for a number."""
        found = self.address or self.listen
        return f"localhost:{found.rpartition(':')[2]}" if is_loopback(host_of(found)) else found

    @property
    def page_url(self) -> str:
        """Where phones find the page; "" when nobody said."""
        if not self.serves_page:
            return self.page
        is_plain = self.certificate is None and is_loopback(host_of(self.where))
        return f"{'http' if is_plain else 'https'}://{self.where}/"

    @property
    def allowed(self) -> tuple[str, ...]:
        """The pages that may dial, as browsers name them; (): any, since only keys count."""
        named = (*([_origin(self.page_url)] if self.page_url else []), *self.origins)
        return (*named, *APP) if named else ()

    def check(self) -> None:
        """UsageError unless it can listen like this."""
        host, _ = listening(self.listen)
        if self.certificate is None and not is_loopback(host):
            raise UsageError(f"{self.listen}: {_ALONE}")


def listening(text: str) -> tuple[str, int]:
    """Address and port to listen at; UsageError. A name might be another machine's tomorrow."""
    found = _WHERE.fullmatch(text)
    try:
        if found is None or int(found["port"]) > 65_535:
            raise ValueError
        host = str(found["six"] or found["host"]).replace("localhost", "127.0.0.1")
        ipaddress.ip_address(host)
    except ValueError:
        raise UsageError(f"'{text[:80]}' is no place to listen at: {_LISTEN}") from None
    return host, int(found["port"])


def loopback_address(host: str) -> str:
    """Return the address to listen at for a host that browsers take for this machine; "" for any other host."""
    name = host.lower().rstrip(".")
    if f".{name}".endswith(".localhost"):
        return "127.0.0.1"
    try:
        # inet_aton reads short forms such as 127.1, as browsers do.
        address = ipaddress.ip_address(name if ":" in name else socket.inet_aton(name))
    except (OSError, ValueError):
        return ""
    address = getattr(address, "ipv4_mapped", None) or address
    if not address.is_loopback:
        return ""
    return f"[{address}]" if address.version == 6 else str(address)


def check_where(text: str) -> str:
    """How phones reach a door, if it is written as `host:port`; UsageError."""
    if not _WHERE.fullmatch(text):
        raise UsageError(f"'{text[:80]}' is not where phones reach a door: {_ADDRESS}")
    return text


def check_page(url: str) -> str:
    """The page's address itself; UsageError unless browsers give a page from there keys and storage."""
    try:
        parts = urlsplit(url)
        parts.port  # noqa: B018 -- it raises
    except ValueError:
        parts = urlsplit("")
    plain = parts.scheme == "http" and is_loopback(parts.hostname or "")
    sound = url.isascii() and url.isprintable() and not set(url) & set(" \"'<>\\#") and not parts.username
    if not (sound and parts.hostname and (parts.scheme == "https" or plain)):
        raise UsageError(f"'{url[:80]}' is no address of a page: {_PAGE}; http:// is for this machine alone")
    return url


def read_gateway(node: Node) -> GatewayConfig:
    """The door that a section describes; ProfileError says which line is wrong."""
    fields = Fields(node, _KEYS)
    served, page = _page(fields)
    address = text_at(fields, "address", _ADDRESS)
    try:
        address = address and check_where(address)
    except UsageError as wrong:
        raise wrong_at(fields, "address", str(wrong)) from None
    found = GatewayConfig(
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
    if (found.certificate is None) != (found.key is None):
        raise ProfileError(node.line, node.path, "`certificate` and `key` go together: name both or neither")
    try:
        found.check()
    except UsageError as wrong:
        raise ProfileError(node.line, fields.path("listen"), str(wrong)) from None
    return found


def write_gateway(gateway: GatewayConfig) -> list[str]:
    """The lines of the section, as `assent start --phone` leaves them."""
    words = {
        "listen": gateway.listen,
        "address": gateway.address,
        "certificate": str(gateway.certificate or ""),
        "key": str(gateway.key or ""),
        "page": gateway.page,
    }
    lists = {"origins": gateway.origins, "push_services": gateway.push_services}
    return [
        "door:",
        *(f"  {key}: {_text(value)}" for key, value in words.items() if value),
        *(["  page: true"] if gateway.serves_page else []),
        *(f"  {key}: {written_list(values)}" for key, values in lists.items() if values),
        *([] if gateway.payers is None else [f"  payers: {written_list(gateway.payers)}"]),
    ]


def written_list(values: Sequence[str]) -> str:
    """Texts as a list in a settings file."""
    return f"[{', '.join(map(_text, values))}]"


def _text(value: str) -> str:
    return f'"{quoted(value)}"'


def _page(fields: Fields) -> tuple[bool, str]:
    """Whether the door serves the page, or else where it is."""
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
    hint = "write a list of the names of nodes, like [phone]"
    return None if node is None else tuple(need_text(item, hint) for item in need_items(node, hint))


def _checked(node: Node, url: str) -> str:
    try:
        return check_page(url)
    except UsageError as wrong:
        raise ProfileError(node.line, node.path, str(wrong)) from None


def _origin(url: str) -> str:
    """Scheme, host and port of a URL, as a browser names the page that dials."""
    parts = urlsplit(url)
    host = f"[{parts.hostname}]" if ":" in (parts.hostname or "") else parts.hostname
    usual = {"https": 443, "http": 80}[parts.scheme]
    return f"{parts.scheme}://{host}" + ("" if parts.port in {None, usual} else f":{parts.port}")


def host_of(where: str) -> str:
    """The host of `host:port`."""
    return where.rpartition(":")[0].strip("[]")
