"""`assent payees`: the names by which the wallet pays, and the destinations in the nodes' policies."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import click

from assent._client.approver.policies import read_policies
from assent._client.payees.forgetting import forget_payee
from assent._client.relayed.connection import ServiceConnection
from assent._client.syncing.state import open_wallet
from assent._device.policies.policies import active_texts
from assent._device.policies.profile_files import profile_of
from assent.cli.approver_reader import reading
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.known_wallet import known_wallet
from assent.cli.money.options import is_approver, is_relayed, wallet_option, watching
from assent.cli.policy.at_approver import warn_of_gaps
from assent.events import Level
from assent.phone.lists import payee_names
from cluster.admin.policy.node_policies import NotShown
from cluster.admin.policy.policy_payees import NamedProfile, PolicyPayee, policy_payees, readable_profiles
from cluster.errors import PeerError, Refused, StateError, one_line
from cluster.process.settings.config import read_config
from cluster.protocol.requests.service.list_payloads import GetNames, NamesShown

__all__ = ["payees"]


@click.command()
@common
@passphrase_options
@wallet_option
@click.option(
    "--forget",
    metavar="PAYEE",
    help="Forget the wrong payee with this address or name: it loses its label, and counts as never paid.",
)
def payees(call: Call, *, wallet: str, forget: str | None) -> None:
    """List the payees' names, and the destinations in the policies with the rules that name them.

    A node reads its own policy. An approver's device asks every node, which needs the passphrase. A viewer, or a
    client without a node, lists only its own names.

    \b
    Examples:
      assent payees
      assent payees --forget bc1q...
    """
    if forget is not None:
        _forget(call, wallet, forget)
    elif is_approver(call):
        with reading(call, wallet) as reader:
            shown = read_policies(reader.connection, reader.wallet)
            profiles = readable_profiles(shown)
            names = _fetched(call, lambda: reader.ask(GetNames(), NamesShown), is_needed=not profiles)
        _print(call, names, profiles, shown.missing)
        warn_of_gaps(call.output, shown)
    elif is_relayed(call):
        service = ServiceConnection.open(call.locate(), wallet)
        profiles = _own_profile(call, service.wallet.charter.name)
        names = _fetched(call, lambda: service.ask(GetNames(), NamesShown), is_needed=not profiles)
        _print(call, names, profiles)
    else:
        with watching(call, wallet) as synced:
            names = payee_names(synced)
        _print(call, names, _own_profile(call, synced.known.wallet.charter.name))


def _forget(call: Call, wallet: str, payee: str) -> None:
    datadir = call.locate("client")
    with open_wallet(call.output.report, datadir, known_wallet(datadir, wallet)) as opened:
        forgotten = forget_payee(opened, datadir, payee)
    call.output.give(forgotten, f"{forgotten.address} is forgotten; the books keep its payments")
    advice = f"assent policy disallow {forgotten.address}"
    call.output.talk(
        f"Nodes and approvers keep their own records. If it is a thief's address, also run `{advice}`."
    )


def _fetched(call: Call, fetch: Callable[[], NamesShown], *, is_needed: bool) -> NamesShown | None:
    try:
        return fetch()
    except (PeerError, Refused) as error:
        if is_needed:
            raise
        call.output.talk(f"the client's names are left out: {error}", Level.WARNING)
        return None


def _own_profile(call: Call, wallet: str) -> list[NamedProfile]:
    datadir = call.locate()
    config = read_config(datadir)
    if config.role != "node":
        return []
    try:
        texts = active_texts(datadir, wallet)
    except StateError as error:
        call.output.talk(f"this node's policy is left out: {error}", Level.WARNING)
        return []
    return [NamedProfile(config.name, profile_of(texts), f"{texts.text}\n{texts.base}")]


def _print(
    call: Call, names: NamesShown | None, profiles: Sequence[NamedProfile], missing: Sequence[NotShown] = ()
) -> None:
    listed = policy_payees(profiles)
    facts = {
        "names": names and [{"address": payee.address, "name": payee.name} for payee in names.names],
        "names_left_out": names.left_out if names else 0,
        "nodes": [profile.node for profile in profiles],
        "in_policies": listed,
        "missing": missing,
    }
    call.output.give(facts, "\n".join(_lines(names, listed)) or "no payee is known")


def _lines(names: NamesShown | None, listed: Sequence[PolicyPayee]) -> Iterator[str]:
    if names and names.names:
        yield "names at the client:"
        yield from (f"  {payee.address}  “{one_line(payee.name)}”" for payee in names.names)
    if names and names.left_out:
        yield f"  and {names.left_out:,} more, which `assent labels` lists there"
    if listed:
        yield "in the policies:"
    for payee in listed:
        yield f"  {one_line(payee.to)}"
        for use in payee.uses:
            name = f", as “{use.name}”" if use.name else ""
            yield one_line(f"    at {', '.join(use.nodes)}{name}: {', '.join(use.rules)}")
