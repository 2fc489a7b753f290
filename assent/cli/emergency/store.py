"""`assent store`: choose, verify, rewrite and leave a state store, the encrypted copy of a node's or client's log."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path

import click
from msgspec import to_builtins

from assent._client.datadir.held_programs import RESUME_ADVICE
from assent._client.keeping import uses_store
from assent._device.recover.from_store import store_location
from assent._device.stores.client_store import ClientStore, unsettled_acts
from assent._device.stores.server_checks import warn_of_server
from assent._device.stores.state_store import StoreSummary, store_error
from assent._device.stores.using import renew_stores, stores_of, use_on_device
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.prompts import confirmed_by_user
from assent.events import Level
from cluster.admin.dates import local_date
from cluster.errors import Refused

__all__ = ["location_options", "store"]

_LEAVING = (
    "Without its store this client cannot tell whether a standby has taken over, and no standby learns what it\n"
    "pays. Make sure that no other copy of it runs. Programs and queued payments will be held.\n"
    "A running wallet service restarts itself, so its HTTP API is away for some seconds."
)

_only = click.option(
    "--only",
    type=click.Choice(["node", "client"]),
    help="Act only for this device's node, or only for its client.",
)
_yes = click.option("--yes", is_flag=True, help="Do not ask for confirmation.")


def location_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options that go with a store's directory or URL."""
    path = click.Path(path_type=Path)
    for option in (
        click.option("--store-ca-file", type=path, help="The CA certificate file of a VSS server."),
        click.option(
            "--store-token-file", type=path, help="A private file with a VSS server's access token."
        ),
        click.option(
            "--store-id", default="", help="The id of the records in the store (default: from the seed)."
        ),
    ):
        command = option(command)
    return command


@click.group()
def store() -> None:
    """Keep an encrypted copy of the records of this device's node and client in a state store."""


@store.command("use")
@common
@passphrase_options
@click.argument("where")
@_only
@location_options
def use(
    call: Call,
    where: str,
    only: str | None,
    store_id: str,
    store_token_file: Path | None,
    store_ca_file: Path | None,
) -> None:
    """Test a state store, and turn it on for this device. It may be running.

    WHERE is a directory, or the URL of PostgreSQL or of a Versioned Storage Service (VSS) server. A node and a client
    never share a login, so on a device with both, a login goes to the client unless you give --only node.
    A new store in PostgreSQL needs a verified certificate, a local socket or a tunnel, and fsync or a replica.
    Run this again to move to another store, or to follow the same one to a new address.

    \b
    Examples:
      assent store use /mnt/nas/assent-store
      assent store use postgresql://wallet@db.example/assent
      assent store use postgresql://home@db.example/assent --only node
    """
    location = store_location(where, store_id, store_token_file, store_ca_file)
    used = use_on_device(call.locate(), location, only, call.keep_passphrase, call.output.report)
    lines = [f"the node copies its records to {used.where}"] if used.node else []
    if used.client is not None:
        lines.append(
            f"{used.where} holds the client's {used.client.records} records; this is the {used.role}"
        )
    call.output.give(used, "\n".join(lines))


@store.command("leave")
@common
@passphrase_options
@_yes
def leave(call: Call, *, yes: bool) -> None:
    """Let this device's client go on without its state store, which may be down.

    Programs and queued payments are then held until `assent service resume`. The way back is `assent store use`.
    """
    client = ClientStore(call.locate("client"), call.unlock)
    if has_store := uses_store(client.datadir):
        call.output.talk(_LEAVING, Level.WARNING)
        if not (yes or confirmed_by_user("Go on without the store? Type yes")):
            raise Refused("not confirmed, so nothing was changed", code="not-confirmed")
    untold = client.leave(call.output.report)
    if has_store:
        call.output.talk(RESUME_ADVICE)
    call.output.give({"left": has_store, "untold": untold}, "this client uses no state store")


