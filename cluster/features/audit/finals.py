"""The part of audit rule N6 that verifies the stored transactions."""

from __future__ import annotations

from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Signed


def check_finals(run: Run, result: Result) -> None:
    """Check that each stored transaction is validly signed."""
    for chain in run.chains:
        for entry, record in chain.of(FinalRecord):
            if run.lacks_wallet(record.request_id):
                continue
            result.checked += 1
            if fault := final_fault(run, record):
                result.findings.append(
                    Finding(chain.name, chain.file, fault, entry.height, record.request_id)
                )


def final_fault(run: Run, record: FinalRecord) -> str:
    """Return what is wrong with a stored transaction, or "". Each is verified once, however many logs have it."""
    key = (record.request_id, record.signatures, record.signers, record.transaction)
    if key not in run.final_faults:
        run.final_faults[key] = _fault(run, record)
    return run.final_faults[key]


def _fault(run: Run, record: FinalRecord) -> str:
    subject = run.subject(record.request_id)
    if isinstance(subject, str):
        return f"stored a transaction whose request is missing or invalid: {subject}"
    try:
        transaction = subject.finalise(Signed(record.signatures, record.signers))
    except BadRequest as bad:
        return f"stored a transaction that does not verify: {bad}"
    if transaction != record.transaction:
        return "stored a transaction that does not match the signatures stored with it"
    return ""
