"""The part of audit rule N6 that concerns resharing: the rules by which a node deals, certifies and acknowledges.

A node's own records are judged by what it knew at their place in its log. Its signatures count in whichever log they
are found, since a dishonest node need not record them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from math import inf

from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.protocol.members.dealing_statements import Certified, Contributed
from cluster.protocol.members.lies import rival_acknowledgements
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.messages.changes.members import Link, NodeSignature
from cluster.protocol.records.members import (
    LinkRecord,
    LinkSigned,
    ShareCertified,
    ShareDealt,
    StatementRecord,
)
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.signer.heads import QuarantineRecord
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS


@dataclass(slots=True)
class Steps:
    """One node's part in resharing up to a place in its log. `highest` has a number and a proposal id by key id."""

    signed: set[bytes] = field(default_factory=set)
    highest: dict[bytes, tuple[int, bytes]] = field(default_factory=dict)
    has_forgotten: bool = False

    def fault(self, entry: Entry, roster_store: RosterStore) -> str:
        """Take in the node's next record, and return the rule that it breaks, or ""."""
        body = entry.body
        if isinstance(body, LinkSigned):
            self.signed.add(body.proposal_id)
        self.has_forgotten |= is_loss(entry)
        return self._step_fault(body, roster_store) if isinstance(body, ShareDealt | ShareCertified) else ""

    def _step_fault(self, step: ShareDealt | ShareCertified, roster_store: RosterStore) -> str:
        verb = "dealt its share" if isinstance(step, ShareDealt) else "certified new shares"
        attempt = roster_store.dealings.attempts.get(step.proposal_id)
        if attempt is None:
            return f"{verb} for a change that was not open in its log"
        key_id, own = attempt.target.key_id, (attempt.proposal.number, step.proposal_id)
        highest = self.highest.get(key_id, own)
        self.highest[key_id] = max(own, highest)
        if isinstance(step, ShareDealt) and not attempt.changes <= self.signed:
            return "dealt its share for a change that it had not signed"
        if isinstance(step, ShareCertified) and self.has_forgotten:
            return "certified new shares after it had lost records"
        if own != highest and own[0] <= highest[0]:
            return f"{verb} under a number that is not above that of an earlier change"
        return ""


def check_dealing(run: Run, result: Result) -> None:
    """Add to `result` what the nodes' signatures in all logs show."""
    _check_certificates(run, result)
    _check_rival_acknowledgements(run, result)
    for chain in run.of_role("node"):
        _check_recorded(run, chain, result)
        _check_late_acknowledgements(run, chain, result)


def is_loss(entry: Entry) -> bool:
    """Return True if a record says that its node may have lost earlier ones."""
    body = entry.body
    return isinstance(body, QuarantineRecord) or (isinstance(body, RecoveredRecord) and not body.confirmed)


def _steps(run: Run) -> Iterator[tuple[RecordLog, Entry, bytes, Contributed | Certified]]:
    """Yield each authentic contribution and certificate in any log, with its place and its author."""
    for chain in run.chains:
        for entry, record in chain.of(StatementRecord):
            if isinstance(body := run.statement(record.statement), Contributed | Certified):
                yield chain, entry, record.statement.author, body


def _check_certificates(run: Run, result: Result) -> None:
    numbers: dict[bytes, tuple[bytes, int]] = {}
    signed: dict[tuple[bytes, bytes, int], dict[bytes, tuple[str, int | None]]] = {}
    for key_id, shares in run.history.shares.items():
        targets = [target for target in run.history.targets.values() if target.key_id == key_id]
        for epoch in shares.epochs.values():
            proposals = filter(None, map(epoch.proposal_for, targets))
            numbers |= {proposal.id: (key_id, proposal.number) for proposal in proposals}
            for holder in epoch.target.holders if epoch.parent else ():
                place = _file_with(run, shares.links[epoch.id]), None
                signed.setdefault((holder, key_id, epoch.public.number), {})[epoch.id] = place
    for chain, entry, author, body in _steps(run):
        if isinstance(body, Certified):
            slot = (author, *numbers.get(body.topic, (body.topic, 0)))
            signed.setdefault(slot, {}).setdefault(body.transcript, (chain.file, entry.height))
    for (author, _, _), transcripts in signed.items():
        result.checked += 1
        if len(transcripts) > 1:
            file, height = list(transcripts.values())[-1]
            text = "certified two transcripts under one number"
            result.findings.append(Finding(run.roster.name_of(author), file, text, height))


