"""Audit rules N2 and N3 for drills (test signatures): each partial signature is recorded, and no nonce is
reused.

The nonces in a node's record are not trusted. The recorded partial signature must verify under the nonces in
the coordinator's signing order; otherwise a node could hide nonce reuse by recording a different nonce.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.spending.drills import DrillNonces, DrillOrder, DrillPsigs
from cluster.protocol.records.signer.drills import DrillSigned
from cluster.protocol.requests.drills import challenge, round_id
from cluster.protocol.wallets.scheme import Blame, Signer
from cluster.protocol.wallets.wallet import Wallet
from taproot import SigningTask

Session = tuple[bytes, int, bytes]
"""A drill session's key: the drill id, the round number and the session id."""


@dataclass(frozen=True, slots=True)
class _Ordered:
    """A coordinator's order to make a test signature (drill): the wallet, the message and the signers' nonces."""

    wallet: Wallet
    task: SigningTask
    signers: tuple[Signer, ...]

    def answers(self, identity: bytes, kept: DrillSigned) -> bool:
        """Return True if the record `kept` holds a valid partial test signature by node `identity` in this session."""
        me = self.wallet.charter.participant(identity)
        named = [(signer.participant, signer.pubnonces) for signer in self.signers]
        if me is None or (me, kept.pubnonces) not in named:
            return False
        try:
            self.wallet.routes[""].group.check(self.signers, {me: kept.psigs}, (self.task,))
        except (Blame, ValueError, LookupError):
            return False
        return True


def check_records(run: Run, result: Result) -> None:
    """Check that every partial signature that a node sent in a drill (test signature) is in its record log."""
    recorded: dict[bytes, set[tuple[bytes, int, tuple[bytes, ...]]]] = {}
    for chain in run.of_role("node"):
        own = {(body.drill_id, body.round, body.psigs) for _, body in chain.of(DrillSigned)}
        recorded.setdefault(chain.identity, set()).update(own)
    for spoken in run.letters.of(Kind.DRILL_PSIGS):
        header, body = spoken.letter.header, spoken.letter.body
        assert isinstance(body, DrillPsigs)
        if not body.psigs or header.sender not in recorded:
            continue
        result.checked += 1
        is_lost = header.boot_id in run.recoveries(header.sender).lost_boots
        if (header.request_id, body.round, body.psigs) not in recorded[header.sender] and not is_lost:
            text = "sent a partial signature for a drill that is not in its record log"
            name = run.roster.name_of(header.sender)
            result.findings.append(Finding(name, spoken.where, text, request_id=header.request_id))


def check_orders(run: Run, result: Result) -> None:
    """Check that each logged test signature (drill) used the session and nonces that the coordinator specified."""
    orders = _sessions(run)
    rounds = {session[:2] for session in orders}
    for chain in run.of_role("node"):
        for entry, record in chain.of(DrillSigned):
            given = orders.get((record.drill_id, record.round, record.session_id))
            if given is None and (record.drill_id, record.round) not in rounds:
                result.need_transcripts.append(f"{chain.name}: a drill's signing order is in no transcript")
            elif (
                given is None
                or given.wallet not in run.sharings.at(chain, entry, given.wallet.wallet_id)
                or not given.answers(chain.identity, record)
            ):
                text = "a drill record does not match its signing order: wrong session, nonces or signature"
                result.findings.append(Finding(chain.name, chain.file, text, entry.height, record.drill_id))


def _sessions(run: Run) -> dict[Session, _Ordered]:
    """Recompute the sessions of drills (test signatures) from the signing orders in the transcripts."""
    sessions: dict[Session, _Ordered] = {}
    for spoken in run.letters.of(Kind.DRILL_ORDER):
        header, order = spoken.letter.header, spoken.letter.body
        assert isinstance(order, DrillOrder)
        for wallet in run.sharings.ever(header.wallet_id):
            signers = tuple(_signers(wallet, order))
            task = challenge(wallet, header.request_id, order.round)
            session_id = wallet.session_id(round_id(header.request_id, order.round), signers, (task,))
            sessions[header.request_id, order.round, session_id] = _Ordered(wallet, task, signers)
    return sessions


def _signers(wallet: Wallet, order: DrillOrder) -> Iterator[Signer]:
    """Yield the signers that the coordinator chose for a test signature (drill), each with its public nonces."""
    for signed in order.signers:
        try:
            message = open_inner(signed, Kind.DRILL_NONCES)
        except BadMessage:
            continue
        assert isinstance(message.body, DrillNonces)
        participant = wallet.charter.participant(message.header.sender)
        if participant is not None:
            yield Signer(participant, message.body.pubnonces)
