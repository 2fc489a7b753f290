"""Verifies evidence of a lie in resharing, from the liar's signed statements and the links that they refer to.

A statement's topic is a hash of the old share epoch, the new holders and the threshold. It is judged only by an
attempt with that topic, so other links, or a statement of another attempt or key, convict nobody.

An honest party may deal again after a restore, choose dealers again after losing its database, or be accused falsely.
None of that convicts it. But a node whose rollback nobody detects can sign two transcripts.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated

from msgspec import Meta, Struct

from cluster.protocol.evidence.everybody import all_time_roster
from cluster.protocol.evidence.finding import Finding, NotProven
from cluster.protocol.members.attempt import Attempt, Lie, LieKind, Said
from cluster.protocol.members.copies import verified_history
from cluster.protocol.members.dealing_statements import Accused, Certified, Contributed
from cluster.protocol.members.history import History
from cluster.protocol.members.lies import contradictions, false_copies, lies_in, rival_acknowledgements
from cluster.protocol.members.statements import Countdown, Proposal, Vote, read_statement, statement_id
from cluster.protocol.members.targets import Target
from cluster.protocol.messages.changes.members import Statement
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.types import Bytes32, Code
from cluster.protocol.roster.roster import Roster, check_roster
from cluster.protocol.wallets.backup import Links
from cluster.protocol.wallets.origin import MAX_HOLDERS
from frost.reshare import FaultyDealer, read_contribution

KINDS = {kind.code: kind for kind in LieKind}
"""The kinds of lie, by their code in an evidence file."""

_OLD_DISK = ", or ran from an old copy of its disk without noticing"
_EXCUSES = {LieKind.CERTIFICATE_TWICE: _OLD_DISK, LieKind.ACKNOWLEDGED_RIVALS: _OLD_DISK}


class DealingEvidence(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The accusation that the party with the identity key `accused` told this `kind` of lie, and its proof.

    `roster` is the encoded first roster. `parent` and `target` are the ids of the old share epoch and of the new
    holders, or zeros where the lie needs none.
    """

    kind: Code
    accused: Bytes32
    roster: Annotated[bytes, Meta(max_length=512 * 1024)]
    links: Links
    parent: Bytes32
    target: Bytes32
    statements: Annotated[tuple[Statement, ...], Meta(max_length=MAX_HOLDERS + 1)]


def prove_lie(evidence: DealingEvidence) -> Finding:
    """Verify evidence and return the finding. Raise NotProven, with the reason, if it does not prove its claim."""
    kind = KINDS.get(evidence.kind)
    if kind is None:
        raise NotProven(f"unknown evidence kind {evidence.kind}; this program supports {', '.join(KINDS)}")
    history = _history(evidence)
    roster, accused = all_time_roster(history), evidence.accused
    role = "coordinator" if kind is LieKind.CHOICE_MALFORMED else "node"
    if roster.role_of(accused) != role:
        raise NotProven(f"the accused is not a {role} of this roster")
    said = {one.id: one for one in _opened(evidence, history)}
    if not any((lie.liar, lie.what) == (accused, kind) for lie in _lies(kind, evidence, history, said)):
        raise NotProven(f"the signatures do not show that the accused {kind}")
    return Finding(accused, roster.name_of(accused), role, f"it {kind}{_EXCUSES.get(kind, '')}")


def _history(evidence: DealingEvidence) -> History:
    try:
        first = decode(evidence.roster, Roster)
        check_roster(first)
        return verified_history(first, evidence.links)
    except ValueError as error:
        raise NotProven(f"the roster or a link is invalid ({error})") from None


def _opened(evidence: DealingEvidence, history: History) -> Iterator[Said]:
    for number, statement in enumerate(evidence.statements, 1):
        if not history.signatures.is_authentic(statement):
            raise NotProven(f"statement {number} was not signed by its author for this cluster")
        try:
            body = read_statement(statement)
        except ValueError:
            raise NotProven(f"statement {number} is malformed") from None
        if isinstance(body, Proposal | Vote | Countdown):
            raise NotProven(f"statement {number} is not about dealing")
        yield Said(statement_id(statement), statement, body)


def _lies(
    kind: LieKind, evidence: DealingEvidence, history: History, said: dict[bytes, Said]
) -> Iterator[Lie]:
    if kind is LieKind.ACKNOWLEDGED_RIVALS:
        return (lie for chain in history.shares.values() for lie, _, _ in rival_acknowledgements(chain))
    if kind in {LieKind.CONTRIBUTION_TWICE, LieKind.CERTIFICATE_TWICE}:
        return contradictions(said.values())
    target = history.targets.get(evidence.target)
    if target is None:
        raise NotProven("no link leads to the change that the evidence names")
    if kind is LieKind.WALLET_COPY_FALSE:
        _check_topic(said, target.id)
        return false_copies(said.values(), target.origin)
    return lies_in(_attempt(history, evidence.parent, target, said))


def _check_topic(said: dict[bytes, Said], topic: bytes) -> None:
    if any(one.body.topic != topic for one in said.values()):
        raise NotProven("a statement belongs to another change or key")


def _attempt(history: History, parent_id: bytes, target: Target, said: dict[bytes, Said]) -> Attempt:
    parent = history.shares[target.key_id].epochs.get(parent_id)
    proposal = None if parent is None else parent.proposal_for(target)
    if parent is None or proposal is None:
        raise NotProven("the change does not follow the share epoch that the evidence names")
    _check_topic(said, proposal.id)
    attempt = Attempt(target, parent, proposal, said)
    for one in said.values():
        if isinstance(one.body, Certified | Accused) and one.statement.author not in target.holders:
            raise NotProven("a certificate or accusation is not from a new holder")
        if isinstance(one.body, Contributed) and attempt.contribution(one.id) is None:
            _check_host_key(history, attempt, one.statement.author, one.body.contribution)
    return attempt


def _check_host_key(history: History, attempt: Attempt, author: bytes, contribution: bytes) -> None:
    """Raise NotProven if a contribution may be invalid only because a link gives its dealer a false host key.

    The topic covers all host keys but those of a later node that leaves a wallet's first share epoch.
    """
    parent = attempt.parent
    if parent.parent is not None or author not in parent.target.holders:
        return
    position = parent.target.holders.index(author)
    is_bound = parent.target.nodes[position] in (*history.first.nodes, *attempt.target.nodes)
    if is_bound or contribution[:1] != bytes((position,)):
        return
    try:
        read_contribution(parent.public, attempt.proposal, contribution)
    except FaultyDealer:
        return  # that host key has signed it
    except ValueError:
        raise NotProven(
            "only a link says which host key the dealer has, and that key has not signed"
        ) from None
