"""Audit rule N3: no nonce signed two different challenges, which would leak the node's share.

Offering a nonce for several sessions is harmless; only signing in two of them is a violation. Each session is
recomputed from the coordinator's signing order, if a transcript has it. The nonces in a node's record are then
not trusted: its partial signatures must verify under the nonces in the order.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from cluster.features.audit import drills
from cluster.features.audit.losses import missing_records
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import Kind, Nonces, Order, PartialSignatures
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.signer.drills import DrillSigned
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.scheme import Blame, Signer

Challenge = tuple[bytes, int]
"""One use of a nonce: the session id and the index of the signing task."""


@dataclass(slots=True)
class _NonceUses:
    """An index for detecting nonce reuse. For each node and public nonce, it lists the signatures made with it."""

    challenges: dict[tuple[bytes, bytes], dict[Challenge, tuple[str, int | None]]] = field(
        default_factory=dict
    )

    def note(
        self,
        identity: bytes,
        pubnonces: tuple[bytes, ...],
        session_id: bytes,
        file: str,
        height: int | None = None,
    ) -> None:
        for i, pubnonce in enumerate(pubnonces):
            self.challenges.setdefault((identity, pubnonce), {}).setdefault((session_id, i), (file, height))


def every_nonce(run: Run) -> Result:
    """Check rule N3: no nonce signed two challenges."""
    result = Result("N3", "nonces used")
    uses, unseen = _NonceUses(), 0
    for chain in run.of_role("node"):
        for entry, record in run.paced(f"N3, signatures of {chain.name}", list(chain.of(SignedRecord))):
            uses.note(chain.identity, record.pubnonces, record.session_id, chain.file, entry.height)
            if record.order_digest in run.letters.orders:
                _check(run, chain, entry, record, result)
            else:
                unseen += 1
        for entry, drilled in chain.of(DrillSigned):
            uses.note(chain.identity, drilled.pubnonces, drilled.session_id, chain.file, entry.height)
    drills.check_orders(run, result)
    _answered(run, uses)
    result.checked = len(uses.challenges)
    for (identity, _), challenges in uses.challenges.items():
        if len(challenges) > 1:
            file, height = list(challenges.values())[-1]
            text = f"one nonce was used for {len(challenges)} signatures: treat its key share as stolen"
            result.findings.append(Finding(run.roster.name_of(identity), file, text, height))
    if unseen:
        result.need_transcripts.append(
            f"{unseen:_} signing records cite a signing order that is in no transcript"
        )
    result.gaps += missing_records(run, "node")
    return result


def signed_subject(run: Run, chain: RecordLog, entry: Entry, record: SignedRecord) -> Subject | str:
    """Return the request of a signing record in the share epoch that the node was in, or an error text."""
    subject = run.subject(record.request_id)
    if isinstance(subject, str):
        return subject
    subjects = [subject.with_wallet(w) for w in run.sharings.at(chain, entry, subject.wallet.wallet_id)]
    order = run.letters.orders.get(record.order_digest)
    for candidate in subjects[1:]:
        session = "" if order is None else session_of(candidate, order[0])
        if not isinstance(session, str) and session[1] == record.session_id:
            return candidate
    return subjects[0]


def session_of(subject: Subject, order: Order) -> tuple[tuple[Signer, ...], bytes] | str:
    """Recompute a session from the coordinator's instruction to sign. Return (signers, id) or an error text."""
    inside = []
    for entry in order.entries:
        try:
            message = open_inner(entry.nonces, Kind.NONCES)
        except BadMessage as bad:
            return str(bad)
        participant = subject.wallet.charter.participant(message.header.sender)
        assert isinstance(message.body, Nonces)
        if participant is None:
            return "the signing order lists a signer that is not a member of the wallet"
        inside.append(Signer(participant, message.body.pubnonces))
    quorum = frozenset((*(signer.participant for signer in inside), *order.outsiders))
    signers = (*inside, *subject.outside(quorum))
    try:
        return signers, subject.session_id(signers)
    except BadRequest as bad:
        return str(bad)


def _check(run: Run, chain: RecordLog, entry: Entry, record: SignedRecord, result: Result) -> None:
    """Check that a node's logged signature used the session and nonces that the coordinator told it to use."""
    order, _ = run.letters.orders[record.order_digest]
    subject = signed_subject(run, chain, entry, record)
    if isinstance(subject, str) or isinstance(session := session_of(subject, order), str):
        return  # an invalid request or order is reported under N6
    signers, session_id = session
    me = subject.wallet.charter.participant(chain.identity)
    mine = next((signer for signer in signers if signer.participant == me), None)
    text = ""
    if session_id != record.session_id:
        text = "the recorded session id does not match the signing order"
    elif mine is None or mine.pubnonces != record.pubnonces:
        text = "the recorded nonces do not match the signing order"
    elif not _verifies(subject, signers, mine.participant, record.psigs):
        text = "the recorded partial signatures are invalid for the signing order"
    if text:
        result.findings.append(Finding(chain.name, chain.file, text, entry.height, record.request_id))


def _verifies(
    subject: Subject, signers: tuple[Signer, ...], participant: int, psigs: tuple[bytes, ...]
) -> bool:
    tasks = subject.tasks(frozenset(signer.participant for signer in signers))
    try:
        subject.route.group.check(signers, {participant: psigs}, tasks)
    except (Blame, ValueError, IndexError):
        return False
    return True


def _answered(run: Run, uses: _NonceUses) -> None:
    """Add to `uses` the nonce behind each valid partial signature that a node sent, whether or not it was logged."""
    sessions: dict[bytes, tuple[Subject, tuple[Signer, ...]]] = {}
    for order, spoken in run.letters.orders.values():
        asked = run.subject(spoken.letter.header.request_id)
        if isinstance(asked, str):
            continue
        for subject in map(asked.with_wallet, run.sharings.ever(asked.wallet.wallet_id)):
            if not isinstance(session := session_of(subject, order), str):
                sessions[session[1]] = subject, session[0]
    for spoken in run.letters.of(Kind.PARTIAL_SIGNATURES):
        header, body = spoken.letter.header, spoken.letter.body
        assert isinstance(body, PartialSignatures)
        if header.session_id not in sessions or run.roster.node(header.sender) is None:
            continue
        subject, signers = sessions[header.session_id]
        me = subject.wallet.charter.participant(header.sender)
        for signer in signers:
            if signer.participant == me and _verifies(subject, signers, signer.participant, body.psigs):
                uses.note(header.sender, signer.pubnonces, header.session_id, spoken.where)
