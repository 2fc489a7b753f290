"""The JSON file format for evidence: the accusation, the wallet's public data and the signed messages."""

from __future__ import annotations

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from cluster.protocol.evidence.dealing import KINDS, DealingEvidence
from cluster.protocol.evidence.oracles import OracleEvidence
from cluster.protocol.evidence.proof import Evidence
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.members.statements import NodeProposal, read_statement
from cluster.protocol.messages.changes.members import Link, Statement
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.kinds import SignedMessage
from cluster.protocol.messages.oracles import Attested
from cluster.protocol.records.signer.oracles import ORACLE_CONFLICT
from cluster.protocol.wallets.backup import Backup

__all__ = [
    "FORMAT",
    "MAX_FILE_BYTES",
    "VERSION",
    "AnyEvidence",
    "EvidenceError",
    "read_evidence",
    "write_evidence",
]

FORMAT = "assent-evidence"
"""The value of the file's `format` field."""

VERSION = 1
"""The format version of a file whose messages all come from members of the first epoch."""

LINKED_VERSION = 2
"""The format version of a file with roster links."""

RESHARED_VERSION = 3
"""The format version of a file about resharing, or whose links include a change of nodes."""

ORACLE_VERSION = 4
"""The format version of a file about an oracle."""

MAX_FILE_BYTES = 8 * 1024 * 1024
"""Size limit of a file: more than the largest request and order and the roster links, in hex."""

AnyEvidence = Evidence | DealingEvidence | OracleEvidence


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


class _DealingFile(Struct, frozen=True, forbid_unknown_fields=True):
    """The JSON form of evidence about resharing. Each statement has its author, body and signature."""

    format: str
    version: int
    kind: str
    about: str
    accused: str
    roster: str
    links: tuple[str, ...]
    parent: str
    target: str
    statements: tuple[tuple[str, str, str], ...]


class _OracleFile(Struct, frozen=True, forbid_unknown_fields=True):
    """The JSON form of evidence about an oracle. Each attestation has its filter's hash and the previous header."""

    format: str
    version: int
    kind: str
    key: str
    attestations: tuple[tuple[str, str, str], tuple[str, str, str]]


class _Head(Struct, frozen=True):
    format: str
    version: int
    kind: str = ""


def write_evidence(evidence: AnyEvidence, about: str) -> bytes:
    """Serialise evidence as JSON. `about` is the name of the accused."""
    match evidence:
        case Evidence():
            file: Struct = _file_of(evidence, about)
        case DealingEvidence():
            file = _dealing_file_of(evidence, about)
        case OracleEvidence(key, first, second):
            attestations = (_attested_hex(first), _attested_hex(second))
            file = _OracleFile(FORMAT, ORACLE_VERSION, ORACLE_CONFLICT, key.hex(), attestations)
    return msgspec.json.format(msgspec.json.encode(file), indent=2) + b"\n"


def _file_of(evidence: Evidence, about: str) -> _File:
    return _File(
        FORMAT,
        _version_with(evidence.wallet.links),
        evidence.kind,
        about,
        encode(evidence.wallet.with_links(())).hex(),
        evidence.next_receive,
        evidence.next_change,
        tuple((signed.letter.hex(), signed.signature.hex()) for signed in evidence.letters),
        evidence.wallet.epoch,
        tuple(encode(link).hex() for link in evidence.wallet.links),
    )


def _dealing_file_of(evidence: DealingEvidence, about: str) -> _DealingFile:
    return _DealingFile(
        FORMAT,
        RESHARED_VERSION,
        evidence.kind,
        about,
        evidence.accused.hex(),
        evidence.roster.hex(),
        tuple(encode(link).hex() for link in evidence.links),
        evidence.parent.hex(),
        evidence.target.hex(),
        tuple((one.author.hex(), one.body.hex(), one.signature.hex()) for one in evidence.statements),
    )


