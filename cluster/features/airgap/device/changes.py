"""Handles policy changes on an air-gapped signer.

A tighter policy applies at once. A looser one waits for a cooldown, which the online nodes measure because this
device has no trusted clock. The owner then approves it again, in case those nodes lie.
"""

from __future__ import annotations

from contextlib import suppress

from msgspec.structs import replace

from cluster.admin.end_words import at_air_gapped, end_date, end_lines
from cluster.admin.policy.endings import ended_by_policy
from cluster.admin.policy.peer_change_words import cancel_lines
from cluster.admin.policy.policies import changes_shown
from cluster.admin.policy.policy_ends import policy_end
from cluster.errors import ConfigError, one_line
from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import OfflineRun, SignerRun, VerifiedBundle
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import NO_ID, SignedMessage
from cluster.protocol.messages.spending.offline import ROUND_TRIP_MS, Bundle
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import NothingToAnswer, PolicyProposed
from cluster.signer.node.policies.own_changes import Pending
from cluster.signer.peers.ages import Age, witnessed_age
from policy.profile.wording import remaining


def advance_changes(run: OfflineRun, owner: Owner, folder: str) -> None:
    """Update this air-gapped signer's pending policy changes from the online nodes' reports, and show what remains."""
    changes = run.node.policies.own
    has_payment = run.brought.header.request_id != NO_ID
    for change_id in run.ended_changes:
        tell_if_ended(run, change_id, owner)
    for pending in list(changes.pending.values()):
        if (age := _reported_age(run, pending.terms.id)) is not None:
            changes.ages[pending.terms.id] = age
        standing = changes.standing(pending, run.premises.judge.budget_time(run.now))
        missing = [f"the consent of {who}" for who in standing.missing]
        if standing.wait_ms and pending.terms.id not in changes.ages:
            missing.append("another node to learn of it and be online at the next export")
        elif standing.wait_ms:
            missing.append(f"{remaining(standing.wait_ms)} of its cooldown")
        if missing:
            owner.tell(f"{_name(pending.terms.id)} waits for {' and '.join(missing)}")
            end = policy_end(run.node, pending, standing, run.now.wall_ms)
            for line in end_lines(at_air_gapped(end, run.node.roster.name_of(run.node.me)), in_utc=True):
                owner.tell(f"  {line}")
        elif has_payment:
            owner.tell(
                f"{_name(pending.terms.id)} waits for your approval, with a bundle that has no payment"
            )
        else:
            _warn_of_silent_nodes(run, pending, owner)
    _show_peer_changes(run, owner, folder, will_ask=not has_payment)
    if not has_payment:
        _advance_payees(run, owner)


def _show_peer_changes(run: OfflineRun, owner: Owner, folder: str, *, will_ask: bool) -> None:
    """Show the other nodes' looser policies that wait, except those about which this run `will_ask` the owner."""
    for change in changes_shown(run.node, run.premises.judge.budget_time(run.now)):
        can, short = change.can or (), change.id[:16]
        if not change.is_announced or (will_ask and "consent" in can):
            continue
        run.notices = [notice for notice in run.notices if notice.subject.hex() != change.id]
        lines = list(change.lines)
        if change.earliest_ms is not None:
            lines.append(f"that is on {end_date(change.earliest_ms, in_utc=True)}")
        if "consent" in can:
            lines.append(f"it needs your consent: `assent approve {short}`")
        if "cancel" in can:
            lines.append(f"to stop it: run `assent refuse {short} --out {folder}` here")
            lines.append(
                "that counts only once an online device imports its answer, so carry it back in time"
            )
        owner.tell("\nWARNING: " + "\n  ".join(map(one_line, (*lines, *cancel_lines(change)))))


def answer_with_cancellations(run: SignerRun) -> SignedMessage | None:
    """Return an answer with the cancellations of a run that had no bundle, so that they need no further trip."""
    hello = next(header_of(outgoing.letter) for outgoing in run.sent)
    at_ms = run.now.wall_ms
    header = replace(
        hello, sender=hello.addressee, request_id=NO_ID, session_id=NO_ID, expires_at_ms=at_ms + ROUND_TRIP_MS
    )
    empty = OfflineRun(run.premises, VerifiedBundle(header, Bundle(at_ms, (), ()), (), {}))
    return empty.answer(with_members=False)


