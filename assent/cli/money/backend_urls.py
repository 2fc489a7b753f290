"""Turns the URLs of `assent chain use` into the backends of config.yaml."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from chain.connection import place_of
from cluster.errors import UsageError
from cluster.settings.strict_yaml import SettingsError, parse_settings
from cluster.walletdb.backend_config import ChainPlace, CoreBackend, ElectrumBackend, NodeBackend, read_chain
from policy.profile.tree import Fields, ProfileError
from taproot import Network

__all__ = ["Credentials", "backends_of"]

_FORMS = (
    "write HOST:PORT for a Bitcoin node, http://127.0.0.1:8332 for Bitcoin Core's RPC, "
    "or ssl://HOST:PORT for an Electrum server"
)


@dataclass(frozen=True, slots=True)
class Credentials:
    """The options that go with a URL."""

    cookie_file: Path | None = None
    password_file: Path | None = None
    certificate: str = ""


def backends_of(urls: Sequence[str], network: Network, given: Credentials) -> tuple[ChainPlace, ...]:
    """Parse these URLs; `default` alone means none. UsageError says which one is wrong."""
    places = () if list(urls) == ["default"] else tuple(_backend(url.strip(), network, given) for url in urls)
    if given.cookie_file and given.password_file:
        raise UsageError("give --cookie-file or --password-file, not both")
    if (given.cookie_file or given.password_file) and not any(
        isinstance(place, CoreBackend) for place in places
    ):
        raise UsageError("--cookie-file and --password-file are for Bitcoin Core's RPC: give an http:// URL")
    if (
        given.certificate
        and sum(isinstance(place, ElectrumBackend) and place.secure for place in places) != 1
    ):
        raise UsageError("--certificate is for one Electrum server: give one ssl:// URL")
    return tuple(dict.fromkeys(places))


def _backend(url: str, network: Network, given: Credentials) -> ChainPlace:
    if "@" in url:  # not quoted back: it holds a password
        raise UsageError(
            "a URL must not hold a password: write USER:PASSWORD into a file, and give --password-file"
        )
    if url == "default":
        raise UsageError("`default` stands alone: it removes the setting")
    try:
        # By the reader of config.yaml, so that both accept the same.
        tree = parse_settings(json.dumps({"chain": _setting(url, network, given)}, ensure_ascii=False), "URL")
        [place] = read_chain(Fields(tree, ("chain",)).need("chain", ""))
        if isinstance(place, NodeBackend):
            place_of(place.where, network)
    except ProfileError as wrong:
        raise UsageError(f"{url[:100]}: {wrong.text if '://' in url else _FORMS}") from None
    except (SettingsError, ValueError):
        raise UsageError(f"{url[:100]}: {_FORMS}") from None
    return place


def _setting(url: str, network: Network, given: Credentials) -> object:
    scheme = url.partition("://")[0].lower()
    if scheme in ("ssl", "tcp"):
        pin = {"certificate": given.certificate} if given.certificate and scheme == "ssl" else {}
        return {"kind": "electrum", "url": url, **pin}
    if scheme not in ("http", "https"):
        return url
    if given.password_file is not None:
        return {"kind": "core", "url": url, "password_file": str(given.password_file.absolute())}
    return {
        "kind": "core",
        "url": url,
        "cookie_file": str((given.cookie_file or _usual_cookie(network)).absolute()),
    }


def _usual_cookie(network: Network) -> Path:
    from bitcoin_core_rpc import chain_from_network, cookie_path_from_chain

    return Path(cookie_path_from_chain(chain_from_network(network.value)))
