"""Audit rule N2: every partial signature that a node sent is also stored, unchanged, in its record log."""

from __future__ import annotations

from cluster.features.audit import drills
from cluster.features.audit.losses import missing_records
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.features.audit.signers import check_signers, lost_signatures
from cluster.protocol.messages.kinds import Kind, PartialSignatures, PartlySigned, SignerPart
from cluster.protocol.records.journal import CosigningRecord, SignedRecord


def every_record(run: Run) -> Result:
    """Check rule N2: every partial signature that a node sent is in its record log."""
    result = Result("N2", "partial signatures sent")
    signed_records: dict[bytes, list[SignedRecord]] = {}
    for chain in run.of_role("node"):
        signed_records.setdefault(chain.identity, []).extend(body for _, body in chain.of(SignedRecord))
    _messages(run, signed_records, result)
    _parts(run, signed_records, result)
    check_signers(run, result)
    drills.check_records(run, result)
    result.gaps += missing_records(run, "node")
    if not run.transcripts:
        result.need_transcripts.append(
            "no transcript was given, so it is unknown which partial signatures were sent"
        )
    return result


def _messages(run: Run, signed_records: dict[bytes, list[SignedRecord]], result: Result) -> None:
    by_session: dict[tuple[bytes, bytes], list[SignedRecord]] = {}
    for identity, records in signed_records.items():
        for record in records:
            by_session.setdefault((identity, record.session_id), []).append(record)
    lineages = {
        (it.sender, it.letter.header.boot_id, it.letter.header.request_id): it.lineage
        for it in run.letters.heads
    }
    for spoken in run.letters.of(Kind.PARTIAL_SIGNATURES):
        header, body = spoken.letter.header, spoken.letter.body
        assert isinstance(body, PartialSignatures)
        if run.roster.node(header.sender) is None or header.sender not in signed_records:
            continue
        result.checked += 1
        mine = by_session.get((header.sender, header.session_id), [])
        text = ""
        lineage = lineages.get((header.sender, header.boot_id, header.request_id), 0)
        if not mine and run.recoveries(header.sender).may_have_lost(header.request_id, lineage):
            result.gaps.append(lost_signatures(run.roster.name_of(header.sender)))
        elif not mine:
            text = "sent partial signatures that are not in its record log"
        elif not any(
            (candidate.request_id, candidate.psigs, candidate.policy_digest)
            == (header.request_id, body.psigs, body.policy_digest)
            for candidate in mine
        ):
            text = "sent partial signatures that differ from those in its record log"
        if text:
            name = run.roster.name_of(header.sender)
            result.findings.append(Finding(name, spoken.where, text, request_id=header.request_id))


def _parts(run: Run, signed_records: dict[bytes, list[SignedRecord]], result: Result) -> None:
    """Check that each node logged the partial signatures that were passed on in its name to an external cosigner."""
    seen: set[tuple[bytes, tuple[SignerPart, ...]]] = set()
    recorded = {
        (identity, record.request_id, record.pubnonces, record.psigs)
        for identity, records in signed_records.items()
        for record in records
    }
    issued = [
        (entry.wallet_id, body.request_id, body.parts, f"{chain.file} record {entry.height}")
        for chain in run.of_role("coordinator")
        for entry, body in chain.of(CosigningRecord)
    ]
    for spoken in run.letters.of(Kind.PARTLY_SIGNED):
        header, partly_signed = spoken.letter.header, spoken.letter.body
        assert isinstance(partly_signed, PartlySigned)
        issued.append((header.wallet_id, header.request_id, partly_signed.parts, spoken.where))
    for wallet_id, request_id, parts, where in issued:
        wallet = run.wallets.get(wallet_id)
        if wallet is None or (request_id, parts) in seen:
            continue
        seen.add((request_id, parts))
        for part in parts:
            if part.participant >= wallet.charter.n or not part.psigs:
                continue
            identity = wallet.charter.members[part.participant].identity
            result.checked += identity in signed_records
            if (
                identity not in signed_records
                or (identity, request_id, part.pubnonces, part.psigs) in recorded
            ):
                continue
            name = run.roster.name_of(identity)
            if run.recoveries(identity).may_have_lost(request_id, 0):
                result.gaps.append(lost_signatures(name))
            else:
                text = "its partial signatures for an external cosigner are not in its record log"
                result.findings.append(Finding(name, where, text, request_id=request_id))
