"""The part of audit rule N2 that needs no transcript: each signer of a stored transaction has recorded its signature.

No signature covers a transaction's list of signers. So a listed node is blamed only if no other node can have taken its
place, and never the machines that merely stored the list.
"""

from __future__ import annotations

from cluster.features.audit.finals import final_fault
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run, Session
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet

_SAME_STEP = 2
"""A node stores its co-signers' heads at most this many records after its signature."""


def check_signers(run: Run, result: Result) -> None:
    """Check each transaction that any log has, once."""
    seen: set[tuple[bytes, tuple[int, ...], bytes]] = set()
    for log in run.chains:
        for entry, record in run.paced(f"N2, transactions of {log.name}", list(log.of(FinalRecord))):
            key, subject = (
                (record.request_id, record.signers, record.transaction),
                run.subject(record.request_id),
            )
            if key not in seen and not isinstance(subject, str) and not final_fault(run, record):
                seen.add(key)
                _check(run, log, entry, record, subject, result)


def _check(
    run: Run, log: RecordLog, entry: Entry, record: FinalRecord, subject: Subject, result: Result
) -> None:
    here = {chain.identity for chain in run.chains}
    sessions = list(run.sessions.get(subject.spend_id, {}).values()) or [{}]
    # A transaction does not say in which share epoch its signers are numbered.
    wallets = run.sharings.ever(subject.wallet.wallet_id)
    fitting = [
        wallet for wallet in wallets if wallet.routes[subject.route.name].admits(frozenset(record.signers))
    ]
    readings = [(wallet, it) for wallet in fitting for it in sessions if _is_of(run, it, wallet)]
    readings = readings or [(wallet, it) for wallet in fitting or wallets for it in sessions]
    at_storing = run.sharings.at(log, entry, subject.wallet.wallet_id)

    def distance(reading: tuple[Wallet, Session]) -> tuple[int, int, bool]:
        listed = _listed(record, reading[0])
        return (
            len((listed & here) - reading[1].keys()),
            len(reading[1].keys() - listed),
            reading[0] not in at_storing,
        )

    wallet, session = min(readings, key=distance)
    listed = _listed(record, wallet)
    result.checked += len(listed & here)
    absent = sorted((listed & here) - session.keys())
    if not absent:
        return
    where = f"{log.file} record {entry.height}"
    if len(session) >= len(listed):
        text = "a stored transaction lists other signers than those that recorded signing it"
        party = f"wallet {wallet.charter.name}"
        result.findings.append(Finding(party, log.file, text, entry.height, record.request_id))
        return
    unheard = {member.identity for member in wallet.charter.members} - here - listed
    for node in absent:
        name = run.roster.name_of(node)
        seen = (run.sightings.lineage(node, by, at.height + _SAME_STEP) for by, at in session.values())
        if run.recoveries(node).may_have_lost(record.request_id, min(seen, default=0)):
            result.gaps.append(lost_signatures(name))
        elif len(unheard) >= len(absent) and not run.has_approved(node, record.request_id):
            result.gaps.append(
                f"{name}: {where} lists it as a signer, but the signer's database may be missing"
            )
        else:
            text = "is a signer of a stored transaction, but has no record of signing it"
            result.findings.append(Finding(name, log.file, text, entry.height, record.request_id))


def lost_signatures(name: str) -> str:
    """Return the gap for a node whose signatures are known, but whose records of them a recovery can have lost."""
    return f"{name}: some of its signatures are in none of its databases, and a recovery may have lost them"


def _listed(record: FinalRecord, wallet: Wallet) -> set[bytes]:
    members = wallet.charter.members
    return {members[i].identity for i in record.signers if i < len(members)}


def _is_of(run: Run, session: Session, wallet: Wallet) -> bool:
    """Return True if a node that recorded this session was in the wallet's share epoch, or if none recorded it."""
    return not session or any(
        wallet in run.sharings.at(*place, wallet.wallet_id) for place in session.values()
    )
