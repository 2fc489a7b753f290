"""The `state_store:` section of config.yaml: which store, and where; whatever is not understood is refused."""

from __future__ import annotations

import ipaddress
import re
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from policy.profile.tree import Fields, Node, ProfileError, need_text

__all__ = [
    "STORE_ID",
    "Address",
    "DirectoryLocation",
    "StorePlace",
    "VssLocation",
    "address_of",
    "file_at",
    "is_loopback",
    "quoted",
    "read_place",
    "text_at",
    "write_place",
    "wrong_at",
]

STORE_ID = re.compile(r"[A-Za-z0-9._-]{1,120}")
"""What names a keyspace."""

_KINDS = {"directory": ("path",), "vss": ("url", "token_file", "ca_file")}


@dataclass(frozen=True, slots=True)
class DirectoryLocation:
    """A directory, on another disk or a share; an empty `store_id` is the one that the seed gives."""

    path: Path
    store_id: str = ""


@dataclass(frozen=True, slots=True)
class VssLocation:
    """A VSS server; without a token file the login is a signature, without a file of authorities the system's count."""

    url: str
    token_file: Path | None = None
    ca_file: Path | None = None
    store_id: str = ""


StorePlace = DirectoryLocation | VssLocation


@dataclass(frozen=True, slots=True)
class Address:
    """Where a server is: only a machine's own loopback may be spoken to without TLS."""

    secure: bool
    host: str
    port: int
    path: str

    @property
    def url(self) -> str:
        """As the owner wrote it, in one form."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{'https' if self.secure else 'http'}://{host}:{self.port}{self.path}"


def address_of(url: str) -> Address:
    """The address in a URL; ValueError says what is wrong with it."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise ValueError("is no URL") from None
    if parts.scheme not in {"https", "http"} or not parts.hostname:
        raise ValueError("write https://store.example/vss")
    if parts.username or parts.password or parts.query or parts.fragment:
        raise ValueError("must have no user, password, query or fragment")
    if not url.isascii() or not url.isprintable() or " " in url:
        raise ValueError("has characters that no URL has")
    secure = parts.scheme == "https"
    if not secure and not is_loopback(parts.hostname):
        raise ValueError("is not this machine: write https://, so that nobody between can pretend to be it")
    return Address(secure, parts.hostname, port or (443 if secure else 80), parts.path.rstrip("/") or "/vss")


def is_loopback(host: str) -> bool:
    """Whether a name or address is this machine's own."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def read_place(node: Node) -> StorePlace:
    """The store that a section names; ProfileError says which line is wrong."""
    keys = ("kind", "store_id", *(key for words in _KINDS.values() for key in words))
    fields = Fields(node, keys)
    kind = text_at(fields, "kind", "one of directory, vss") or "directory"
    if kind not in _KINDS:
        raise wrong_at(fields, "kind", "one of directory, vss")
    for other, words in _KINDS.items():
        for key in words:
            if other != kind and fields.get(key) is not None:
                raise wrong_at(fields, key, f"is for `kind: {other}`; this is `kind: {kind}`")
    store_id = text_at(fields, "store_id", "a name of letters, digits, `.`, `_` and `-`")
    if store_id and not STORE_ID.fullmatch(store_id):
        raise wrong_at(fields, "store_id", "is 1 to 120 letters, digits, `.`, `_` and `-`")
    if kind == "directory":
        fields.need("path", "write the directory, such as /mnt/other-disk/assent")
        return DirectoryLocation(_absolute(fields, "path"), store_id)
    return VssLocation(_url(fields), file_at(fields, "token_file"), file_at(fields, "ca_file"), store_id)


def write_place(place: StorePlace) -> list[str]:
    """The lines of the section, as `assent recover` leaves them."""
    if isinstance(place, DirectoryLocation):
        words = {"kind": "directory", "path": str(place.path), "store_id": place.store_id}
    else:
        words = {
            "kind": "vss",
            "url": place.url,
            "token_file": str(place.token_file or ""),
            "ca_file": str(place.ca_file or ""),
            "store_id": place.store_id,
        }
    return ["state_store:", *(f'  {key}: "{quoted(value)}"' for key, value in words.items() if value)]


def _url(fields: Fields) -> str:
    url = need_text(fields.need("url", "write https://store.example/vss"), "write https://store.example/vss")
    try:
        return address_of(url).url
    except ValueError as error:
        raise wrong_at(fields, "url", str(error)) from None


def file_at(fields: Fields, key: str) -> Path | None:
    """The full path under a key, if it is written; ProfileError for one that depends on where a process starts."""
    return None if fields.get(key) is None else _absolute(fields, key)


def _absolute(fields: Fields, key: str) -> Path:
    path = Path(text_at(fields, key, "write a path"))
    if not path.is_absolute():
        raise wrong_at(fields, key, "is not an absolute path: write it from / on")
    return path


def text_at(fields: Fields, key: str, hint: str) -> str:
    """The text under a key; "" where nothing is written, ProfileError with the hint for anything else."""
    node = fields.get(key)
    return "" if node is None else need_text(node, hint)


def wrong_at(fields: Fields, key: str, text: str) -> ProfileError:
    """What to raise when the value under a key is wrong: it names line and key."""
    node = fields.get(key)
    assert node is not None  # it is what is wrong
    return ProfileError(node.line, node.path, text)


def quoted(text: str) -> str:
    """What stands between double quotes in a settings file to mean this text."""
    return text.replace("\\", "\\\\").replace('"', '\\"')
