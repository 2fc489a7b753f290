"""Describes a request to sign a text (BIP 322) for whoever is asked to approve it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, count
from typing import TYPE_CHECKING
from unicodedata import east_asian_width

from cluster.admin.control.pending import ProofShown
from cluster.errors import one_line
from cluster.protocol.requests.precedents import warning_kinds

if TYPE_CHECKING:
    from cluster.protocol.requests.subject import Subject

__all__ = ["CAUTION", "proof_lines", "proof_of", "proof_summary", "proof_warnings", "text_rows"]

CAUTION = "A signed text can be a login or a contract. Approve it only if you know who needs it, and why."

_ROW_CELLS = 64
"""With its margin, a row fits 80 columns, so that the terminal never starts a line with the requester's words."""

_MAX_NUMBERED_ROWS = 18
"""More rows would push the start of the text, or the words around it, off a small terminal."""

_PIECE = re.compile(r"[^ ]{1,12} ?| ")


def proof_of(subject: Subject, waiting: Iterable[Subject] = ()) -> ProofShown | None:
    """Describe a proof, with addresses that this device derives, or return None for a payment.

    `waiting` has the open requests, among which the other parts of a proof of reserves are found.
    """
    if (claim := subject.proof) is None:
        return None
    asker = subject.wallet.wallet_id, subject.client, claim.text
    parts = [
        other.request_id.hex()
        for other in waiting
        if other.proof is not None and other.proof.paths != claim.paths
        if (other.wallet.wallet_id, other.client, other.proof.text) == asker
    ]
    return ProofShown(claim.text, [subject.wallet.public.address(path) for path in claim.paths], parts)


def proof_summary(proof: ProofShown) -> str:
    """Return what a proof asks, without its text, as the end of a sentence about its request."""
    addresses = proof.addresses
    return f"signs a text for {addresses[0] if len(addresses) == 1 else f'{len(addresses)} addresses'}"


def proof_warnings(earlier: Sequence[str]) -> dict[str, list[str]]:
    """Return a proof's `warnings` and `warning_kinds`. It always has one, since programs approve what has none."""
    return {"warnings": [CAUTION, *earlier], "warning_kinds": ["proof", *warning_kinds(earlier)]}


def proof_lines(proof: ProofShown) -> list[str]:
    """Return the lines that show a proof in a terminal. They take the place of those about a transaction."""
    addresses, size, others = proof.addresses, len(proof.text.encode()), len(proof.same_text)
    lines = ["This signs a text, and moves no coins."]
    if len(addresses) == 1:
        lines.append(f"address of this wallet: {addresses[0]}")
    else:
        lines.append(f"{len(addresses)} addresses of this wallet; `assent pending --verbose` lists them")
    if others:
        requests = "1 other request has" if others == 1 else f"{others} other requests have"
        lines.append(f"{requests} the same text for other addresses, as in a proof of reserves")
    lines.append(f"the requester's text ({size:,} byte{'' if size == 1 else 's'}), exactly as in the quotes:")
    return [*lines, *text_rows(proof.text), CAUTION]


def text_rows(text: str) -> list[str]:
    """Return a whole text as numbered and quoted rows. A line that is too long goes on in a row marked `+`.

    A text of very many lines is run together instead, with a sign for each line break that the text does not contain.
    An unprintable character gets such a sign too, since its escape code would make a long text fill several screens.
    """
    legend = []
    if odd := dict.fromkeys(char for char in text if char != "\n" and not char.isprintable()):
        signs = dict(zip(odd, _unused(text, "␣", "①"), strict=False))
        meanings = ", ".join(f"{sign} for {one_line(char)}" for char, sign in signs.items())
        legend.append(f"it has unusual spaces or characters, which are written as {meanings}")
        text = text.translate({ord(char): sign for char, sign in signs.items()})
    lines = text.split("\n")
    rows = [row for number, line in enumerate(lines, 1) for row in _quoted(line, str(number))]
    if len(lines) == 1 or len(rows) <= _MAX_NUMBERED_ROWS:
        return [*legend, *rows]
    sign = next(_unused(text, "¶", "↵"))
    legend.append(f"it has {len(lines):,} lines; each {sign} stands for a line break")
    return [*legend, *_quoted(sign.join(lines), "")]


def _unused(text: str, preferred: str, first_other: str) -> Iterator[str]:
    signs = chain(preferred, map(chr, count(ord(first_other))))
    return (sign for sign in signs if sign not in text)


def _quoted(line: str, label: str) -> Iterator[str]:
    row = ""
    for piece in _PIECE.findall(line):
        if _cells(row + piece) > _ROW_CELLS:
            yield f"{label:>4} | “{row}”"
            row, label = "", "+"
        row += piece
    yield f"{label:>4} | “{row}”"


def _cells(text: str) -> int:
    return sum(2 if east_asian_width(char) in "WF" else 1 for char in text)
