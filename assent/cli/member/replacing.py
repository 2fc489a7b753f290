"""Turns the arguments of `assent member replace` into the invitation of a node's or another member's successor."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

import click

from assent._client.members.roster_stores import known_roster_store
from assent._device.members.devices import node_named
from assent._device.members.node_changes import exit_of
from assent._device.members.node_vacancies import Offer, node_replacement, renewed_node
from assent._device.members.receivers import keeping_wallet
from assent._device.members.reviewing import phones_of
from assent._device.members.vacancies import replacement
from assent._device.members.voters import Voter
from assent._device.renewal.client_plan import planning_client, read_plan
from assent.cli.common.call import Call
from assent.cli.member.invitation import invite
from assent.cli.member.new_nodes import invite_nodes, node_options
from assent.cli.member.new_words import resume_exchange
from assent.cli.member.newcomer_options import NewcomerOptions, refuse_given
from assent.cli.member.repeats import confirm_if_repeated
from assent.cli.member.theft import answer_theft
from assent.cli.member.voting import is_interactive
from assent.events import Level
from cluster.admin.control.member_replies import MembersShown
from cluster.errors import StateError, UsageError
from cluster.features.pairing.protocol.admission.inviter import Vacancy
from cluster.process.party import own_identity_beside
from cluster.process.settings.config import read_config
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore

__all__ = ["Replacement", "run_replacement"]


@dataclass(frozen=True, slots=True)
class Replacement:
    """Who is replaced, and why. `successor` is the successor's name, or "" to keep the name."""

    names: tuple[str, ...]
    successor: str = ""
    lost: bool = False
    stolen: bool = False
    new_words: bool = False
    kdf_memory_mib: int | None = None
    retire: bool = False
    since: str = ""
    keys: str = ""


def run_replacement(call: Call, wish: Replacement, options: NewcomerOptions) -> None:
    """Invite the successors, and propose the exchange."""
    client = call.locate("client", may_be_pending=True)
    config = read_config(client)
    if wish.keys or (wish.new_words and config.role == "client" and wish.names == (config.name,)):
        _replace_client_key(call, wish, options)
        return
    refuse_given(
        {"--since": wish.since}, "needs --new-words --stolen, and the name of this computer's client"
    )
    if wish.new_words and not options.air_gapped and resume_exchange(call, call.locate()):
        return
    roster_store = known_roster_store(call.locate())
    confirm_if_repeated(call, roster_store, wish.names, "replace")
    if wish.new_words or any(node_named(roster_store, name) for name in wish.names):
        _replace_nodes(call, roster_store, wish, options)
    else:
        _replace_member(call, wish, options)


def _replace_client_key(call: Call, wish: Replacement, options: NewcomerOptions) -> None:
    from assent._device.members.client_proposal import read_keys
    from assent.cli.member.client_key import propose_keys, renew_client, theft_time

    options.check_not_for_nodes()
    given = {
        "--with": wish.successor,
        "--lost": wish.lost,
        "--retire": wish.retire,
        "--listen": options.listen,
        options.phone_option: options.is_phone,
        "--kdf-memory": wish.kdf_memory_mib,
        "a second name": wish.names[1:],
    }
    refuse_given(given, "does not go with a client's new key")
    if wish.keys:
        given = {"--new-words": wish.new_words, "--stolen": wish.stolen, "--since": wish.since}
        refuse_given(given, "belongs on the client's computer, and does not go with --keys")
        propose_keys(call, wish.names[0], read_keys(wish.names[0], wish.keys), options.spares)
        return
    refuse_given({"--since": wish.since and not wish.stolen}, "needs --stolen")
    stolen_ms = theft_time(wish.since, read_plan(call.locate("client"))) if wish.stolen else None
    if planning_client(call.locate()) is None:
        with suppress(StateError):  # a thief may have ruined the client's log
            confirm_if_repeated(call, known_roster_store(call.locate()), wish.names, "replace")
    renew_client(call, call.locate("client"), stolen_ms, options.spares)


def _replace_nodes(
    call: Call, roster_store: RosterStore, wish: Replacement, options: NewcomerOptions
) -> None:
    datadir, way = call.locate(), _exit_of(wish, options)
    renewed = (
        renewed_node(datadir, roster_store, wish.names) if wish.new_words and not options.air_gapped else None
    )
    others = [name for name in wish.names if renewed is None or name != renewed.name]
    if not others:
        given = {
            "--lost": wish.lost,
            "--stolen": wish.stolen,
            "--policy": options.policy,
            options.phone_option: options.is_phone,
        }
        refuse_given(given, "is for another node, and this one keeps its device and its policies")

    def offer_of(voter: Voter) -> Offer:
        if wish.stolen:  # first, since nothing may hold up the freeze
            answer_theft(call, voter, others)
        for_nodes, own = (
            node_options(call, options),
            own_identity_beside(datadir.beside("coordinator").database),
        )
        is_move = (
            options.app
            and way is Exit.RETIRED
            and not wish.new_words
            and set(others) <= set(phones_of(voter))
        )
        return node_replacement(
            voter,
            others,
            way,
            for_nodes,
            successor=wish.successor,
            renewed=renewed,
            own_coordinator=own,
            works=wish.retire or (is_move and _confirm_still_owned(call, others)),
        )

    invite_nodes(call, offer_of, options, wish.kdf_memory_mib)


def _confirm_still_owned(call: Call, phones: Sequence[str]) -> bool:
    """Ask whether the old phones are safe, and raise UsageError if not. Return False if nobody can be asked."""
    if not is_interactive(call, yes=False):
        return False
    for name in phones:
        question = f"Do you still have the old {name}, and has nobody else had it?"
        if not click.confirm(question, default=None, err=True):
            raise UsageError(
                f"repeat this command with --lost if nobody else can use {name}, and otherwise with --stolen, which "
                "also freezes its wallets",
                code="node-not-replaceable",
            )
    return True


def _exit_of(wish: Replacement, options: NewcomerOptions) -> Exit:
    way = exit_of(lost=wish.lost, stolen=wish.stolen)
    if wish.retire:
        others = {"--lost": wish.lost, "--stolen": wish.stolen, "--new-words": wish.new_words}
        refuse_given(others, "does not go with --retire")
    if wish.new_words and options.air_gapped:  # the old data directory still deals, and a new one joins
        refuse_given(
            {"--lost": wish.lost, "--stolen": wish.stolen}, "does not go with --new-words --air-gapped"
        )
        return Exit.RENEWED
    return way


def _replace_member(call: Call, wish: Replacement, options: NewcomerOptions) -> None:
    options.check_not_for_nodes()
    refuse_given({"--retire": wish.retire}, "is only for a node")

    def vacancy_of(shown: MembersShown, roster_store: RosterStore) -> Vacancy:
        vacancy = keeping_wallet(replacement(shown, wish.names, wish.successor, options.listen), roster_store)
        if wish.stolen:
            advice = f"run `assent member suspend {' '.join(wish.names)}` on every node now (on a phone, use Members)"
            call.output.talk(f"warning: the thief can act until this change counts; {advice}", Level.WARNING)
        return vacancy

    invite(call, vacancy_of, options)
