"""Parses Lightning addresses (LUD-16) and LNURLs (LUD-01, LUD-17)."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, field

from cluster.errors import UsageError
from taproot.lightning import bolt11

__all__ = ["Lnurl", "check_kind", "is_lnurl", "read_lnurl"]

_PREFIX = r"(?i)\s*(?:lightning:(?://)?)?"
_FALLBACK = r"(?i:https?://\S*[?&]lightning=(?:lightning(?::|%3a))?(lnurl1\w*))"
_NAME, _DOMAIN = r"(?!\.+(?:@|$))[a-z0-9._+-]{1,64}", r"[a-z0-9.-]{1,253}(?::[0-9]{1,5})?"
_URL = r"(?ai)(https?)://((?:[\w-]{1,63}\.)*[\w-]{1,63}|\[[0-9a-f:.]+\])\.?(:\d{1,5})?([/?][!$-~]*)?"
_WELL_KNOWN = "/.well-known/lnurlp/"
_SCHEMES = {"lnurlw": "withdrawRequest", "lnurlc": "channelRequest", "keyauth": "login"}
_PURPOSES = {"withdrawRequest": "withdrawing", "channelRequest": "opening a channel", "login": "logging in"}


@dataclass(frozen=True, slots=True)
class Lnurl:
    """Where a payee hands out invoices. All spellings have one `text`: the address if there is one, else `lnurl1…`."""

    text: str = field(repr=False)
    url: str = field(repr=False)
    host: str

    @property
    def shown(self) -> str:
        """The name to show. It leaves out an LNURL's path, which may hold a secret."""
        return self.text if "@" in self.text else f"an LNURL of {self.host}"


def is_lnurl(typed: str) -> bool:
    """Return True if the text looks like a Lightning address or any kind of LNURL, even an invalid one."""
    forms = rf"lnurl1\w{{20}}|(lnurl[pwc]|keyauth):|{_FALLBACK}|[^\s:@]+[@\uff20\ufe6b]\S"
    return re.match(f"{_PREFIX}(?:{forms})", typed) is not None


def read_lnurl(typed: str) -> Lnurl:
    """Parse an address or an LNURL for paying. Raise UsageError if it is invalid or of another kind."""
    text = re.sub(_PREFIX, "", typed, count=1).strip()
    if text.startswith("₿"):
        raise _invalid(
            "this is a BIP 353 name, which this wallet cannot pay; ask the payee for an address or invoice"
        )
    if foreign := re.search(r"[^\0-~]", text):  # before `lower`, which turns some into ASCII
        raise _invalid(
            f"the address has the character U+{ord(foreign[0]):04X}, which is not ASCII and may imitate "
            "another; ask the payee for an ASCII address"
        )
    url = re.fullmatch(_URL, _url_in(text).partition("#")[0])
    if url is None or len(url[0]) >= 2_000 or len(url[2]) > 253:
        raise _invalid("this is not a valid Lightning address (name@example.com) or LNURL; copy it again")
    scheme, host, port, target = url[1].lower(), url[2].lower(), url[3] or "", url[4] or "/"
    for kind in re.findall(r"[?&]tag=(\w+)", target):
        check_kind(kind)
    domain = host if port == (":443" if scheme == "https" else ":80") else host + port
    link, address = f"{scheme}://{domain}{target}", f"{target.removeprefix(_WELL_KNOWN)}@{domain}"
    return Lnurl(address if _address_url(address) == link else _encoded(link.encode()), link, host)


def check_kind(kind: str) -> None:
    """Raise UsageError if this `tag` is that of an LNURL with another purpose than paying."""
    if kind in _PURPOSES:
        raise _invalid(f"this LNURL is for {_PURPOSES[kind]}, not for paying; ask the payee for an invoice")


def _url_in(text: str) -> str:
    """Return the unchecked URL that the text stands for, or ""."""
    if link := re.match(_FALLBACK, text):
        text = link[1]
    scheme, _, rest = text.partition("://")
    check_kind(_SCHEMES.get(scheme.lower(), ""))
    if scheme.lower() == "lnurlp":
        return _address_url(rest.lower()) or _with_scheme(rest)
    joined = "".join(text.split())
    if re.fullmatch(r"lnurl1[a-z0-9]{1,3300}|LNURL1[A-Z0-9]{1,3300}", joined):
        with suppress(ValueError):
            if _encoded(url := bolt11.bytes_of(joined.lower()[6:-6])) == joined.lower():
                return url.decode()
    return _address_url(text.lower())


def _address_url(text: str) -> str:
    address = re.fullmatch(f"({_NAME})@({_DOMAIN})", text)
    return _with_scheme(address[2] + _WELL_KNOWN + address[1]) if address else ""


def _with_scheme(rest: str) -> str:
    is_plain = re.match(r"(?i)([\w.-]+\.onion|localhost|127\.0\.0\.1)\.?($|[:/?])", rest)
    return f"{'http' if is_plain else 'https'}://{rest}"


def _encoded(url: bytes) -> str:
    return bolt11.encode("lnurl", "", url)


def _invalid(text: str) -> UsageError:
    return UsageError(text, code="invalid-lnurl")
