"""The dialogues of `assent member add --as node` and `replace NODE`, with or without --new-words."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from assent._device.members.inviting import Inviting
from assent._device.members.node_vacancies import NodeOptions, Offer
from assent._device.members.phone_move import old_share_warnings
from assent._device.members.reviewing import air_gapped_of, phones_of, review
from assent._device.members.sent_policies import check_needs_no_clock, policy_lines
from assent._device.members.voters import DELIVERY_S, NodeVoter, Voter
from assent._device.policies.profile_files import read_profile_files
from assent._device.policies.wallet_ids import require_wallet_ids
from assent.cli.common.call import Call
from assent.cli.joining.phone_choice import gateway_for_newcomer
from assent.cli.member.invitation import FolderHost, TerminalHost, next_steps
from assent.cli.member.new_words import absence_warning, finish_proposing, with_successor
from assent.cli.member.newcomer_options import NewcomerOptions, refuse_given
from assent.cli.member.screens import show_review
from assent.cli.member.voting import (
    acknowledge,
    as_voter,
    disconnected_nodes,
    is_interactive,
    report_outcome,
    with_offered_spares,
)
from assent.events import Level
from cluster.admin.members.member_checks import spare_keys
from cluster.errors import UsageError, one_line
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy
from cluster.process.device_connection import now
from cluster.process.settings.config import read_config
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import Edits, NodeEdits
from cluster.protocol.roster.roster import NodeEntry

__all__ = ["invite_nodes", "node_options"]

_AFTER_MOVE = """
What remains to do:

  1. Approve on the old {name}. Refuse if it warns of a policy that you did not
     choose.
  2. After the delay, approve there again, and open the new app for its share.
     `assent member list` says whom the change waits for, and when it is done.
  3. Confirm the time in the app, under Settings, Limits. Its budgets count as used
     up for a day or more after that, so payments need more approvals until then.
  4. If the old {name} used the web page, move the coins with `assent wallet move`.
  5. Only then delete the old page or app, and make its grants again on the new
     one. `assent phone setup` removes the page's listener if no phone uses it."""


def node_options(call: Call, options: NewcomerOptions) -> NodeOptions:
    """Check the options for new nodes, and read their policy's file."""
    is_air_gapped, policy = options.air_gapped, options.policy
    if is_air_gapped:
        refuse_given(
            {"--listen": options.listen, options.phone_option: options.is_phone},
            "does not go with --air-gapped",
        )
    texts = (
        None
        if policy is None
        else read_profile_files(policy, None, call.locate().network, call.output.report)
    )
    if texts is not None:
        require_wallet_ids(texts)
    has_client = not options.is_phone and not is_air_gapped
    return NodeOptions(options.threshold, texts, options.listen, has_client, is_air_gapped)


def invite_nodes(
    call: Call,
    offer_of: Callable[[Voter], Offer],
    options: NewcomerOptions,
    kdf_memory_mib: int | None = None,
) -> None:
    """Check and show a change of nodes, invite its newcomers, and propose it."""
    datadir = call.locate()
    if read_config(datadir).role == "person":
        call.keep_passphrase(datadir).wipe()
    open_voter = partial(as_voter, call, needs_coordinator=not options.listen)
    with open_voter() as voter:
        offer = offer_of(voter)
        for choice in offer.choices.values() if options.air_gapped else ():
            check_needs_no_clock(choice.policies)
        shown, roster_store = voter.shown(), voter.roster_store()
        gateway = None
        if options.is_phone:
            gateway = gateway_for_newcomer(call, datadir, options.phone_link, for_app=options.app)
        vacancy = dataclasses.replace(offer.vacancy, spares=spare_keys(shown, options.spares))
        moving = _old_phones(voter, vacancy) if gateway is not None and gateway.is_pinned else []
        edits = _reviewed(call, voter, offer, vacancy, moving)
        is_accepted = acknowledge(call, roster_store, edits, is_given=options.accept_unreviewed)
    vacancy = dataclasses.replace(vacancy, spares=edits.spares)
    call.output.interruption_advice = "`assent member list` shows whether the change was proposed"
    if vacancy.own is not None:
        vacancy = with_successor(call, datadir, vacancy, kdf_memory_mib)
    if vacancy.places:
        inviting = Inviting(
            datadir,
            roster_store,
            vacancy,
            shown.older_coordinators,
            open_voter,
            call.unlock,
            is_accepted,
            options.air_gapped,
        )
        is_several = len(vacancy.places) > 1
        if options.out is None:
            plan = inviting.run(TerminalHost(call, gateway, is_several=is_several))
        else:
            host = FolderHost(call, options.out, tuple(offer.choices))
            with host.relay:
                plan = inviting.run(host)
        proposal_id, advice = plan.proposal_id, next_steps(_without_own(plan.proposal.edits, vacancy))
    with open_voter() as voter:
        if not vacancy.places:
            voter.accepts_unreviewed = is_accepted
            proposal_id = voter.propose(vacancy.edits(voter.roster_store(), now().wall_ms, ()))
            advice = "the others now run `assent member approve`, which asks for these words"
        voter.wait(lambda shown: shown.delivered, DELIVERY_S)
        report_outcome(call, voter, proposal_id.hex(), "proposed")
        if _has_only_air_gapped_voters(voter, edits):
            advice = "keep the newcomer's fingerprint, since the air-gapped signer will ask you to compare it"
    call.output.talk(advice)
    for old in moving:
        if vacancy.leaving[old.identity] is Exit.RETIRED:
            call.output.talk(_AFTER_MOVE.format(name=old.name))
    for name in offer.choices if options.air_gapped else ():
        call.output.talk(
            f"once `assent member list` waits for {name} to receive, run: assent offline export --to {name}"
        )
    if vacancy.own is not None:
        finish_proposing(call, datadir, roster_store, proposal_id)


