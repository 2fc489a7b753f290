"""Parses and writes the `state_store:` section of config.yaml. Unknown keys and values are rejected."""

from __future__ import annotations

import ipaddress
import re
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar
from urllib.parse import urlsplit

from policy.profile.tree import Fields, Node, ProfileError, need_text

if TYPE_CHECKING:
    from cluster.io.state_store.postgres_url import PostgresUrl

__all__ = [
    "STORE_ID",
    "Address",
    "DirectoryLocation",
    "PostgresLocation",
    "StoreLocation",
    "VssLocation",
    "address_of",
    "file_at",
    "is_loopback",
    "quoted",
    "read_store_location",
    "text_at",
    "write_store_location",
    "wrong_at",
]

STORE_ID = re.compile(r"[A-Za-z0-9._-]{1,120}")
"""The pattern of a store id, which separates one node's objects from others' in a shared state store."""

_KINDS = {"directory": ("path",), "vss": ("url", "token_file", "ca_file"), "postgres": ("url",)}


@dataclass(frozen=True, slots=True)
class DirectoryLocation:
    """The location of a backup of the node's records in a directory. `store_id` defaults to one from the seed."""

    kind: ClassVar[str] = "directory"
    path: Path
    store_id: str = ""


@dataclass(frozen=True, slots=True)
class VssLocation:
    """The location of a backup of the node's records on a Versioned Storage Service (VSS) server.

    Without `token_file`, the node logs in with a signature. Without `ca_file`, the system's CAs are trusted.
    """

    kind: ClassVar[str] = "vss"
    url: str
    token_file: Path | None = None
    ca_file: Path | None = None
    store_id: str = ""


@dataclass(frozen=True, slots=True)
class PostgresLocation:
    """The location of a store in PostgreSQL. `url` is libpq's; ValueError if it is invalid or has a password."""

    kind: ClassVar[str] = "postgres"
    url: str
    store_id: str = ""

    def __post_init__(self) -> None:
        self.parsed()

    def parsed(self) -> PostgresUrl:
        """Return the parts of the URL."""
        from cluster.io.state_store.postgres_url import parse_url

        return parse_url(self.url)


StoreLocation = DirectoryLocation | VssLocation | PostgresLocation


@dataclass(frozen=True, slots=True)
class Address:
    """A parsed HTTP server URL. Only a loopback host may be used without TLS."""

    secure: bool
    host: str
    port: int
    path: str

    @property
    def url(self) -> str:
        """The URL in normalized form."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{'https' if self.secure else 'http'}://{host}:{self.port}{self.path}"


def address_of(url: str) -> Address:
    """Parse a server URL. Raise ValueError if it is invalid, or uses plain HTTP for a remote host."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise ValueError("is not a valid URL") from None
    if parts.scheme not in {"https", "http"} or not parts.hostname:
        raise ValueError("write https://store.example/vss")
    if parts.username or parts.password or parts.query or parts.fragment:
        raise ValueError("must have no user, password, query or fragment")
    if not url.isascii() or not url.isprintable() or " " in url:
        raise ValueError("contains characters that are invalid in a URL")
    secure = parts.scheme == "https"
    if not secure and not is_loopback(parts.hostname):
        raise ValueError(
            "is not this machine, so plain http is not allowed; use https:// to authenticate the server"
        )
    return Address(secure, parts.hostname, port or (443 if secure else 80), parts.path.rstrip("/") or "/vss")


def is_loopback(host: str) -> bool:
    """Return True if `host` is `localhost` or a loopback address."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def read_store_location(node: Node) -> StoreLocation:
    """Parse the `state_store:` section. Raise ProfileError with the line number if it is invalid."""
    keys = ("kind", "store_id", *dict.fromkeys(key for kind_keys in _KINDS.values() for key in kind_keys))
    fields = Fields(node, keys)
    kind = text_at(fields, "kind", "must be one of directory, vss, postgres") or "directory"
    if kind not in _KINDS:
        raise wrong_at(fields, "kind", "must be one of directory, vss, postgres")
    for key in keys:
        kinds = " or ".join(f"`kind: {other}`" for other in _KINDS if key in _KINDS[other])
        if kinds and key not in _KINDS[kind] and fields.get(key) is not None:
            raise wrong_at(fields, key, f"is for {kinds}, but this store has `kind: {kind}`")
    store_id = text_at(fields, "store_id", "write a name of letters, digits, `.`, `_` and `-`")
    if store_id and not STORE_ID.fullmatch(store_id):
        raise wrong_at(fields, "store_id", "must be 1 to 120 letters, digits, `.`, `_` and `-`")
    if kind == "directory":
        fields.need("path", "write the directory, such as /mnt/other-disk/assent")
        return DirectoryLocation(_absolute(fields, "path"), store_id)
    if kind == "postgres":
        return _postgres(fields, store_id)
    return VssLocation(_url(fields), file_at(fields, "token_file"), file_at(fields, "ca_file"), store_id)


def write_store_location(place: StoreLocation) -> list[str]:
    """Return the lines of the `state_store:` section for a store location."""
    if isinstance(place, DirectoryLocation):
        values = {"kind": "directory", "path": str(place.path), "store_id": place.store_id}
    elif isinstance(place, PostgresLocation):
        values = {"kind": "postgres", "url": place.url, "store_id": place.store_id}
    else:
        values = {
            "kind": "vss",
            "url": place.url,
            "token_file": str(place.token_file or ""),
            "ca_file": str(place.ca_file or ""),
            "store_id": place.store_id,
        }
    return ["state_store:", *(f'  {key}: "{quoted(value)}"' for key, value in values.items() if value)]


def _url(fields: Fields) -> str:
    url = need_text(fields.need("url", "write https://store.example/vss"), "write https://store.example/vss")
    try:
        return address_of(url).url
    except ValueError as error:
        raise wrong_at(fields, "url", str(error)) from None


def _postgres(fields: Fields, store_id: str) -> PostgresLocation:
    hint = "write postgresql://USER@HOST/DATABASE"
    url = need_text(fields.need("url", hint), hint)
    try:
        return PostgresLocation(url, store_id)
    except ValueError as error:
        raise wrong_at(fields, "url", str(error)) from None


def file_at(fields: Fields, key: str) -> Path | None:
    """Return the path under `key`, or None if the key is absent. Raise ProfileError if the path is relative."""
    return None if fields.get(key) is None else _absolute(fields, key)


def _absolute(fields: Fields, key: str) -> Path:
    path = Path(text_at(fields, key, "write a path"))
    if not path.is_absolute():
        raise wrong_at(fields, key, "is not an absolute path; start it with /")
    return path


def text_at(fields: Fields, key: str, hint: str) -> str:
    """Return the config value for `key`, or "" if absent. Raise ProfileError, showing `hint`, if it is not text."""
    node = fields.get(key)
    return "" if node is None else need_text(node, hint)


def wrong_at(fields: Fields, key: str, text: str) -> ProfileError:
    """Return a ProfileError for the value under `key`, with its line and key path."""
    node = fields.get(key)
    assert node is not None  # the caller has just read this key
    return ProfileError(node.line, node.path, text)


def quoted(text: str) -> str:
    """Escape `text` for use between double quotes in a settings file."""
    return text.replace("\\", "\\\\").replace('"', '\\"')
