"""Fetches an invoice from the untrusted server behind a Lightning address or an LNURL (LUD-06)."""

from __future__ import annotations

import json
import re
import time
from contextlib import suppress
from functools import partial
from typing import NamedTuple
from urllib.parse import quote, urljoin

from assent._client.lightning.public_hosts import connect_public
from assent._client.payments.wording import msats
from assent._client.web import get, parse_url
from chain.connector import LOCAL_HINT, Connector, is_onion
from cluster.errors import PeerError, UsageError, one_line
from cluster.io.state_store.config import is_loopback
from cluster.protocol.inputs.lnurl import Lnurl, check_kind
from cluster.protocol.messages.types import MAX_PAYEE_CHARS
from cluster.protocol.requests.service.payment_results import PayeeTexts
from policy.profile.wording import shown_in_ascii
from taproot import Invoice, Network
from taproot.lightning.invoices import read_invoice

__all__ = ["fetch_invoice"]

TIMEOUT_S = 20.0
"""The time for both requests together, with their redirects."""

_PROXY_TIMEOUT_S = 40.0
"""The same through a proxy. It must end before the coordinator gives up on a relayed request."""

_MAX_REDIRECTS = 3

_MAX_DESCRIPTION_CHARS = 639
"""As many as an invoice's own description can have."""

_ADVICE = "nothing was paid, so ask the payee for another way to pay"


class _Reply(NamedTuple):
    """A server's JSON object. `fields` has only its texts and numbers, as text."""

    fields: dict[str, str]
    whole: dict[str, object]


def fetch_invoice(
    lnurl: Lnurl, msat: int | None, network: Network, socks: str
) -> tuple[Invoice, PayeeTexts | None]:
    """Return a new invoice for exactly `msat`, and its texts. None means the payee's price, which a person confirms.

    Raises:
        UsageError: the payee does not take this amount, or the LNURL is not for paying.
        PeerError: the payee gave no such invoice, or delivers in a form that cannot be shown.
    """
    # An onion service must not learn our IP address by naming a callback outside Tor.
    connector = Connector(socks or Connector().proxy_for(lnurl.host))
    timeout_s = _PROXY_TIMEOUT_S if connector.proxy_for(lnurl.host) else TIMEOUT_S
    ask = partial(_ask, connector, network, time.monotonic() + timeout_s)
    try:
        terms, first = ask(lnurl.url)
        check_kind(terms.get("tag", ""))
        if terms.get("tag") != "payRequest" or not terms.get("callback"):
            raise ValueError("the reply is not a request for payment; check the address")
        msat, callback = _amount(lnurl, terms, msat), _linked(lnurl.url, terms["callback"]).rstrip("?&")
        reply = ask(f"{callback}{'&' if '?' in callback else '?'}amount={msat}")
        text = reply.fields.get("pr", "")
        if not re.match(r"(?i)\s*(lightning:)?ln(bc|tb)", text):
            raise ValueError("the reply has no BOLT 11 invoice")
        invoice = read_invoice(text, network)
        _check_amount(invoice, msat)
        texts = read_texts(first.get("metadata"), reply.whole.get("successAction"))
    except ValueError as problem:
        reason = str(problem).removesuffix(LOCAL_HINT.lower())
        advice = "" if ";" in reason else "; try later, or ask the payee for an invoice"
        raise PeerError(f"no invoice from {lnurl.shown}: {reason}{advice}", code="no-invoice") from None
    return invoice, texts


def _check_amount(invoice: Invoice, msat: int) -> None:
    if invoice.amount_msat != msat:
        raise ValueError(f"its invoice is for {msats(invoice.amount_msat)}, not {msats(msat)}")


def _amount(lnurl: Lnurl, terms: dict[str, str], msat: int | None) -> int:
    try:
        least, most = (int(float(terms.get(name, ""))) for name in ("minSendable", "maxSendable"))
    except (ValueError, OverflowError):
        least = most = 0
    if (least := max(least, 1)) > (most := min(most, 2**63)):
        raise ValueError("the reply has no valid range of amounts")
    if msat is None and least == most:
        return least
    if msat is None or not least <= msat <= most:
        taken = f"exactly {msats(least)}" if least == most else f"from {msats(least)} to {msats(most)}"
        raise UsageError(f"{lnurl.shown} takes {taken}; give such an amount", code="invalid-amount")
    return msat


