"""The dialogues of `assent member add --as node` and `replace NODE`, with or without --new-words."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from assent._client.boards import known_board
from assent._device import renewal
from assent._device.locating import SUCCESSOR
from assent._device.members.inviting import Inviting, phone_gateway
from assent._device.members.node_vacancies import NodeOptions, Offer
from assent._device.members.reviewing import absent_nodes, review
from assent._device.members.starting_policies import check_needs_no_clock, policy_lines
from assent._device.members.voters import DELIVERY_S, Voter
from assent._device.processes import in_background, stop_device
from assent._device.profile_files import read_profile_files
from assent._device.system_services.installing import is_installed
from assent.cli.call import Call
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.member.invitation import TerminalHost, next_steps
from assent.cli.member.newcomer_options import NewcomerOptions, refuse_given
from assent.cli.member.screens import show_review
from assent.cli.member.voting import (
    acknowledge,
    as_voter,
    is_interactive,
    report_outcome,
    with_offered_spares,
)
from assent.cli.output import words_table
from assent.cli.owner import confirm
from assent.events import Level
from cluster.admin.member_checks import spare_keys
from cluster.errors import UsageError, one_line
from cluster.joining.admission.vacancies import NodeVacancy
from cluster.members.board import Board
from cluster.members.describing import fingerprint
from cluster.members.statements import NodeEdits
from cluster.messages.codec import encode
from cluster.process.config import read_config
from cluster.process.device_connection import now
from cluster.process.party import own_identity_beside
from cluster.roster.roster import digest
from cluster.storage.datadir import DataDir

__all__ = ["invite_nodes", "node_options", "renewal_note"]

_KEPT_KEYS = (
    "note: this device's client and coordinator keep their keys, which follow from the OLD seed phrase, so the new one "
    "does not restore them; if they are lost, `assent member replace` replaces them"
)


def node_options(call: Call, options: NewcomerOptions) -> NodeOptions:
    """Check the options for new nodes, and read their policy's file."""
    is_air_gapped, policy = options.air_gapped, options.policy
    if is_air_gapped:
        refuse_given(
            {"--listen": options.listen, "--phone": options.is_phone}, "does not go with --air-gapped"
        )
    texts = None if policy is None else read_profile_files(policy, None, call.locate().network)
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
        shown, board = voter.shown(), voter.board()
        gateway = phone_gateway(datadir, options.phone_link) if options.is_phone else None
        vacancy = dataclasses.replace(offer.vacancy, spares=spare_keys(shown, options.spares))
        edits = _reviewed(call, voter, offer, vacancy)
        is_accepted = acknowledge(call, board, edits, is_given=options.accept_unreviewed)
    vacancy = dataclasses.replace(vacancy, spares=edits.spares)
    call.output.interruption_advice = "`assent member list` shows whether the change was proposed"
    if vacancy.own is not None:
        vacancy = _with_successor(call, datadir, vacancy, kdf_memory_mib)
    if vacancy.places:
        inviting = Inviting(
            datadir,
            board,
            vacancy,
            shown.older_coordinators,
            open_voter,
            call.unlock,
            is_accepted,
            options.air_gapped,
        )
        plan = inviting.run(TerminalHost(call, gateway, is_several=len(vacancy.places) > 1, is_of_nodes=True))
        proposal_id, advice = plan.proposal_id, next_steps(plan.proposal.edits)
    with open_voter() as voter:
        if not vacancy.places:
            voter.accepts_unreviewed = is_accepted
            proposal_id = voter.propose(vacancy.edits(voter.board(), now().wall_ms, ()))
            advice = "the others now run `assent member approve`, which asks for these words"
        voter.wait(lambda shown: shown.delivered, DELIVERY_S)
        report_outcome(call, voter, proposal_id.hex(), "proposed")
    call.output.talk(advice)
    for name in offer.choices if options.air_gapped else ():
        call.output.talk(
            f"once `assent member list` waits for {name} to receive, run: assent offline export --to {name}"
        )
    if vacancy.own is not None:
        _finish_renewal(call, datadir, board, proposal_id)


