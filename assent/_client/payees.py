"""Parse payees and amounts, from a list of arguments or from a CSV file."""

from __future__ import annotations

import csv
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from assent._client.fees import check_dust
from assent._client.values import AMOUNT_UNIT, amount_sats, script_of
from cluster.errors import UsageError
from cluster.settings.user_files import read_user_file
from cluster.walletdb.labels import Labels
from policy.profile.units import SATS, NotAQuantity
from policy.profile.wording import shown
from taproot import Network, Payment, address_to_script
from taproot.invoices import is_lightning
from taproot.uri import asked_sats

__all__ = ["Payee", "PayeeList", "read_payees"]

_MAX_BYTES = 16 * 1024 * 1024
_NUMBER = re.compile(r"[0-9][0-9_,.' ]*")
_LIKE_ADDRESS = re.compile(r"(bitcoin:|(bc|tb|bcrt)1).*|[0-9a-z]{26,}", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Payee:
    """One output of a payment. `sats` is 0 if all funds are sent, and `name` is "" if the payee has none."""

    script: bytes
    sats: int
    name: str = ""


@dataclass(frozen=True, slots=True)
class PayeeList:
    """What a user asked to pay: either on-chain payees or a Lightning invoice, with any warnings to show."""

    payees: tuple[Payee, ...] = ()
    invoice: str = ""
    warnings: tuple[str, ...] = ()


def read_payees(
    arguments: Sequence[str],
    network: Network,
    labels: Labels,
    *,
    batch: Path | None = None,
    everything: bool = False,
    prefer_invoice: bool = False,
) -> PayeeList:
    """Parse `PAYEE AMOUNT ...` and the CSV file `batch`. Raise UsageError for invalid or ambiguous input."""
    if prefer_invoice or any(map(is_lightning, arguments)):
        if len(arguments) != 1 or batch or everything:
            raise UsageError(
                "give a Lightning invoice alone, without an amount, --batch or --all",
                code="invoice-not-alone",
            )
        return PayeeList(invoice=arguments[0])
    outputs = parse_payees(arguments, network, labels, amounts=not everything)
    outputs += read_batch(batch, network) if batch else []
    if not outputs:
        raise UsageError("no payee was given", code="no-payee")
    if everything and len(outputs) != 1:
        raise UsageError("sending all funds needs exactly one payee", code="sweep-to-several")
    if not everything:
        check_dust(outputs)
    return PayeeList(tuple(Payee(out.script, 0 if everything else out.amount_sats) for out in outputs))


def parse_payees(
    arguments: Sequence[str], network: Network, labels: Labels, *, amounts: bool = True
) -> list[Payment]:
    """Parse command-line arguments of the form `PAYEE AMOUNT PAYEE AMOUNT ...` into payments.

    A payee is an address, a `bitcoin:` URI, or an address's label. An amount is written as `0.005btc` or `0.005
    BTC`, and is optional after a URI that includes an amount.

    If `amounts` is False, the arguments are payees only, and every payment has the amount 0.
    """
    outputs, rest = [], list(arguments)
    while rest:
        payee = rest.pop(0)
        script, uri_sats = _script(payee, network, labels), asked_sats(payee)
        if not amounts:
            outputs.append(Payment(script, 0))
            continue
        length = _amount_length(rest)
        if not length and uri_sats is not None:
            outputs.append(Payment(script, uri_sats))
            continue
        if not rest:
            raise UsageError(
                f"no amount for {shown(payee, 80)}; add one such as 0.005 BTC or 5,000 sat",
                code="invalid-amount",
            )
        length = length or _invalid_amount_length(rest, labels)  # `amount_sats` then says what is wrong
        outputs.append(
            Payment(script, amount_sats(" ".join(rest[:length]), f"the amount for {shown(payee, 80)}"))
        )
        del rest[:length]
    return outputs


def _amount_length(arguments: Sequence[str]) -> int:
    """Return how many arguments the amount at the start of `arguments` takes up.

    That is 2 for `5 btc`, 1 for `5btc`, and 0 if there is no valid amount. `btc` after a number is always the
    unit, even if a payee has the label `btc`.
    """
    if len(arguments) >= 2 and _NUMBER.fullmatch(arguments[0]) and AMOUNT_UNIT.fullmatch(arguments[1]):
        return 2
    try:
        SATS.parse(arguments[0] if arguments else "")
    except NotAQuantity:
        return 0
    return 1


def _invalid_amount_length(arguments: Sequence[str], labels: Labels) -> int:
    """Guess whether a mistyped amount takes up one argument or two, so that the error can quote all of it.

    `5 stas` counts as two, unless `stas` is the label of the next payee.
    """
    has_word = len(arguments) >= 2 and _NUMBER.fullmatch(arguments[0]) and arguments[1].isalpha()
    return 2 if has_word and not labels.addresses_named(arguments[1]) else 1


def _script(payee: str, network: Network, labels: Labels) -> bytes:
    try:
        return address_to_script(payee, network)
    except ValueError as error:
        # Labels come second, or an imported label that looks like an address could redirect a payment.
        addresses, name = labels.addresses_named(payee), shown(payee, 100)
        if len(addresses) == 1:
            return script_of(addresses[0], network.value, f"the address labelled {name}")
        if addresses:
            raise UsageError(
                f"{len(addresses)} addresses have the label {name}; pay to the address instead",
                code="ambiguous-payee",
            ) from None
        problem = (
            f": {error}" if _LIKE_ADDRESS.fullmatch(payee.strip()) else " is not an address or a known label"
        )
        raise UsageError(
            f"`{name}`{problem}; to pay by name, first run `assent label ADDRESS NAME`", code="unknown-payee"
        ) from None


def read_batch(path: Path, network: Network) -> Iterator[Payment]:
    """Yield the payments of a CSV file whose header has `address` and `amount`. Other columns are ignored."""
    header, *rows = _csv_rows(path) or [(0, [])]
    columns = [name.lower() for name in header[1]]
    if columns.count("address") != 1 or columns.count("amount") != 1:
        raise UsageError(
            f"{path}: the first line must name the columns address and amount, each once",
            code="invalid-batch",
        )
    for number, row in rows:
        cells = dict(zip(columns, row, strict=False))
        address, amount = cells.get("address", ""), cells.get("amount", "")
        if not address and not amount:
            continue
        where = f"{path}, line {number}"
        try:
            script = address_to_script(address, network)
        except ValueError as error:
            raise UsageError(f"{where}: {shown(address, 100)}: {error}", code="invalid-address") from None
        yield Payment(script, amount_sats(amount, where))


def _csv_rows(path: Path) -> list[tuple[int, list[str]]]:
    """Return each row of a CSV file with its line number."""
    text = read_user_file(path, max_bytes=_MAX_BYTES).decode("utf-8", errors="replace")
    try:
        dialect: type[csv.Dialect] = csv.Sniffer().sniff(text[:4096], delimiters=",;\t")
    except csv.Error:
        dialect = csv.excel
    # Without `strict`, an unclosed quote would hide all later lines.
    reader = csv.reader(text.splitlines(), dialect=dialect, strict=True)
    try:
        return [(reader.line_num, [cell.strip() for cell in row]) for row in reader]
    except csv.Error as error:
        raise UsageError(f"{path}, line {reader.line_num}: {error}", code="invalid-batch") from None
