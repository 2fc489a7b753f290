"""Parse the URLs of `assent chain use` into the backends of config.yaml."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from chain.connection import parse_peer_address
from cluster.errors import ConfigError, UsageError
from cluster.io.settings.strict_yaml import SettingsError, parse_settings
from cluster.io.walletdb.backend_config import (
    BackendConfig,
    CoreBackend,
    ElectrumBackend,
    NodeBackend,
    read_chain,
)
from policy.profile.tree import Fields, ProfileError
from taproot import Network

__all__ = ["Credentials", "backends_of", "proxy_of"]

_FORMS = (
    "write HOST:PORT for a Bitcoin node, http://127.0.0.1:8332 for Bitcoin Core's RPC, "
    "ssl://HOST:PORT for an Electrum server, or tcp://HOST:PORT for one without TLS, such as `assent regtest`"
)


@dataclass(frozen=True, slots=True)
class Credentials:
    """The cookie or password file for Bitcoin Core's RPC, and the pinned certificate hash for an Electrum server."""

    cookie_file: Path | None = None
    password_file: Path | None = None
    certificate: str = ""


def backends_of(urls: Sequence[str], network: Network, credentials: Credentials) -> tuple[BackendConfig, ...]:
    """Convert the URL arguments of `assent chain use` into chain backend settings.

    The argument `default` gives an empty tuple, which removes the setting. Raise UsageError for an invalid URL.
    """
    backends = (
        ()
        if list(urls) == ["default"]
        else tuple(_backend(url.strip(), network, credentials) for url in urls)
    )
    if credentials.cookie_file and credentials.password_file:
        raise UsageError("give --cookie-file or --password-file, not both")
    if (credentials.cookie_file or credentials.password_file) and not any(
        isinstance(backend, CoreBackend) for backend in backends
    ):
        raise UsageError("--cookie-file and --password-file are for Bitcoin Core's RPC: give an http:// URL")
    if (
        credentials.certificate
        and sum(isinstance(backend, ElectrumBackend) and backend.secure for backend in backends) != 1
    ):
        raise UsageError(
            "--certificate pins the certificate of a single Electrum server; give exactly one ssl:// URL"
        )
    return tuple(dict.fromkeys(backends))


def proxy_of(text: str) -> str:
    """Convert the value of `--socks` into the setting. Raise UsageError if it is invalid."""
    from cluster.io.transport import check_endpoint

    if text == "none":
        return ""
    try:
        check_endpoint(f"tcp://{text}")
    except ConfigError:
        raise UsageError(
            "--socks: invalid proxy address; write HOST:PORT, such as 127.0.0.1:9050, or `none`"
        ) from None
    return text


def _backend(url: str, network: Network, credentials: Credentials) -> BackendConfig:
    if "@" in url:  # the error must not repeat a URL that contains a password
        raise UsageError(
            "a URL must not contain a password; write USER:PASSWORD into a file, and pass it with --password-file"
        )
    if url == "default":
        raise UsageError("`default` removes the setting, so it cannot be combined with URLs")
    try:
        # Use the parser of config.yaml, so that both accept the same values.
        tree = parse_settings(
            json.dumps({"chain": _setting(url, network, credentials)}, ensure_ascii=False), "URL"
        )
        [backend] = read_chain(Fields(tree, ("chain",)).need("chain", ""))
        if isinstance(backend, NodeBackend):
            parse_peer_address(backend.where, network)
    except ProfileError as error:
        has_known_form = url.lower().startswith(("ssl://", "tcp://", "http://", "https://"))
        raise UsageError(f"{url[:100]}: {error.text if has_known_form else _FORMS}") from None
    except (SettingsError, ValueError):
        raise UsageError(f"{url[:100]}: {_FORMS}") from None
    return backend


def _setting(url: str, network: Network, credentials: Credentials) -> object:
    scheme = url.partition("://")[0].lower()
    if scheme in ("ssl", "tcp"):
        pin = {"certificate": credentials.certificate} if credentials.certificate and scheme == "ssl" else {}
        return {"kind": "electrum", "url": url, **pin}
    if scheme not in ("http", "https"):
        return url
    if credentials.password_file is not None:
        return {"kind": "core", "url": url, "password_file": str(credentials.password_file.absolute())}
    return {
        "kind": "core",
        "url": url,
        "cookie_file": str((credentials.cookie_file or _usual_cookie(network)).absolute()),
    }


def _usual_cookie(network: Network) -> Path:
    from bitcoin_core_rpc import chain_from_network, cookie_path_from_chain

    return Path(cookie_path_from_chain(chain_from_network(network.value)))