def _check_rival_acknowledgements(run: Run, result: Result) -> None:
    for shares in run.history.shares.values():
        for lie, _, rival in rival_acknowledgements(shares):
            text, file = f"{lie.what} of wallet {shares.origin.name}", _file_with(run, shares.links[rival.id])
            result.findings.append(Finding(run.roster.name_of(lie.liar), file, text))


def _check_recorded(run: Run, chain: RecordLog, result: Result) -> None:
    """Report each contribution and certificate of this node for which none of its logs shows a decision."""
    recorded = {
        (isinstance(entry.body, ShareDealt), entry.body.proposal_id)
        for log in run.chains_of(chain.identity)
        for entry in log.entries
        if isinstance(entry.body, ShareDealt | ShareCertified)
    }
    is_in_own_log: dict[tuple[bool, bytes], bool] = {}
    lost_at = next((entry.height for entry in chain.entries if is_loss(entry)), inf)
    for log, entry, author, body in _steps(run):
        step = (isinstance(body, Contributed), body.topic)
        if author == chain.identity and step not in recorded:
            is_in_own_log[step] = is_in_own_log.get(step, False) or (log is chain and entry.height < lost_at)
    for (is_dealing, _), is_known in is_in_own_log.items():
        text = f"{'dealt its share' if is_dealing else 'certified new shares'} without a record of doing so"
        if is_known and chain.restored_at is None:
            result.findings.append(Finding(chain.name, chain.file, text))
        else:
            result.gaps.append(f"{chain.name}: {text}; that record may be lost, or newer than {chain.file}")


def _check_late_acknowledgements(run: Run, chain: RecordLog, result: Result) -> None:
    """Report what a node acknowledged after it had lost records.

    Its peers also give it back what it had acknowledged before. So it is blamed only if their logs have the signature
    first at the same time as its own, and well after the loss.
    """
    loss = next(filter(is_loss, chain.entries), None)
    if loss is None:
        return
    others = [_first_seen(run, log, chain.identity) for log in run.chains if log is not chain]
    for signature, entry in _first_seen(run, chain, chain.identity).items():
        own_ms = entry.body.at_ms
        seen_ms = min((seen[signature].body.at_ms for seen in others if signature in seen), default=None)
        # The node dates its loss itself, but that cannot be later than a record which follows it.
        if entry.height < loss.height or (
            seen_ms is not None and seen_ms <= min(loss.body.at_ms, own_ms - 1)
        ):
            continue
        is_dated = seen_ms is not None and own_ms <= seen_ms <= own_ms + CLOCK_SKEW_MS
        if (
            is_dated
            and own_ms > loss.body.at_ms + CLOCK_SKEW_MS
            and not run.missing("coordinator")
            and not run.rebuilt
        ):
            text = "acknowledged new shares after it had lost records"
            result.findings.append(Finding(chain.name, chain.file, text, entry.height))
        else:
            result.gaps.append(f"{chain.name}: it may have acknowledged new shares after it had lost records")


def _first_seen(run: Run, chain: RecordLog, node: bytes) -> dict[NodeSignature, Entry]:
    """Return the first record of a log that has each of a node's acknowledgements of share epochs."""
    seen: dict[NodeSignature, Entry] = {}
    for entry, record in chain.of(LinkRecord):
        if is_share_link(record.link) and record.link not in run.false_links:
            for signed in record.link.acknowledgements:
                if signed.node == node:
                    seen.setdefault(signed, entry)
    return seen


def _file_with(run: Run, link: Link) -> str:
    return next(
        chain.file
        for chain in run.chains
        for _, record in chain.of(LinkRecord)
        if record.link.proposal == link.proposal
    )