def _advance_payees(run: OfflineRun, owner: Owner) -> None:
    """Take each proposed payee's age from the online nodes' reports, and show those that cannot be approved yet."""
    payees = run.node.policies.payees
    if payees is None:
        return
    pending = payees.pending()
    for dossier in pending:
        if (age := _reported_age(run, payees.waits_since(dossier))) is not None:
            payees.ages[dossier.id] = age
    if pending:
        run.do(payees.tick)
    for dossier in (it for it in payees.pending() if not payees.is_asked(it, run.now.wall_ms)):
        for line in payees.lines(dossier, run.now.wall_ms):
            owner.tell(line)
        owner.tell(
            "bring a new bundle once it has its consents and its cooldown is over; you then approve it here"
        )


def _warn_of_silent_nodes(run: OfflineRun, pending: Pending, owner: Owner) -> None:
    """Name the nodes whose word on the cooldown is missing. A lying first device would have left them out."""
    node = run.node
    age = node.policies.own.ages.get(pending.terms.id)
    if age is None:
        return
    silent = [entry.name for entry in node.roster.nodes if entry.identity not in {node.me, *age.witnesses}]
    if silent:
        owner.tell(
            f"{' and '.join(silent)} {'has' if len(silent) == 1 else 'have'} not confirmed that the cooldown is "
            "over, and this device has no clock; go by your own calendar"
        )


def tell_if_ended(run: OfflineRun, change_id: bytes, owner: Owner) -> bool:
    """Show how a change of this device's policy has ended. Return False if it is not such a change."""
    payees = run.node.policies.payees
    if payees is not None and change_id in payees.dossiers:
        from cluster.protocol.board.payee_words import title  # loaded with the handler

        dossier = payees.dossiers[change_id]
        state = payees.state_of(dossier).replace("-", " ")
        if dossier.is_open_at(run.node.me) and payees.waits_since(dossier) != change_id:
            owner.tell("its cooldown begins with the import of this answer; approve it here again after that")
        owner.tell(
            f"{title(dossier.kind, change_id.hex())} is {state} on this device; import the answer to tell the others"
        )
        return True
    ended = run.node.policies.own.ended.get(change_id)
    if ended is not None:
        owner.tell(f"{_name(change_id)} is {ended.code.replace('-', ' ')}")
    return ended is not None


def _name(change_id: bytes) -> str:
    return f"the looser policy {change_id.hex()[:16]}"


def propose(run: OfflineRun, proposal: PolicyProposed, owner: Owner) -> None:
    """Propose the owner's new policy. Raise ConfigError if the node rejects it."""
    changes = run.node.policies.own
    before = changes.pending.get(proposal.wallet_id)
    if before is not None and (before.texts.text, before.texts.base) == (proposal.text, proposal.base):
        return  # repeating the command must not restart the cooldown
    with suppress(ValueError):  # proposing it says why
        texts = Texts(proposal.text, proposal.base, proposal.payees)
        for title in ended_by_policy(run.node, texts, proposal.wallet_id).values():
            owner.tell(f"this policy ends {title} on this device; propose it again if you still want it")
    try:
        run.apply_owner_command(proposal)
    except NothingToAnswer as why:
        raise ConfigError(str(why)) from None
    pending = changes.pending.get(proposal.wallet_id)
    if pending is None or pending is before:
        owner.tell("the policy is active")
        return
    cooldown_ms = changes.standing(pending, 0).rule.cooldown_ms
    earliest = end_date(run.now.wall_ms + cooldown_ms, in_utc=True)
    owner.tell(
        "the policy is looser, so a cooldown applies: import the answer, and bring a new bundle "
        f"{remaining(cooldown_ms)} after that, on {earliest} at the earliest"
    )


def _reported_age(run: OfflineRun, change_id: bytes) -> Age | None:
    """Return the age of a policy change or a proposal by the online nodes' signed reports, or None."""
    reports = run.brought.reserved.items()
    known = {
        peer: it.known_ms for peer, report in reports for it in report.changes if it.change_id == change_id
    }
    return witnessed_age(known, run.node.keygen.wallets.values())
