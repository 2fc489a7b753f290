"""`assent store`: inspect, verify and rewrite a node's state store, the encrypted copy of its records."""

from __future__ import annotations

import click

from assent._device.state_store import NodeStore, store_error
from assent.cli.call import Call, common, passphrase_options

__all__ = ["store"]


@click.group()
def store() -> None:
    """Inspect, verify or rewrite this node's state store, the encrypted copy of its records."""


@store.command("show")
@common
@passphrase_options
def show(call: Call) -> None:
    """Show the location and size of the state store, the encrypted copy of this node's records."""
    contents = NodeStore(call.locate(), call.unlock).contents()
    rows = [
        f"state store {contents.where}, keyspace {contents.store_id}",
        f"  {contents.records} records in {contents.batches} batches, head {contents.head[:16]}",
        f"  {contents.objects} objects of this node, {contents.foreign_objects} of others",
    ]
    call.output.give(contents, "\n".join(rows))


@store.command("check")
@common
@passphrase_options
def check(call: Call) -> None:
    """Check that the state store (the encrypted copy of this node's records) is intact and current.

    If the node is stopped, the store is compared with the node's database. A running node keeps its database
    locked. In that case, the store is compared with the last upload that the node knows to have succeeded.
    """
    result = NodeStore(call.locate(), call.unlock).check(call.output.report)
    against = "this disk" if result.compared_with == "disk" else "what the running node confirmed"
    text = f"good: {result.records} records verified against {against}, {result.behind} behind"
    call.output.give(result, text if result.good else "")
    if result.finding is not None:
        raise store_error(result.finding.text)


@store.command("renew")
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
def renew(call: Call, *, yes: bool) -> None:
    """Rebuild the state store (the encrypted copy of this node's records) from the node's database.

    Use this if the store was lost, damaged or replaced by an older copy. Stop the node first. The command
    refuses to run if the store shows that the database is out of date.
    """

    def confirm(records: int) -> bool:
        question = f"Overwrite the state store with the {records} records on this disk?"
        return yes or not call.passphrase.asks or click.confirm(question, err=True)

    summary = NodeStore(call.locate(), call.unlock).renew(confirm, call.output.report)
    call.output.give(summary, f"state store {summary.where} holds {summary.records} records")