def _reviewed(call: Call, voter: Voter, offer: Offer, vacancy: NodeVacancy) -> NodeEdits:
    """Check and show the change, and return it with trial keys and with the spares that the owner names."""
    talk, board = call.output.talk, voter.board()
    edits = vacancy.trial_edits(board, now().wall_ms)
    voter.check(edits)
    reviewed = review(voter, edits)
    if not sys.stdin.isatty():
        raise UsageError(
            "this command needs a terminal, for the codes or the seed phrase", code="no-terminal"
        )
    talk("\n".join(("you propose to", *(f"  {one_line(line)}" for line in reviewed.lines))))
    wallets = {wallet_id: charter.name for wallet_id, charter in board.charters.items()}
    for name, choice in offer.choices.items():
        rows = (f"  {one_line(line)}" for line in policy_lines(choice.policies, wallets))
        talk("\n".join((f"the new node {name} starts with {choice.origin}:", *rows)))
        for warning in choice.warnings:
            talk(f"warning: {warning}", Level.WARNING)
    assert reviewed.nodes is not None  # these are edits of nodes
    show_review(call.output, replace(reviewed, nodes=replace(reviewed.nodes, newcomers=())))
    if vacancy.own is not None and (absent := absent_nodes(voter, edits)):
        talk(
            f"warning: {', '.join(absent)} must receive a new share too, and is not connected; if it is lost, "
            "stop here and replace it in the same change: "
            f"`assent member replace {voter.shown().me} {absent[0]} --new-words --lost`",
            Level.WARNING,
        )
    return (
        replace(edits, spares=with_offered_spares(voter, edits).spares)
        if is_interactive(call, yes=False)
        else edits
    )


def _with_successor(
    call: Call, datadir: DataDir, vacancy: NodeVacancy, kdf_memory_mib: int | None
) -> NodeVacancy:
    assert vacancy.own is not None  # checked by the caller
    owner = TerminalOwner(call)
    if any(datadir.beside(role).config_file.exists() for role in ("client", "coordinator")):
        call.output.talk(_KEPT_KEYS)
    if read_config(datadir).state_store is not None:
        call.output.talk(
            "warning: the new node starts without a state store; set one up again", Level.WARNING
        )
    confirm(
        call,
        "Make a new seed phrase, propose this change, and restart this device?",
        "not proposed",
        skip=False,
    )
    call.keep_passphrase(datadir).wipe()
    if datadir.beside(SUCCESSOR).seed_file.exists():
        call.output.talk("the seed phrase that you wrote down at the last attempt is used again")
    keys = renewal.make_successor(
        datadir, vacancy.own.seats, call.passphrase.kept[0], owner.record_seed_phrase, kdf_memory_mib
    )
    return dataclasses.replace(vacancy, own_keys=keys)


def _finish_renewal(call: Call, datadir: DataDir, board: Board, proposal_id: bytes) -> None:
    talk = call.output.talk
    talk(f"\n{words_table(fingerprint(proposal_id, digest(encode(board.history.first))))}\n")
    talk(
        "KEEP BOTH seed phrases for now. `assent run` changes over by itself once the change counts, and "
        "`assent member list` shows these words again, and says when the old phrase may be destroyed.",
        Level.WARNING,
    )
    if is_installed(datadir):
        talk(
            "For that, run `assent service install --force` again now, and restart the service.",
            Level.WARNING,
        )
        return
    # Only a run that began with a successor keeps the passphrase, which it needs to start it.
    stop_device(datadir)
    in_background(call.output.report, datadir, call.passphrase.kept[0])
    talk("this device has been restarted, and runs in the background; leave it running")


def renewal_note(datadir: DataDir) -> str:
    """Return how far this device's change to a new seed phrase has got, or "" if there is none."""
    if state := renewal.retirement(datadir):
        return state.describe()
    place = datadir.beside(SUCCESSOR)
    if not place.seed_file.exists():
        return ""
    board, key = known_board(datadir), own_identity_beside(place.database)
    if key in board.history.current.nodes.present:
        return "the new seed phrase counts; if this stays, restart this device with `assent stop` and `assent run`"
    for change in board.open.values():
        if any(new.entry.identity == key for new in change.body.edits.nodes):
            words = fingerprint(change.id, digest(encode(board.history.first)))
            return f"KEEP BOTH seed phrases; approvers are asked for these words:\n\n{words_table(words)}"
    return "no open change names this device's new seed phrase; `assent member replace NAME --new-words` proposes it"
