"""Lists of payees in files of their own, which a profile names: `file:employees.csv`.

One address a line, or a CSV file with a header that has `address`. What a command sends on is the text with the digest
of each list, `file:employees.csv#DIGEST`, and the lists beside it: so the profile says exactly whom it means.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Iterator
from pathlib import Path

from cluster.errors import ConfigError, one_line
from cluster.settings.brought import read_brought
from cluster.settings.strict_yaml import parse_settings
from policy.profile.payee_lists import MOST_PAYEES, PayeeLists, packed, payees_digest
from policy.profile.read_values import PAYEE_FILE
from policy.profile.tree import Mapping, Node, Scalar, Sequence
from policy.profile.wording import shown
from taproot import Network, read_payee

__all__ = ["read_payees", "with_payee_lists"]

_MAX_BYTES = 64 * 1024 * 1024
_SHOWN = 5
"""So many broken lines are named at once."""


def with_payee_lists(text: str, folder: Path, network: Network) -> tuple[str, PayeeLists]:
    """A profile's text with the digest of each list that it names, and the lists, read from this folder.

    A list whose digest is written already may be missing: a node that has the profile in force has it.

    Raises:
        ConfigError: a list cannot be read, or is not the one of its digest.
    """
    if "file:" not in text:
        return text, ()
    lines, found = text.splitlines(keepends=True), dict[str, bytes]()
    for node in _named(parse_settings(text, "profile")):
        named = PAYEE_FILE.fullmatch(str(node.value))
        assert named is not None
        name, digest = named[1], named[2]
        if digest is not None and not (folder / name).exists():
            continue
        if name not in found:
            found[name] = packed(read_payees(folder / name, network))
        exact = payees_digest(found[name]).hex()
        if digest is not None and digest != exact:
            raise ConfigError(
                f"{folder / name}: is not the list that the profile means (line {node.line}); remove the # and what "
                "follows it there to take the file as it is now"
            )
        if digest is None:
            at = node.line - 1
            lines[at] = re.sub(rf"file:{re.escape(name)}(?![\w.#-])", f"file:{name}#{exact}", lines[at])
    if sum(map(_count, found.values())) > MOST_PAYEES:
        raise ConfigError(
            f"the files of one profile may name {MOST_PAYEES:_} payees together, and these are more"
        )
    return "".join(lines), tuple(sorted((payees_digest(one), one) for one in set(found.values())))


def _named(node: Node) -> Iterator[Scalar]:
    """Every value of a profile that names a file of payees."""
    match node:
        case Mapping(entries=entries):
            for entry in entries:
                yield from _named(entry.node)
        case Sequence(items=items):
            for item in items:
                yield from _named(item)
        case Scalar(value=str() as text) if PAYEE_FILE.fullmatch(text):
            yield node
        case _:
            pass


def _count(data: bytes) -> int:
    count = at = 0
    while at < len(data):
        count, at = count + 1, at + 1 + data[at]
    return count


def read_payees(path: Path, network: Network) -> set[bytes]:
    """The scripts of a list of payees; ConfigError names the lines that are wrong."""
    text = read_brought(path, max_bytes=_MAX_BYTES).decode("utf-8", errors="replace")
    seen, wrong = dict[bytes, int](), list[str]()
    for number, address in _addresses(path, text):
        try:
            script = read_payee(address, network)
        except ValueError as fault:
            wrong.append(f"line {number}: {shown(address, 100)}: {fault}")
            continue
        if script in seen:
            wrong.append(f"line {number}: {shown(address, 100)} stands in line {seen[script]} already")
        seen.setdefault(script, number)
    if wrong:
        more = f"; and {len(wrong) - _SHOWN} more" if len(wrong) > _SHOWN else ""
        raise ConfigError(f"{one_line(str(path))}: {'; '.join(wrong[:_SHOWN])}{more}")
    if not seen:
        raise ConfigError(f"{one_line(str(path))}: names nobody; write one address a line")
    if len(seen) > MOST_PAYEES:
        raise ConfigError(f"{one_line(str(path))}: {len(seen):_} payees; the most is {MOST_PAYEES:_}")
    return set(seen)


def _addresses(path: Path, text: str) -> Iterator[tuple[int, str]]:
    """Each line's number and address; comments and blank lines are passed over."""
    lines = [line.partition("#")[0].strip() for line in text.splitlines()]
    first = next((at for at, line in enumerate(lines) if line), 0)
    heads = re.split(r"[,;\t]", lines[first].lower()) if lines else []
    names = [name.strip().strip('"') for name in heads]
    if "address" not in names:
        yield from ((number, line) for number, line in enumerate(lines, 1) if line)
        return
    column, mark = names.index("address"), next((one for one in ",;\t" if one in lines[first]), ",")
    for number, line in enumerate(text.splitlines()[first + 1 :], first + 2):
        if not lines[number - 1]:
            continue
        try:
            [row] = csv.reader([line], delimiter=mark, strict=True)
        except (csv.Error, ValueError):
            raise ConfigError(f"{one_line(str(path))}: line {number}: a quote is not closed") from None
        yield number, row[column].strip() if column < len(row) else ""
