"""`assent evidence`: list, export and verify proofs that a member broke the protocol."""

from __future__ import annotations

from pathlib import Path

import click
from msgspec.structs import asdict

from assent._device.auditing.evidence import assess, verify_evidence_file
from assent.cli.common.call import Call, common
from assent.cli.common.output import words_table
from assent.events import Level
from assent.node import process_of
from cluster.errors import UsageError, one_line
from cluster.io.storage.files import write_public
from cluster.protocol.evidence.oracles import OracleEvidence
from cluster.protocol.members.attempt import LieKind
from cluster.protocol.records.signer.oracles import ORACLE_CONFLICT
from cluster.protocol.roster.roster import match_words

__all__ = ["evidence"]

_WITHOUT_ADDRESSES = {
    ORACLE_CONFLICT,
    *(kind.code for kind in LieKind if kind is not LieKind.WALLET_COPY_FALSE),
}


@click.group()
def evidence() -> None:
    """List, export and verify proofs that a member broke the protocol.

    A proof consists of messages that the member itself signed. An oracle's contradictory attestations are one too.
    """


@evidence.command("list")
@common
def evidence_list(call: Call) -> None:
    """List the proofs of other members' misbehaviour that this running node or coordinator has collected."""
    items = process_of(call.locate()).evidence()
    rows = [f"{item.id}  {item.code}  {item.role} {item.about}" for item in items]
    call.output.give({"evidence": items}, "\n".join(rows) or "nothing is proven of anybody")


@evidence.command("show")
@common
@click.argument("id_", metavar="ID")
def evidence_show(call: Call, *, id_: str) -> None:
    """Verify one proof that a member broke the protocol, and show the result.

    ID comes from `assent evidence list`.
    """
    facts, content = _fetch(call, id_)
    assessment = assess(content)
    outcome, reason = "proven" if assessment.is_proven else "NOT proven", one_line(assessment.reason)
    call.output.give(
        {**facts, "proven": assessment.is_proven, "why": reason},
        f"{facts['role']} {facts['about']}, {facts['code']}, {outcome}: {reason}",
    )


@evidence.command("export")
@common
@click.argument("id_", metavar="ID")
@click.option("--out", type=click.Path(path_type=Path), required=True, help="File to write the evidence to.")
def evidence_export(call: Call, *, id_: str, out: Path) -> None:
    """Export a proof that a member broke the protocol, as a file that anyone can verify.

    ID comes from `assent evidence list`. The file contains the request, the roster and the wallet's public
    data, so it reveals all of the wallet's addresses. Evidence about a change of nodes does not, unless it is a
    false copy of a wallet. Evidence about an oracle reveals nothing of the wallet.
    """
    facts, content = _fetch(call, id_)
    write_public(out, content, replace=False)
    if facts["code"] not in _WITHOUT_ADDRESSES:
        call.output.talk("this file reveals every address of the wallet to its readers", Level.WARNING)
    call.output.give({**facts, "file": str(out)}, str(out))


@evidence.command("verify")
@common
@click.argument("file", type=click.Path(path_type=Path))
@click.option(
    "--roster",
    "roster_file",
    type=click.Path(path_type=Path),
    help="Your own trusted copy of the roster. The roster inside the evidence file must match it.",
)
def evidence_verify(call: Call, *, file: Path, roster_file: Path | None) -> None:
    """Verify a file that claims to prove that a member broke the protocol.

    FILE comes from `assent evidence export`. No network or data directory is needed.

    The file identifies the accused member through its own copy of the roster, which could be forged. So compare
    the roster fingerprint that this command shows with another member, or give a trusted roster with --roster.
    Evidence about an oracle has no roster: compare the key that this command shows with the oracle's.

    The exit code is 0 if the evidence is valid, and 7 if it proves nothing.
    """
    proof, finding = verify_evidence_file(file, roster_file)
    if isinstance(proof, OracleEvidence):
        kind, fingerprint = ORACLE_CONFLICT, []
    else:
        kind, fingerprint = proof.kind, list(match_words("roster", proof.roster))
    reason = one_line(finding.why)
    if not fingerprint:
        call.output.talk("No roster vouches for an oracle. Compare its key with the one in your policy.")
    elif roster_file is None:
        call.output.talk(
            "The evidence is valid for the roster with this fingerprint. Compare it with another member:"
        )
        call.output.talk(words_table(fingerprint))
    call.output.give(
        {
            "holds": True,
            "kind": kind,
            "culprit": finding.name,
            "role": finding.role,
            "identity": finding.culprit.hex(),
            "why": reason,
            "roster_compared": roster_file is not None and bool(fingerprint),
            "roster_words": fingerprint,
        },
        f"proven: {finding.role} {finding.name}, {kind}: {reason}\nits key: {finding.culprit.hex()}",
    )


def _fetch(call: Call, typed_id: str) -> tuple[dict[str, object], bytes]:
    """Fetch a proof of misbehaviour from the running node or coordinator. Return its JSON summary and file content."""
    process, prefix = process_of(call.locate()), typed_id.lower()
    if not prefix or set(prefix) - set("0123456789abcdef"):
        raise UsageError(
            f"{typed_id}: an id must be hex; `assent evidence list` lists the ids", code="invalid-id"
        )
    reply = process.evidence_file(prefix)
    return {key: value for key, value in asdict(reply).items() if key != "file"}, reply.file.encode()