def _attested_hex(attested: Attested) -> tuple[str, str, str]:
    return attested.attestation.hex(), attested.filter_hash.hex(), attested.previous_header.hex()


def _version_with(links: tuple[Link, ...]) -> int:
    if any(map(_concerns_nodes, links)):
        return RESHARED_VERSION
    return LINKED_VERSION if links else VERSION


def _concerns_nodes(link: Link) -> bool:
    try:
        return is_share_link(link) or isinstance(read_statement(link.proposal), NodeProposal)
    except ValueError:
        return False


def read_evidence(data: bytes) -> AnyEvidence:
    """Parse an evidence file without verifying its claim. Raise EvidenceError if it is malformed."""
    if len(data) > MAX_FILE_BYTES:
        raise EvidenceError(f"the file is over {MAX_FILE_BYTES} bytes")
    head = _parsed(data, _Head)
    if head == _Head(FORMAT, ORACLE_VERSION, ORACLE_CONFLICT):
        return _oracle_evidence_in(_parsed(data, _OracleFile))
    if head.format != FORMAT or not VERSION <= head.version <= RESHARED_VERSION:
        raise _unsupported(head)
    is_dealing = head.version == RESHARED_VERSION and head.kind in KINDS
    file = _dealing_file_in(data) if is_dealing else _parsed(data, _File)
    if isinstance(file, _File) and bool(file.links) == (head.version == VERSION):
        raise _unsupported(head)
    try:
        return _evidence_in(file) if isinstance(file, _File) else _dealing_evidence_in(file)
    except (ValueError, OverflowError) as error:
        raise EvidenceError(f"the evidence file is damaged ({error})") from None


def _parsed[S: Struct](data: bytes, form: type[S]) -> S:
    try:
        return msgspec.json.decode(data, type=form)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise EvidenceError(f"this is not an evidence file ({error})") from None


def _dealing_file_in(data: bytes) -> _DealingFile:
    try:
        return _parsed(data, _DealingFile)
    except EvidenceError:
        from assent_migrations.json_files import upgraded_json

        return _parsed(upgraded_json(data), _DealingFile)


def _unsupported(head: _Head) -> EvidenceError:
    return EvidenceError(
        f"unsupported evidence format {head.format} {head.version}; this program reads {FORMAT} {VERSION}, "
        f"and {LINKED_VERSION} or {RESHARED_VERSION} with links, and {ORACLE_VERSION} about an oracle"
    )


def _links_in(links: tuple[str, ...]) -> tuple[Link, ...]:
    return tuple(decode(bytes.fromhex(link), Link) for link in links)


def _evidence_in(file: _File) -> Evidence:
    messages = tuple(SignedMessage(*map(bytes.fromhex, signed)) for signed in file.letters)
    wallet = decode(bytes.fromhex(file.wallet), Backup)
    evidence = Evidence(file.kind, wallet, file.next_receive, file.next_change, messages)
    linked = wallet.with_links(_links_in(file.links), file.epoch)
    return replace(decode(encode(evidence), Evidence), wallet=linked)


def _dealing_evidence_in(file: _DealingFile) -> DealingEvidence:
    accused, roster, parent, target = map(
        bytes.fromhex, (file.accused, file.roster, file.parent, file.target)
    )
    statements = tuple(Statement(*map(bytes.fromhex, statement)) for statement in file.statements)
    evidence = DealingEvidence(file.kind, accused, roster, _links_in(file.links), parent, target, statements)
    return decode(encode(evidence), DealingEvidence)


def _oracle_evidence_in(file: _OracleFile) -> OracleEvidence:
    try:
        first, second = (Attested(*map(bytes.fromhex, parts)) for parts in file.attestations)
        return decode(encode(OracleEvidence(bytes.fromhex(file.key), first, second)), OracleEvidence)
    except ValueError as error:
        raise EvidenceError(f"the evidence file is damaged ({error})") from None
