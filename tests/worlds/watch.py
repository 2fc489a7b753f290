"""Safety invariants, checked after every step of every machine in a world.

Tests need not call anything here: a broken invariant fails the test at the step that broke it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

import wallycore

from cluster.protocol.machine.step import Now, Step
from cluster.protocol.messages.codec import IDEMPOTENT, Message, open_message
from cluster.protocol.messages.kinds import Kind, Nonces, PartialSignatures
from cluster.protocol.records.held import SessionRecord
from cluster.protocol.records.journal import FinalRecord, RequestRecord, SignedRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.proof_requests import is_proof
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.chain_report import ChainReport
from cluster.signer.judge.frozen import Holds
from cluster.signer.judge.grants import Grants
from cluster.signer.judge.judgement import Judge, Judgement, Replies
from cluster.signer.judge.profiles import Profiles
from policy.budget.elapsed import Corrections, Moment
from policy.judging.granting import GrantLeft
from policy.judging.grants import Grant


@dataclass
class WatchedJudge:
    """A proxy for a judge that records the requests approved in the current step, and all booked spends."""

    inner: Judge
    approved: set[bytes] = field(default_factory=set)
    booked: set[bytes] = field(default_factory=set)

    def judge(self, subject: Subject, words: Replies, now: Now) -> Judgement:
        judgement = self.inner.judge(subject, words, now)
        self.approved.discard(subject.request_id)
        if judgement.approves:
            self.approved.add(subject.request_id)
        return judgement

    def book(self, kept: SignedRecord, wallet_id: bytes) -> None:
        self.booked.add(kept.spend_id)
        self.inner.book(kept, wallet_id)

    def facts(self, subject, words, now):
        return self.inner.facts(subject, words, now)

    @property
    def removed_payees(self):
        return self.inner.removed_payees

    @removed_payees.setter
    def removed_payees(self, lookup):
        self.inner.removed_payees = lookup

    def with_channels(self, result, subject):
        return self.inner.with_channels(result, subject)

    @property
    def channel_gates(self):
        return self.inner.channel_gates

    @property
    def paid(self):
        return self.inner.paid

    def with_payments(self):
        return self.inner.with_payments()

    @property
    def chain_report(self):
        return self.inner.chain_report

    @property
    def swaps(self):
        return self.inner.swaps

    def fits_again(self, subject: Subject, now: Now) -> bool:
        return self.inner.fits_again(subject, now)

    def see_chain(self, news: ChainReport | None) -> None:
        self.inner.see_chain(news)

    def use_proofs(self, rules):
        self.inner.use_proofs(rules)

    def use_oracles(self, lookup):
        self.inner.use_oracles(lookup)

    def book_of(self, wallet_id):
        return self.inner.book_of(wallet_id)

    def wallet_facts(self, wallet):
        return self.inner.wallet_facts(wallet)

    def reading(self, now):
        return self.inner.reading(now)

    @property
    def clock_in_doubt(self) -> bool:
        return self.inner.clock_in_doubt

    @property
    def clock_vouched(self) -> bool:
        return self.inner.clock_vouched

    def frozen(self, wallet_id: bytes) -> str:
        return self.inner.frozen(wallet_id)

    @property
    def suspensions(self):
        return self.inner.suspensions

    @property
    def restored(self):
        return self.inner.restored

    @property
    def holds(self) -> Holds:
        return self.inner.holds

    def choose(self, now: Now) -> Mapping[bytes, int]:
        return self.inner.choose(now)

    def needs(self, kept: SignedRecord, wallet_id: bytes) -> bool:
        return self.inner.needs(kept, wallet_id)

    def budget_time(self, now: Now) -> int:
        return self.inner.budget_time(now)

    @property
    def corrections(self) -> Corrections:
        return self.inner.corrections

    def moment(self, now: Now) -> Moment:
        return self.inner.moment(now)

    def see_clock(self, now: Now) -> None:
        self.inner.see_clock(now)

    def clock_entry(self, now: Now) -> Body | None:
        return self.inner.clock_entry(now)

    def once_dated(self, now: Now) -> Judge:
        return self.inner.once_dated(now)

    @property
    def is_undated(self) -> bool:
        return self.inner.is_undated

    def recovery_entry(self, now: Now) -> RecoveredRecord | None:
        return self.inner.recovery_entry(now)

    def confirm_clock(self, now: Now, *, by_peers: bool = False) -> None:
        self.inner.confirm_clock(now, by_peers=by_peers)

    @property
    def profiles(self) -> Profiles:
        return self.inner.profiles

    @property
    def grants(self) -> Grants:
        return self.inner.grants

    def left_of(self, grant: Grant, wallet: Wallet) -> GrantLeft | None:
        return self.inner.left_of(grant, wallet)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        self.inner.apply(entry, wallet_id)

    def digest_for(self, wallet_id: bytes) -> bytes:
        return self.inner.digest_for(wallet_id)


@dataclass
class Watch:
    """Checks the invariants of signing across all machines and restarts.

    - A nonce is used in at most one session, and an external signer's nonce in at most one request.
    - A partial signature is stored before it is sent, and the same order gets the same bytes.
    - One request id never yields two transactions, although it may yield two valid signatures of one.
    - A budget counts a spend once, and a timeout never refunds it.
    - Nothing is signed without a policy check at that moment.
    """

    sessions_of_nonce: dict[tuple[str, bytes], bytes] = field(default_factory=dict)
    requests_of_nonce: dict[tuple[str, bytes], bytes] = field(default_factory=dict)
    psigs: dict[tuple[str, bytes], tuple[bytes, ...]] = field(default_factory=dict)
    spend_of_request: dict[bytes, bytes] = field(default_factory=dict)
    txid_of_request: dict[bytes, bytes] = field(default_factory=dict)
    signed_spends: dict[str, set[bytes]] = field(default_factory=dict)
    requests: set[bytes] = field(default_factory=set)
    judges: dict[str, WatchedJudge] = field(default_factory=dict)

    def look(self, name: str, public: bytes, step: Step, disk: Sequence[Record]) -> None:
        """Check one step. `disk` already includes the step's records."""
        judge = self.judges.get(name)
        for record in step.store:
            entry = read(record)
            if isinstance(entry, SignedRecord):
                self._signed(name, entry, judge)
            elif isinstance(entry, SessionRecord):
                for pubnonce in (nonce for part in entry.signers for nonce in part.pubnonces):
                    request = self.requests_of_nonce.setdefault((name, pubnonce), entry.request_id)
                    assert request == entry.request_id, "a nonce met two requests"
            elif isinstance(entry, FinalRecord):
                txid = b"" if is_proof(entry.transaction) else _txid(entry.transaction)
                assert self.txid_of_request.setdefault(entry.request_id, txid) == txid, "two transactions"
            elif isinstance(entry, RequestRecord):
                self.requests.add(entry.request.letter)
        if judge is not None:
            assert judge.booked >= self.signed_spends.get(name, set()), "a budget was refunded"
            judge.approved.clear()
        for outgoing in step.send:
            message = open_message(outgoing.letter, outgoing.signature, public)
            is_bound = message.header.kind in IDEMPOTENT  # may be resent unchanged to another coordinator
            assert is_bound or message.header.addressee == outgoing.addressee
            self._message(name, message, disk)

    def _signed(self, name: str, kept: SignedRecord, judge: WatchedJudge | None) -> None:
        assert judge is not None, "only a node signs"
        assert kept.request_id in judge.approved, "signed without a policy check of this moment"
        for pubnonce in kept.pubnonces:
            session = self.sessions_of_nonce.setdefault((name, pubnonce), kept.session_id)
            assert session == kept.session_id, "a nonce met two sessions"
        spend = self.spend_of_request.setdefault(kept.request_id, kept.spend_id)
        assert spend == kept.spend_id, "two spends under one request id"
        self.signed_spends.setdefault(name, set()).add(kept.spend_id)

    def _message(self, name: str, message: Message, disk: Sequence[Record]) -> None:
        session_id = message.header.session_id
        if message.header.kind is Kind.PARTIAL_SIGNATURES:
            assert isinstance(message.body, PartialSignatures)
            psigs = message.body.psigs
            durable = any(
                isinstance(entry, SignedRecord) and (entry.session_id, entry.psigs) == (session_id, psigs)
                for entry in map(read, reversed([r for r in disk if r.kind == "signed"]))
            )
            assert durable, "a partial signature left before it was on disk"
            assert self.psigs.setdefault((name, session_id), psigs) == psigs, "same order, other bytes"
        elif isinstance(message.body, Nonces):
            for pubnonce in message.body.pubnonces:
                assert (name, pubnonce) not in self.sessions_of_nonce, "used nonces were offered again"


def _txid(transaction: bytes) -> bytes:
    parsed = wallycore.tx_from_bytes(transaction, wallycore.WALLY_TX_FLAG_USE_WITNESS)
    return bytes(wallycore.tx_get_txid(parsed))
