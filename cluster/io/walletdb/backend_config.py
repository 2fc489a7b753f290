"""Reads and writes the `chain` section of config.yaml, which lists the chain backends. Unknown keys are errors."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from chain.connector import is_onion, join_address
from cluster.io.state_store.config import is_loopback, quoted
from policy.profile.tree import Fields, Node, ProfileError, Scalar, Sequence, need_text

__all__ = [
    "BackendConfig",
    "CoreBackend",
    "ElectrumBackend",
    "NodeBackend",
    "backend_text",
    "read_chain",
    "write_chain",
]

_HOST = re.compile(r"[A-Za-z0-9.:\[\]_-]{1,255}")
_PIN = re.compile(r"[0-9a-fA-F]{64}")

_HINT = "write HOST:PORT of a Bitcoin node that serves block filters, or a list of them (docs/guides/your-own-node.md)"
_ELSEWHERE = dict.fromkeys(
    ("oracles", "need", "use"),
    "belongs under `chain:` in a node's policy (`assent policy set FILE`); here, `chain` names chain backends",
) | dict.fromkeys(
    ("oracle", "oracle_from"), "belongs at the top level of a node's config.yaml; do not indent it"
)

_KINDS = {
    "electrum": ("certificate",),
    "core": ("cookie_file", "password_file"),
}


@dataclass(frozen=True, slots=True)
class NodeBackend:
    """A Bitcoin P2P node that serves block filters. `where` is HOST or HOST:PORT."""

    where: str


@dataclass(frozen=True, slots=True)
class ElectrumBackend:
    """An Electrum server. `certificate`, if set, is the SHA-256 that its TLS certificate must have (no CA needed)."""

    host: str
    port: int
    secure: bool
    certificate: bytes = b""


@dataclass(frozen=True, slots=True)
class CoreBackend:
    """A Bitcoin Core RPC endpoint, with either a cookie file or a private file that holds USER:PASSWORD."""

    url: str
    cookie_file: Path | None = None
    password_file: Path | None = None


BackendConfig = NodeBackend | ElectrumBackend | CoreBackend


def backend_text(backend: BackendConfig) -> str:
    """Name a backend for a person."""
    if isinstance(backend, CoreBackend):
        return f"{backend.url}, with the file {backend.cookie_file or backend.password_file}"
    return backend.where if isinstance(backend, NodeBackend) else f"{backend.host}:{backend.port}"


def read_chain(tree: Node) -> tuple[BackendConfig, ...]:
    """Parse one backend or a list of backends. Raise ProfileError, with the line number, if an entry is invalid."""
    return tuple(_read_backend(item) for item in (tree.items if isinstance(tree, Sequence) else (tree,)))


def write_chain(backends: Iterable[BackendConfig]) -> list[str]:
    """Return the lines of config.yaml that name these backends."""
    lines = [
        f"  {'  ' if at else '- '}{line}"
        for backend in backends
        for at, line in enumerate(_backend_lines(backend))
    ]
    return ["chain:", *lines] if lines else []


def _backend_lines(backend: BackendConfig) -> list[str]:
    if isinstance(backend, NodeBackend):
        return [f'"{quoted(backend.where)}"']
    fields: dict[str, object]
    if isinstance(backend, ElectrumBackend):
        url = f"{'ssl' if backend.secure else 'tcp'}://{join_address(backend.host, backend.port)}"
        fields = {"kind": "electrum", "url": url, "certificate": backend.certificate.hex()}
    else:
        fields = {
            "kind": "core",
            "url": backend.url,
            "cookie_file": backend.cookie_file,
            "password_file": backend.password_file,
        }
    return [f'{key}: "{quoted(str(value))}"' for key, value in fields.items() if value]


def _read_backend(tree: Node) -> BackendConfig:
    if isinstance(tree, Scalar | Sequence):
        if not _HOST.fullmatch(need_text(tree, _HINT)):
            raise ProfileError(tree.line, tree.path, _HINT)
        return NodeBackend(need_text(tree, _HINT))
    for entry in tree.entries:
        if entry.key in _ELSEWHERE:
            raise ProfileError(entry.line, entry.node.path, _ELSEWHERE[entry.key])
    fields = Fields(tree, ("kind", "url", *(key for words in _KINDS.values() for key in words)))
    kind_at = fields.need("kind", "expected one of electrum, core")
    kind = need_text(kind_at, "expected one of electrum, core")
    if kind not in _KINDS:
        raise ProfileError(kind_at.line, kind_at.path, "expected one of electrum, core")
    for other, words in _KINDS.items():
        for key in words:
            if other != kind and (wrong := fields.get(key)) is not None:
                raise ProfileError(
                    wrong.line, wrong.path, f"applies only to `kind: {other}`, not to `kind: {kind}`"
                )
    return _electrum(fields) if kind == "electrum" else _core(fields)


def _electrum(fields: Fields) -> ElectrumBackend:
    hint = "write ssl://HOST:PORT or tcp://HOST:PORT"
    secure, host, port = _url(fields, ("ssl", "tcp"), hint)
    pin = fields.get("certificate")
    shown = (
        ""
        if pin is None
        else need_text(pin, "write the SHA-256 of the server's certificate").replace(":", "")
    )
    if pin is not None and not (_PIN.fullmatch(shown) and secure == "ssl"):
        raise ProfileError(pin.line, pin.path, "must be 64 hex digits, and needs an ssl:// address")
    return ElectrumBackend(host, port, secure == "ssl", bytes.fromhex(shown))


def _core(fields: Fields) -> CoreBackend:
    hint = "write http://127.0.0.1:8332, or an https:// URL for another machine"
    scheme, host, port = _url(fields, ("http", "https"), hint)
    if (
        scheme == "http" and not is_loopback(host) and not is_onion(host)
    ):  # Tor encrypts up to an onion service
        at = fields.need("url", hint)
        raise ProfileError(
            at.line, at.path, "is not this machine, so http would expose the RPC password; use https"
        )
    files = [_file(fields, key) for key in ("cookie_file", "password_file")]
    if (files[0] is None) == (files[1] is None):
        at = fields.need("url", hint)
        raise ProfileError(
            at.line, at.path, "set exactly one of cookie_file and password_file (a file with USER:PASSWORD)"
        )
    return CoreBackend(f"{scheme}://{join_address(host, port)}", *files)


def _url(fields: Fields, schemes: tuple[str, ...], hint: str) -> tuple[str, str, int]:
    at = fields.need("url", hint)
    text = need_text(at, hint)
    try:
        parts = urlsplit(text)
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port = None, None
    plain = text.isascii() and text.isprintable() and " " not in text
    more = (
        not host or parts.username or parts.password or parts.path.strip("/") or parts.query or parts.fragment
    )
    if not plain or more or not port or not host or parts.scheme not in schemes:
        raise ProfileError(at.line, at.path, hint)
    return parts.scheme, host, port


def _file(fields: Fields, key: str) -> Path | None:
    at = fields.get(key)
    if at is None:
        return None
    path = Path(need_text(at, "write a path"))
    if not path.is_absolute():
        raise ProfileError(at.line, at.path, "is not an absolute path; start it with /")
    return path