def _has_only_air_gapped_voters(voter: Voter, edits: Edits) -> bool:
    roster = voter.roster_store().roster
    others = {
        node.name for node in roster.nodes if node.identity not in {*edits.removed, voter.roster_store().me}
    }
    return bool(others) and not roster.people and others.issubset(air_gapped_of(voter))


def _without_own(edits: Edits, vacancy: NodeVacancy) -> Edits:
    """Leave out the members that only take new keys on this device, since nobody has to connect to them yet."""
    invited = {seat.name for seat in vacancy.seats}
    return replace(edits, added=tuple(member for member in edits.added if member.name in invited))


def _unexplained_absences(call: Call, voter: Voter, edits: Edits) -> list[str]:
    return [name for name in disconnected_nodes(call, voter, edits) if name not in air_gapped_of(voter)]


def _old_phones(voter: Voter, vacancy: NodeVacancy) -> list[NodeEntry]:
    """Return the leaving nodes that are phones, or may be, since an approver's device cannot tell."""
    phones, nodes = phones_of(voter), voter.roster_store().history.nodes
    leaving = (nodes[key] for key, way in vacancy.leaving.items() if way is not Exit.RENEWED)
    return [node for node in leaving if node.name in phones or not isinstance(voter, NodeVoter)]


def _reviewed(
    call: Call, voter: Voter, offer: Offer, vacancy: NodeVacancy, moving: Sequence[NodeEntry]
) -> NodeEdits:
    """Check and show the change, and return it with trial keys and with the spares that the owner names.

    The phones in `moving` get a successor with the Android app.
    """
    talk, roster_store = call.output.talk, voter.roster_store()
    edits = vacancy.trial_edits(roster_store, now().wall_ms)
    voter.check(edits)
    reviewed = review(voter, edits)
    if not sys.stdin.isatty():
        raise UsageError(
            "this command needs a terminal, for the codes or the seed phrase", code="no-terminal"
        )
    talk("\n".join(("you propose to", *(f"  {one_line(line)}" for line in reviewed.lines))))
    wallets = {wallet_id: charter.name for wallet_id, charter in roster_store.charters.items()}
    for name, choice in offer.choices.items():
        rows = (f"  {one_line(line)}" for line in policy_lines(choice.policies, wallets))
        talk("\n".join((f"the new node {name} starts with {choice.origin}:", *rows)))
        for warning in choice.warnings:
            talk(f"warning: {warning}", Level.WARNING)
    assert reviewed.nodes is not None  # these are edits of nodes
    show_review(call.output, replace(reviewed, nodes=replace(reviewed.nodes, newcomers=())))
    for old in moving:
        if warnings := list(old_share_warnings(roster_store, old)):
            talk("warning: " + "\n".join(warnings), Level.WARNING)
    if vacancy.own is not None and (absent := _unexplained_absences(call, voter, edits)):
        talk(absence_warning(voter.shown().me, absent), Level.WARNING)
    return (
        replace(edits, spares=with_offered_spares(call, voter, edits).spares)
        if is_interactive(call, yes=False)
        else edits
    )
