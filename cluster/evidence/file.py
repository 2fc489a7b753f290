"""The JSON file format for evidence: the accusation, the wallet's public data and the signed messages."""

from __future__ import annotations

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.evidence.proof import Evidence
from cluster.messages.codec import decode, encode
from cluster.messages.kinds import SignedMessage
from cluster.messages.members import Link
from cluster.wallets.backup import Backup

__all__ = ["FORMAT", "MAX_FILE_BYTES", "VERSION", "EvidenceError", "read_evidence", "write_evidence"]

FORMAT = "assent-evidence"
"""The value of the file's `format` field."""

VERSION = 1
"""The format version of a file whose messages all come from members of the first epoch."""

LINKED_VERSION = 2
"""The format version of a file with roster links."""

MAX_FILE_BYTES = 8 * 1024 * 1024
"""Size limit of a file: more than the largest request and order and the roster links, in hex."""


class EvidenceError(ValueError):
    """An evidence file is malformed, too large or of an unsupported version."""


class _File(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The JSON form of evidence. `about` names the accused for the reader, and is not verified."""

    format: str
    version: int
    kind: str
    about: str
    wallet: str
    next_receive: int
    next_change: int
    letters: tuple[tuple[str, str], ...]
    epoch: int = 1
    links: tuple[str, ...] = ()


def write_evidence(evidence: Evidence, about: str) -> bytes:
    """Serialise evidence as JSON. `about` is the name of the accused."""
    file = _File(
        FORMAT,
        LINKED_VERSION if evidence.wallet.links else VERSION,
        evidence.kind,
        about,
        encode(evidence.wallet.with_links(())).hex(),
        evidence.next_receive,
        evidence.next_change,
        tuple((signed.letter.hex(), signed.signature.hex()) for signed in evidence.letters),
        evidence.wallet.epoch,
        tuple(encode(link).hex() for link in evidence.wallet.links),
    )
    return msgspec.json.format(msgspec.json.encode(file), indent=2) + b"\n"


def read_evidence(data: bytes) -> Evidence:
    """Parse an evidence file without verifying its claim. Raise EvidenceError if it is malformed."""
    if len(data) > MAX_FILE_BYTES:
        raise EvidenceError(f"the file is over {MAX_FILE_BYTES} bytes")
    try:
        file = msgspec.json.decode(data, type=_File)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise EvidenceError(f"this is not an evidence file ({error})") from None
    if (file.format, file.version) != (FORMAT, LINKED_VERSION if file.links else VERSION):
        raise EvidenceError(
            f"unsupported evidence format {file.format} {file.version}; this program reads {FORMAT} {VERSION}, "
            f"and {LINKED_VERSION} with roster links"
        )
    try:
        messages = tuple(
            SignedMessage(bytes.fromhex(message), bytes.fromhex(signature))
            for message, signature in file.letters
        )
        wallet = decode(bytes.fromhex(file.wallet), Backup)
        evidence = Evidence(file.kind, wallet, file.next_receive, file.next_change, messages)
        linked = wallet.with_links(
            tuple(decode(bytes.fromhex(link), Link) for link in file.links), file.epoch
        )
        return replace(decode(encode(evidence), Evidence), wallet=linked)
    except (ValueError, OverflowError) as error:
        raise EvidenceError(f"the evidence file is damaged ({error})") from None
