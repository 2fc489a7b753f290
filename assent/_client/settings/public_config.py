"""Parses the section `public` of service.yaml: the listener for a paywall, Lightning addresses and apps."""

from __future__ import annotations

import re
from dataclasses import dataclass

from assent._client.parsing.values import duration_s
from assent._client.settings.service_fields import (
    address_of,
    check_distinct,
    entries_of,
    number_of,
    quantity_at,
)
from cluster.io.state_store.config import is_loopback, text_at, wrong_at
from cluster.protocol.inputs.amounts import amount_sats
from policy.profile.tree import Fields, Node, ProfileError, need_flag, need_text

__all__ = ["TINY_SATS", "OwnAddress", "Price", "PublicConfig", "parse_public"]

_KEYS = ("url", "listen", "wallet", "invoices_per_second", "allow_tiny_payments", "paywall", "addresses")
_MOST_SATS, _DAY_S = 100_000_000, 86_400

TINY_SATS = 21
"""With payments of this size, using up a usual book brings its owner more than a renewal costs."""

_URL = r"(?:https://[a-z0-9][a-z0-9.-]*|http://(?:127\.0\.0\.1|localhost|[a-z2-7]+\.onion))(?::\d{1,5})?/?"
# An index file is also served under the path of its folder, which could have a lower price.
_PATH = r"(?=.{1,100}$)(?:/(?!(?i:index)\.)[\w.~-]*[\w~-])*/?"


@dataclass(frozen=True, slots=True)
class Price:
    """What a pass for `path` and all below it costs, and how long it lasts. Only the path `/` ends with a slash."""

    path: str
    sats: int
    pass_s: int

    @property
    def route(self) -> str:
        """Its name in the books."""
        return f"l402:{self.path}"


@dataclass(frozen=True, slots=True)
class OwnAddress:
    """A Lightning address of ours. `name` is the part before the @."""

    name: str
    min_sats: int
    max_sats: int
    description: str

    @property
    def route(self) -> str:
        """Its name in the books."""
        return f"address:{self.name}"


@dataclass(frozen=True, slots=True)
class PublicConfig:
    """The public listener. `url` is the reverse proxy's, without a final slash, and `host` is loopback."""

    url: str
    host: str
    port: int
    wallet: str
    invoices_per_second: int
    paywall: tuple[Price, ...]
    addresses: tuple[OwnAddress, ...]

    @property
    def domain(self) -> str:
        """The part of a Lightning address after the @."""
        return self.url.partition("://")[2]

    @property
    def relay_url(self) -> str:
        """The start of the URLs to which apps connect."""
        return f"ws{self.url.removeprefix('http')}/nwc"


def parse_public(node: Node) -> PublicConfig:
    """Parse the section. Raise ProfileError with the line number if it is invalid."""
    fields = Fields(node, _KEYS)
    url = _matching(
        fields, "url", _URL, "write your site's URL in lower case without a path, like https://news.example"
    )
    host, port = ("127.0.0.1", 8734) if (listen := fields.get("listen")) is None else address_of(listen)
    if not is_loopback(host):
        raise wrong_at(fields, "listen", "is not a loopback address; use 127.0.0.1, behind a reverse proxy")
    least = 1 if need_flag(fields.get("allow_tiny_payments")) else TINY_SATS
    hint = "write a list of entries with"
    prices = entries_of(fields.get("paywall"), lambda item: _price(item, least), f"{hint} `path` and `price`")
    addresses = entries_of(fields.get("addresses"), lambda item: _address(item, least), f"{hint} `name`")
    check_distinct(fields, "paywall", [price.path.lower() for price in prices])
    check_distinct(fields, "addresses", [address.name for address in addresses])
    wallet = text_at(fields, "wallet", "write the name of a channel wallet")
    rate = number_of(fields.get("invoices_per_second"), 100_000, lowest=10) or 20
    return PublicConfig(url.rstrip("/"), host, port, wallet, rate, prices, addresses)


def _price(node: Node, least_sats: int) -> Price:
    fields = Fields(node, ("path", "price", "pass"))
    hint = "write a path like /paid, of up to 100 letters, digits and /._~-, that names no index file"
    path = _matching(fields, "path", _PATH, hint).rstrip("/") or "/"
    pass_s = quantity_at(fields, "pass", duration_s, _DAY_S, 365 * _DAY_S, "a time from 1s to 365d, like 24h")
    return Price(path, _sats(fields, "price", 0, least_sats), pass_s)


def _address(node: Node, least_sats: int) -> OwnAddress:
    fields = Fields(node, ("name", "min", "max", "description"))
    hint = "write the part before the @, like tips, of up to 64 lower-case letters, digits and ._-"
    name = _matching(fields, "name", r"[a-z0-9_][a-z0-9._-]{0,63}", hint)
    least, most = _sats(fields, "min", TINY_SATS, least_sats), _sats(fields, "max", 1_000_000, least_sats)
    if least > most:
        raise ProfileError(
            node.line, node.path, f"`min` is {least:,} sat and `max` only {most:,} sat; raise `max`"
        )
    hint = "write one line of up to 200 characters"
    description = text_at(fields, "description", hint) or f"Payment to {name}"
    if len(description) > 200 or not description.isprintable():
        raise wrong_at(fields, "description", hint)
    return OwnAddress(name, least, most, description)


def _matching(fields: Fields, key: str, pattern: str, hint: str) -> str:
    if not re.fullmatch(pattern, text := need_text(fields.need(key, hint), hint), re.ASCII):
        raise wrong_at(fields, key, hint)
    return text


def _sats(fields: Fields, key: str, default: int, least: int) -> int:
    sats = quantity_at(
        fields, key, amount_sats, default, _MOST_SATS, "an amount from 1sat to 1btc, like 500sat"
    )
    if sats < least:
        why = f"is under {least} sat, so strangers could cheaply use up a channel's book, which closes it"
        raise wrong_at(fields, key, f"{why}; raise it, or add `allow_tiny_payments: true` under `public`")
    return sats
