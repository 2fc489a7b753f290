"""Tells an air-gapped signer's owner what the device has done for new shares, and what is still needed."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.admin.control.resharing_replies import ResharingShown
from cluster.admin.members.resharing_advice import for_hold
from cluster.admin.members.resharing_views import OwnPart, resharings_shown
from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import SignerRun
from cluster.protocol.members.attempt import Attempt
from cluster.protocol.members.share_chain import ShareChain
from cluster.signer.node.members.dealing import Hold

_HOLDS: dict[str, str] = {
    Hold.UNAPPROVED: "this device deals only if you approve the change after its delay",
    Hold.UNSEEN: "changes add up to holders that you have not approved; run `assent wallet refresh` on a node",
    Hold.FROZEN: "this device does not deal while the wallet is frozen here; see `assent thaw`",
    Hold.DISTRUSTED: "this device deals to no node that is suspended here or removed",
    Hold.UNCONFIRMED: "this device does nothing while its records may be rolled back; bring it a bundle",
    Hold.FORGOT: (
        "this device was recovered or rolled back, so it needs a new seed phrase to receive a share; on an online "
        "node, run `assent member replace NAME --new-words --air-gapped`"
    ),
    Hold.NO_WALLET: "this device gets the wallet from the dealers; bring it another bundle once they have dealt",
    Hold.NO_DEALERS: "this device receives its share once the dealers are complete; bring it another bundle then",
}


def report_shares(run: SignerRun, owner: Owner) -> None:
    """Describe each resharing that is unfinished or that this run has acknowledged."""
    for line in _report(run):
        owner.tell(line)


def _report(run: SignerRun) -> Iterator[str]:
    roster_store, dealing = run.node.members.roster_store, run.node.dealing
    chains = [chain for chain in roster_store.history.shares.values() if chain.current.parent is not None]
    subjects: list[ShareChain | Attempt] = [*chains, *roster_store.dealings.attempts.values()]
    views = resharings_shown(roster_store, OwnPart(tuple(dealing.duties()), dealing.book), ())
    for subject, shown in zip(subjects, views, strict=True):
        if isinstance(subject, Attempt):
            if subject.is_linked or dealing.book.has_dealt(subject.proposal):
                yield from _rows(shown, _in_attempt(run, subject), run)
        elif (
            shown.stage != "done"
            or run.share_links.get(subject.origin.key_id) != subject.links[subject.current.id]
        ):
            yield from _rows(shown, _in_chain(run, subject), run)


def _rows(shown: ResharingShown, own: Iterator[str], run: SignerRun) -> Iterator[str]:
    holders, me = shown.holders, run.node.roster.name_of(run.node.me)
    yield (
        f"wallet {holders.wallet}: new shares for {', '.join(holders.after)}; any {holders.t_after} of them together "
        "can spend everything"
    )
    held = [_HOLDS[shown.hold]] if shown.hold in _HOLDS else for_hold(shown.hold, holders.wallet, me)
    is_settled = shown.failed or shown.stage == "done"
    rows = (*own, shown.summary, *(shown.next_steps if is_settled else held))
    yield from (f"  {row}" for row in rows)


def _in_attempt(run: SignerRun, attempt: Attempt) -> Iterator[str]:
    book = run.node.dealing.book
    if book.has_dealt(attempt.proposal):
        yield "this device has dealt its share"
    if book.has_certified(attempt.proposal):
        yield "this device has checked its new share, and signed for it"
        yield "it acknowledges the result with a later bundle, which may be a payment's"


def _in_chain(run: SignerRun, chain: ShareChain) -> Iterator[str]:
    me, epoch = run.node.me, chain.current
    done = " and has acknowledged that" if me in chain.acknowledgers(epoch) else ""
    if me in epoch.target.holders:
        yield f"this device holds a new share{done}"
    else:
        yield f"this device holds no new share{done}; keep it until `assent member list` on a node says done"
