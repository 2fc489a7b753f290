"""Reads payee lists that are kept in separate files, which a profile references as `file:employees.csv`.

A file has one address per line, or is a CSV file with an `address` column. CLI commands append the list's
digest to each reference (`file:employees.csv#DIGEST`) and send the lists to the node with the profile, so the
profile's text identifies its payees exactly.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster.errors import ConfigError, UsageError, one_line
from cluster.io.presence import exists
from cluster.io.settings.strict_yaml import parse_settings
from cluster.io.settings.user_files import read_user_file
from cluster.protocol.inputs.destinations import read_policy_payee
from cluster.protocol.inputs.tables import Table, read_table
from cluster.protocol.inputs.text import TextError
from cluster.protocol.inputs.unread_addresses import unread_warnings
from cluster.protocol.inputs.unread_columns import unread_columns
from policy.profile.payee_lists import MOST_PAYEES, PayeeLists, packed, payees_digest
from policy.profile.read_values import PAYEE_FILE
from policy.profile.tree import Mapping, Node, Scalar, Sequence
from policy.profile.wording import shown
from taproot import Network
from taproot.uri import is_link

__all__ = ["parse_payees", "payee_list", "read_payees", "with_payee_lists"]

_MAX_BYTES = 64 * 1024 * 1024
_FEWER = "remove those that you no longer pay, or let a tier with a budget pay anyone"
_MAX_REPORTED = 5
"""The maximum number of invalid lines that one error reports."""

Warn = Callable[[str], None]
"""Receives a warning for each line with an address that is not read as a payee."""


def with_payee_lists(
    text: str, folder: Path, network: Network, warn: Warn | None = None
) -> tuple[str, PayeeLists]:
    """Read the payee files that a profile references, and pin each reference to its file's digest.

    Return the updated profile text and the lists read from `folder`. A reference that is already pinned needs
    no file, because a node that uses the profile has stored that list.

    Raises ConfigError if a list is unreadable or does not match its digest.
    """
    if "file:" not in text:
        return text, ()
    lines, lists = text.splitlines(keepends=True), dict[str, bytes]()
    for node in _file_references(parse_settings(text, "profile")):
        reference = PAYEE_FILE.fullmatch(str(node.value))
        assert reference is not None
        name, digest = reference[1], reference[2]
        if digest is not None and not exists(folder / name):
            continue
        if name not in lists:
            lists[name] = packed(read_payees(folder / name, network, warn))
            if sum(map(_count, lists.values())) > MOST_PAYEES:
                raise ConfigError(
                    f"the files of one profile list more than {MOST_PAYEES:_} payees in total; {_FEWER}",
                    code="too-many-payees",
                )
        actual_digest = payees_digest(lists[name]).hex()
        if digest is not None and digest != actual_digest:
            raise ConfigError(
                f"{folder / name}: does not match the digest on line {node.line} of the profile; remove the # and the "
                "digest there to use the file as it is now",
                code="payee-list-changed",
            )
        if digest is None:
            index = node.line - 1
            lines[index] = re.sub(
                rf"file:{re.escape(name)}(?![\w.#-])", f"file:{name}#{actual_digest}", lines[index]
            )
    return "".join(lines), tuple(sorted((payees_digest(payees), payees) for payees in set(lists.values())))


def _file_references(node: Node) -> Iterator[Scalar]:
    """Yield every value in a profile that references a payee file."""
    match node:
        case Mapping(entries=entries):
            for entry in entries:
                yield from _file_references(entry.node)
        case Sequence(items=items):
            for item in items:
                yield from _file_references(item)
        case Scalar(value=str() as text) if PAYEE_FILE.fullmatch(text):
            yield node
        case _:
            pass


def _count(data: bytes) -> int:
    count = offset = 0
    while offset < len(data):
        count, offset = count + 1, offset + 1 + data[offset]
    return count


def payee_list(scripts: set[bytes], name: str, texts: str | None) -> tuple[bytes, bytes]:
    """Return the digest and the packed list of the file `name`. Raise UsageError if the profiles `texts` lack it."""
    data = packed(scripts)
    digest = payees_digest(data)
    if texts is not None and digest.hex() not in texts:
        raise UsageError(
            f"{one_line(name)}: has the digest {digest.hex()[:16]}, which this change does not name, so "
            "its addresses are not the proposed ones; ask the proposer for the file, or refuse the change",
            code="payee-list-changed",
        )
    return digest, data


def read_payees(path: Path, network: Network, warn: Warn | None = None) -> set[bytes]:
    """Return the output scripts in a payee file. Raise ConfigError listing any invalid lines."""
    return parse_payees(read_user_file(path, max_bytes=_MAX_BYTES), str(path), network, warn)


def parse_payees(data: bytes, name: str, network: Network, warn: Warn | None = None) -> set[bytes]:
    """Act as `read_payees` on the unwrapped content of the file `name`."""
    try:
        table = read_table(data)
        addresses = _addresses(table, name)
    except TextError as error:
        raise ConfigError(f"{one_line(name)}: {error}") from None
    seen, problems = dict[bytes, int](), list[str]()
    for number, address in addresses.items():
        try:
            script = read_policy_payee(address, network, f"line {number}").script
        except UsageError as error:
            problems.append(str(error).partition("; ")[0])
            continue
        if script in seen:
            problems.append(f"line {number}: {shown(address, 100)} is a duplicate of line {seen[script]}")
        seen.setdefault(script, number)
    if problems:
        more = f"; and {len(problems) - _MAX_REPORTED} more" if len(problems) > _MAX_REPORTED else ""
        raise ConfigError(f"{one_line(name)}: {'; '.join(problems[:_MAX_REPORTED])}{more}")
    if not seen:
        raise ConfigError(
            f"{one_line(name)}: has no payees; write one address per line", code="payee-list-empty"
        )
    if warn is not None:
        for warning in unread_warnings(one_line(name), table, addresses, network):
            warn(warning)
        if unread := _unread_texts(table, addresses):
            warn(f"{one_line(name)}: {unread}; a list has only addresses, and sets no names or amounts")
    return set(seen)


def _unread_texts(table: Table, addresses: dict[int, str]) -> str:
    rows = ((row, [table.address_column]) for row in table.rows() if row.line in addresses)
    links = (number for number, address in addresses.items() if is_link(address) and "?" in address)
    first_link = next(links, None)
    parameters = f"the parameters of links are not read, as on line {first_link}" if first_link else ""
    return ", and ".join(filter(None, (unread_columns(table, rows), parameters)))


def _addresses(table: Table, name: str) -> dict[int, str]:
    """Return by line number the address of each row that is not a comment or a total."""
    addresses = dict[int, str]()
    for row in table.rows():
        if not (row.is_comment or row.is_total):
            addresses[row.line] = table.address(row)
        if len(addresses) > MOST_PAYEES:
            raise ConfigError(
                f"{one_line(name)}: has more than {MOST_PAYEES:_} payees; {_FEWER}", code="too-many-payees"
            )
    return addresses
