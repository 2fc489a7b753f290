"""An air-gapped signer's part in changing the roster: it follows links, and asks its owner about open changes."""

from __future__ import annotations

from cluster.admin.end_words import end_date
from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import (
    OfflineRun,
    RunContext,
    SignerRun,
    rejecting_bad_messages,
)
from cluster.features.airgap.device.shares import report_shares
from cluster.features.airgap.device.waiting import needs_approval
from cluster.features.airgap.protocol.bundled_members import accept_links
from cluster.protocol.machine.turn import Turn
from cluster.protocol.members.exchange import Offer, Store, accept
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.statements import Answer
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.spending.offline import LATEST_MS, Bundle
from cluster.protocol.records.members import ProposalSeen
from cluster.protocol.requests.approvals import check_cluster
from cluster.signer.node.owner_commands import MembersAnswered, NothingToAnswer


def follow_links(signed: SignedMessage, roster_store: RosterStore, store: Store) -> tuple[str, ...]:
    """Verify and store a bundle's links, and return why any was left out. Raise UsageError if it is malformed.

    Call this before the node is loaded. The links prove themselves, and decide whether the bundle's sender counts.
    """
    with rejecting_bad_messages():
        message = open_inner(signed, Kind.BUNDLE)
        assert isinstance(message.body, Bundle)
        check_cluster(message, roster_store.roster)
    return accept_links(message.body, roster_store, store)


def advance_members(run: OfflineRun, owner: Owner) -> None:
    """Store a bundle's statements, do the steps of resharing that are due, and ask the owner about each open change."""
    offer = Offer((), run.brought.bundle.statements)
    run.do(lambda turn: accept(run.node.members.roster_store, offer, turn.now.wall_ms, turn.store))
    run.obey_links()
    ask_about_changes(run, owner)


def ask_about_changes(run: SignerRun, owner: Owner, only: bytes = b"") -> dict[bytes, bool]:
    """Show each open change, or `only` one, and store and return the answers. An approval after the delay signs."""
    answers = {}
    for change in run.node.members.waiting():
        roster_store = run.node.members.roster_store  # an earlier answer may have made the question needless
        if change.id not in roster_store.open or not needs_approval(roster_store, change, roster_store.me):
            continue
        is_settled = roster_store.linked(change.id) is not None and run.node.members.has_signed(change.id)
        if is_settled or only not in {b"", change.id}:
            continue
        approved = owner.votes(change, run.now)
        if approved is None:
            continue
        try:
            run.apply_owner_command(MembersAnswered(change.id, approved))
        except NothingToAnswer as why:
            owner.tell(str(why))
            continue
        answers[change.id] = approved
        _report_answer(run, change, owner)
        run.obey_links()
    return answers


def _report_answer(run: SignerRun, change: Change, owner: Owner) -> None:
    handler = run.node.members
    name, standing = f"change {change.id.hex()[:16]}", handler.standing(change, run.now)
    if handler.roster_store.linked(change.id):
        made = "has its signatures" if change.body.edits.wallets else "is made"
        owner.tell(f"{name} {made}")
    is_early = standing.answer is Answer.YES and standing.wait_ms and not handler.has_signed(change.id)
    if is_early and change.id in handler.roster_store.open:
        due = end_date(run.now.wall_ms + standing.wait_ms, in_utc=True)
        owner.tell(
            f"{name} is approved, but not signed; approve it again once its delay has passed, "
            f"with a bundle or members file exported after {due} (counted from the last bundle's date)"
        )
    elif standing.is_signed and not handler.roster_store.linked(change.id):
        owner.tell(f"{name} is signed here, and waits for the signatures of other nodes")


def answer_without_bundle(premises: RunContext, owner: Owner) -> SignerRun:
    """Ask about the stored changes, do the steps of resharing that are due, and return the run."""
    run = without_bundle(premises)
    run.obey_links()
    ask_about_changes(run, owner)
    report_shares(run, owner)
    return run


def without_bundle(premises: RunContext) -> SignerRun:
    """Return a started run for a command that has no bundle, and therefore no date but that of the last bundle."""
    run = SignerRun(premises)
    handler = run.node.members

    def leave_undated(turn: Turn) -> None:
        # A proposal from a members file must not look as old as the last bundle.
        for change in handler.roster_store.open.values():
            if not handler.has_seen(change.id):
                turn.store(ProposalSeen(LATEST_MS, change.id, 0, False))

    run.do(leave_undated)
    run.begin()
    return run