def _ask(connector: Connector, network: Network, end_s: float, link: str) -> _Reply:
    connect = partial(connect_public, connector, allows_loopback=network is Network.REGTEST)
    for _ in range(1 + _MAX_REDIRECTS):
        if (url := parse_url(link)) is None:
            raise ValueError("it leads to an invalid URL")
        if not (url.is_tls or is_onion(url.host) or is_loopback(url.host)):
            raise ValueError(f"anybody on the network could change a reply from http://{url.host}")
        status, location, body = get(url, connect, end_s - time.monotonic())
        if not (300 <= status < 400 and location):
            return _reply(status, body)
        link = _linked(link, location)
    raise ValueError(f"the server redirects more than {_MAX_REDIRECTS} times")


def _linked(base: str, link: str) -> str:
    with suppress(ValueError):  # its text would quote the server
        return urljoin(base, quote(link.strip().partition("#")[0], safe="%/:?=&[]@!$'()*+,;"))
    return ""


def _reply(status: int, body: bytes) -> _Reply:
    """Parse a reply that reports no error. LUD-01 gives the status no meaning."""
    reply = None
    with suppress(ValueError, RecursionError):
        reply = json.loads(body, parse_int=str, parse_float=str, strict=False)
    if not isinstance(reply, dict):
        raise ValueError(f"the reply (status {status}) is not LNURL's JSON; check the address, or try later")
    fields = {name: value for name, value in reply.items() if isinstance(value, str)}
    if fields.get("status", "").upper() == "ERROR":
        reason = shown_in_ascii(fields.get("reason", ""), 200)[:201].replace('"', "'")
        raise ValueError(f'its server says "{reason}"')
    return _Reply(fields, reply)


# Reads an LNURL server's description (LUD-06) and its action on success (LUD-09) as plain, bounded text.


def read_texts(metadata: object, action: object) -> PayeeTexts | None:
    """Return the texts, or None without any. Raise ValueError if the action could not be shown whole once paid."""
    texts = PayeeTexts(_description(metadata), *_success(action))
    return None if texts == PayeeTexts() else texts


def _description(metadata: object) -> str:
    """Return the first plain text. Malformed metadata loses the payer nothing, so it is no reason to refuse."""
    entries = metadata  # some servers leave out the second encoding
    with suppress(ValueError, RecursionError):
        entries = json.loads(metadata, strict=False) if isinstance(metadata, str) else metadata
    for entry in entries if isinstance(entries, list) else ():
        match entry:
            case ["text/plain", str(text), *_]:
                line = _plain(text)
                return (
                    line if len(line) <= _MAX_DESCRIPTION_CHARS else line[: _MAX_DESCRIPTION_CHARS - 1] + "…"
                )
    return ""


def _success(action: object) -> tuple[str, str]:
    """Return an action's message and link. Servers write "no action" as null, or as an object with empty fields."""
    if not action:
        return "", ""
    if not isinstance(action, dict):
        raise _cannot_show()
    given = {name: value for name, value in action.items() if value}
    kind = given.pop("tag", None)
    if not given and kind != "aes":
        return "", ""
    message, caption, url = parts = [given.get(name, "") for name in ("message", "description", "url")]
    if kind not in ("message", "url") or not any(parts) or not all(isinstance(part, str) for part in parts):
        raise _cannot_show()
    message = _plain(message if caption == message else f"{message} {caption}")
    url = _plain(url)
    if (length := max(len(message), len(url))) > MAX_PAYEE_CHARS:  # a cut could lose what was bought
        raise ValueError(
            f"its message or link for the buyer has {length:,} characters, and {MAX_PAYEE_CHARS:,} fit; {_ADVICE}"
        )
    return message, url


def _cannot_show() -> ValueError:
    return ValueError(f"it delivers in a form (successAction) other than a plain message or link; {_ADVICE}")


def _plain(text: str) -> str:
    return one_line(" ".join(text.split()))
