"""The price source: `price.yaml`, beside the client's config.yaml.

The URL may hold an API key, so no
message repeats more than its host.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from pathlib import Path

from assent._client.settings.service_config import Url
from assent._client.web import parse_url
from chain.connector import is_onion
from cluster.errors import ConfigError, UsageError
from cluster.io.presence import exists
from cluster.io.settings.reading import read_settings_text
from cluster.io.settings.strict_yaml import SettingsError, parse_settings
from cluster.io.state_store.config import is_loopback, text_at
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import check_private_file, write_private
from policy.profile.tree import Fields, ProfileError

__all__ = ["KNOWN_URLS", "PriceSource", "read_source", "source_file", "source_of", "store_source"]

KNOWN_URLS = {
    "mempool": "https://mempool.space/api/v1/prices",
    "coinbase": "https://api.coinbase.com/v2/prices/BTC-{upper}/spot",
    "kraken": "https://api.kraken.com/0/public/Ticker?pair=XBT{upper}",
    "coingecko": "https://api.coingecko.com/api/v3/simple/price?ids=bitcoin&vs_currencies={lower}",
    "bitstamp": "https://www.bitstamp.net/api/v2/ticker/btc{lower}/",
    "blockchain": "https://blockchain.info/ticker",
}
"""The names that can be given in place of a URL."""

_KEYS = ("url", "currency", "field")
_BAD_URL = f"invalid price URL; write an https URL without a user name, or one of {', '.join(KNOWN_URLS)}"


@dataclass(frozen=True, slots=True)
class PriceSource:
    """A URL that answers with JSON. `path` leads to the price, like `data.rates.0`, or is "" for a known format."""

    url: str = field(repr=False)
    currency: str
    path: str = ""

    @property
    def parts(self) -> Url:
        """The parsed URL."""
        return _checked_url(self.url)


def source_of(url: str, currency: str, path: str = "") -> PriceSource:
    """Check what the owner typed. `url` may be a name in `KNOWN_URLS`. Raise UsageError if anything is invalid."""
    if not re.fullmatch(r"[A-Za-z]{3}", currency):
        raise UsageError("invalid currency; write its three-letter code, such as USD or EUR")
    if path and not re.fullmatch(r"[!-\-/-~]{1,64}(\.[!-\-/-~]{1,64}){0,9}", path):
        raise UsageError("invalid field; write the keys that lead to the price with dots, like data.amount")
    if url in KNOWN_URLS:
        url = KNOWN_URLS[url].format(upper=currency.upper(), lower=currency.lower())
    _checked_url(url)
    return PriceSource(url, currency.upper(), path)


def _checked_url(text: str) -> Url:
    if (url := parse_url(text)) is None:
        raise UsageError(_BAD_URL)
    if not (url.is_tls or is_loopback(url.host) or is_onion(url.host)):
        raise UsageError(f"anybody on the network could change a price from http://{url.host}; use https://")
    return url


def source_file(client: DataDir) -> Path:
    """Return the path of price.yaml. The file need not exist."""
    return client.config_file.with_name("price.yaml")


def read_source(client: DataDir) -> PriceSource | None:
    """Return the price source, or None if none is set. Raise ConfigError or StateError if its file is unusable."""
    file = source_file(client)
    if not exists(file):
        return None
    check_private_file(file)
    try:
        fields = Fields(parse_settings(read_settings_text(file), str(file)), _KEYS)
        return source_of(*(text_at(fields, key, "write text in quotes") for key in _KEYS))
    except (ProfileError, SettingsError) as wrong:
        problem = f"line {wrong.line} is invalid"
    except UsageError as wrong:
        problem = str(wrong)
    raise ConfigError(f"{file}: {problem}; `assent price use` writes this file again")


def store_source(client: DataDir, source: PriceSource) -> None:
    """Write price.yaml."""
    values = zip(_KEYS, (source.url, source.currency, source.path), strict=True)
    lines = ["# Where this device gets the price that phones and the dashboard show (`assent price`)."]
    lines += [f"{key}: {json.dumps(value)}" for key, value in values if value]
    write_private(source_file(client), "\n".join([*lines, ""]).encode())
