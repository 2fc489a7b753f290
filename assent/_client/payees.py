"""Whom a person means: an address, a bitcoin: URI, a name; typed, or in a CSV file."""

from __future__ import annotations

import csv
from collections.abc import Iterator, Sequence
from pathlib import Path

from assent._client.values import amount_sats, script_of
from cluster.errors import UsageError
from cluster.settings.brought import read_brought
from cluster.walletdb.labels import Labels
from policy.profile.units import SATS, NotAQuantity
from policy.profile.wording import shown
from taproot import Network, Payment, address_to_script
from taproot.uri import asked_sats

__all__ = ["payees_in", "payees_of"]

_MAX_BYTES = 16 * 1024 * 1024


def payees_of(words: Sequence[str], network: Network, labels: Labels, *, amounts: bool) -> list[Payment]:
    """WHO AMOUNT, again and again; a URI may say the amount itself. Without `amounts` each word is a payee."""
    found, left = [], list(words)
    while left:
        who = left.pop(0)
        script = _script(who, network, labels)
        asked = asked_sats(who)
        if not amounts:
            found.append(Payment(script, 0))
        elif left and _is_amount(left[0]):
            found.append(Payment(script, amount_sats(left.pop(0), who[:80])))
        elif asked is not None:
            found.append(Payment(script, asked))
        else:
            amount_sats(left[0] if left else "", f"the amount for {shown(who, 80)}")
    return found


def _is_amount(text: str) -> bool:
    try:
        SATS.parse(text)
    except NotAQuantity:
        return False
    return True


def _script(who: str, network: Network, labels: Labels) -> bytes:
    try:
        return address_to_script(who, network)
    except ValueError as wrong:  # only now: a label may be written as somebody's address
        named = labels.addresses_named(who)
        if len(named) == 1:
            return script_of(named[0], network.value, f"the address named {shown(who, 100)}")
        if named:
            raise UsageError(
                f"{shown(who, 100)}: {len(named)} addresses have this name; give the address"
            ) from None
        raise UsageError(
            f"{shown(who, 100)}: {wrong}; a name is known after `assent label ADDRESS NAME`"
        ) from None


def payees_in(path: Path, network: Network) -> Iterator[Payment]:
    """A CSV file with a header that has `address` and `amount`; other columns are for people."""
    text = read_brought(path, max_bytes=_MAX_BYTES).decode("utf-8", errors="replace")
    try:
        dialect: type[csv.Dialect] = csv.Sniffer().sniff(text[:4096], delimiters=",;\t")
    except csv.Error:
        dialect = csv.excel
    # Strict: a quote that is never closed would hide all further lines.
    rows = csv.reader(text.splitlines(), dialect=dialect, strict=True)
    try:
        head, *lines = [(rows.line_num, [cell.strip() for cell in row]) for row in rows] or [(0, [])]
    except csv.Error as wrong:
        raise UsageError(f"{path}, line {rows.line_num}: {wrong}") from None
    names = [name.lower() for name in head[1]]
    if names.count("address") != 1 or names.count("amount") != 1:
        raise UsageError(f"{path}: the first line must name the columns address and amount, each once")
    for number, row in lines:
        cells = dict(zip(names, row, strict=False))
        address, amount = cells.get("address", ""), cells.get("amount", "")
        if not address and not amount:
            continue
        where = f"{path}, line {number}"
        try:
            script = address_to_script(address, network)
        except ValueError as wrong:
            raise UsageError(f"{where}: {shown(address, 100)}: {wrong}") from None
        yield Payment(script, amount_sats(amount, where))