@store.command("forget")
@common
@passphrase_options
@_yes
def forget(call: Call, *, yes: bool) -> None:
    """Stop trying to tell a former state store that this client has left it, because that store is gone for good."""

    def confirm(where: str) -> bool:
        call.output.talk(
            f"If {where} ever answers again, a standby that still names it can take over there and pay keys again.",
            Level.WARNING,
        )
        return yes or confirmed_by_user("Is it gone for good? Type yes")

    gone = ClientStore(call.locate("client"), call.unlock).forget(confirm, call.output.report)
    lines = [f"forgot {where}" for where in gone]
    call.output.give({"forgotten": gone}, "\n".join(lines) or "no former store waits to be told")


@store.command("unsettled")
@common
@click.option("--clear", is_flag=True, help="Empty the list, once you have settled everything at the writer.")
def unsettled(call: Call, *, clear: bool) -> None:
    """List what this computer's client did that the store's log lacked."""
    acts = unsettled_acts(call.locate("client"), clears=clear)
    lines = [f"{local_date(act.at_ms, with_zone=True)}  {act.text}" for act in acts]
    call.output.give(
        {"acts": to_builtins(acts), "cleared": clear}, "\n".join(lines) or "nothing is unsettled"
    )


@store.command("show")
@common
@passphrase_options
@_only
def show(call: Call, only: str | None) -> None:
    """Show the location and size of the state store of this device's node, and that of its client."""
    results = {
        role: own.contents() for role, own in stores_of(call.locate(), only, call.keep_passphrase).items()
    }
    lines = []
    for role, contents in results.items():
        lines += [
            f"state store {contents.where}, keyspace {contents.store_id}",
            f"  {contents.records} records in {contents.batches} batches, head {contents.head[:16]}",
            f"  {contents.objects} objects of this {role}, {contents.foreign_objects} of others",
        ]
    _give(call, results, lines)


@store.command("check")
@common
@passphrase_options
@_only
def check(call: Call, only: str | None) -> None:
    """Check that the state stores of this device's node and client are intact and current.

    If the node is stopped, its store is compared with its database. A running node keeps its database
    locked. In that case, the store is compared with the last upload that the node knows to have succeeded.
    A client's writer also tests that the store takes a write; a standby only reads.
    """
    stores = stores_of(call.locate(), only, call.keep_passphrase)
    results = {role: own.check(call.output.report) for role, own in stores.items()}
    for own in stores.values():
        warn_of_server(own.datadir, call.output.report)
    lines = []
    for role, result in results.items():
        against = "this disk" if result.compared_with == "disk" else "what the running node confirmed"
        if result.good:
            lines.append(
                f"good: {_records(role, result.records)} verified against {against}, {result.behind} behind"
            )
    _give(call, results, lines)
    if findings := [result.finding.text for result in results.values() if result.finding]:
        raise store_error("; ".join(findings))


@store.command("renew")
@common
@passphrase_options
@_only
@_yes
def renew(call: Call, only: str | None, *, yes: bool) -> None:
    """Rebuild the state stores of this device's node and client from their databases.

    Use this if a store was lost, damaged or replaced by an older copy. Stop a node first; a client may run. If both
    have a store, one that is good is left alone. The command refuses if the store has records that this disk lacks.
    """

    def confirm(records: int) -> bool:
        question = f"Overwrite the state store with the {records} records on this disk?"
        return yes or not call.passphrase.asks or click.confirm(question, err=True)

    results = renew_stores(stores_of(call.locate(), only, call.keep_passphrase), confirm, call.output.report)
    lines = [
        f"state store {held.where} holds {_records(role, held.records)}" for role, held in results.items()
    ]
    _give(call, results, lines)


def _records(role: str, count: int) -> str:
    return f"{count} records" if role == "node" else f"{count} records of the client"


def _give(call: Call, results: Mapping[str, StoreSummary], lines: list[str]) -> None:
    """Print the node's result, or else the client's. The client's is also under `client`."""
    fields = to_builtins(results.get("node") or results["client"])
    if "client" in results:
        fields["client"] = to_builtins(results["client"])
    call.output.give(fields, "\n".join(lines))
