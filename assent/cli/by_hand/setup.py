"""`assent init` and `assent roster`: set up a cluster by hand, one party at a time."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import click

from assent._device.directory.datadir import kdf_cost
from assent._device.directory.roster import (
    accept_roster,
    build_roster,
    device_history,
    fingerprint_of,
    read_history,
    roster_in,
)
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.options import kdf_memory_option, roster_compared_option
from assent.cli.common.output import words_table
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.common.seed_phrase import show_words
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import FIRST_ROLES
from cluster.protocol.members.describing import epoch_fingerprint
from cluster.protocol.roster.roster import Roster

__all__ = ["init", "roster"]


@click.command()
@common
@passphrase_options
@click.option(
    "--role",
    type=click.Choice(FIRST_ROLES),
    required=True,
    help="What this member does: a node signs, a coordinator relays, a client requests "
    "payments, a person approves them.",
)
@click.option(
    "--name",
    required=True,
    help="Name of this member in the roster: up to 31 characters from a-z, 0-9 and -.",
)
@click.option(
    "--listen",
    default="",
    help="Address at which the other members connect, as tcp://HOST:PORT. For a coordinator only.",
)
@click.option(
    "--bind",
    default="",
    help=(
        "Local address to listen on, if it differs from the public address given with --listen. For a "
        "coordinator only."
    ),
)
@click.option(
    "--quorum-role",
    "quorum_roles",
    multiple=True,
    help=(
        "Role by which policies refer to this node, such as home or phone (default: the node's name). For "
        "a node only."
    ),
)
@click.option(
    "--person-role",
    "person_roles",
    multiple=True,
    help="Role by which policies refer to this approver, such as treasurer (repeatable). For --role person only.",
)
@click.option(
    "--person",
    default="",
    help=(
        "Name of the approver who uses this client, so that they cannot approve their own payments. For a "
        "client only."
    ),
)
@click.option(
    "--policy", type=click.Path(path_type=Path), help="File with the node's initial policy. For a node only."
)
@click.option(
    "--anchor",
    default="",
    help=(
        "Create an anchor file at this path, ideally on another disk. It detects restored backups of the "
        "data directory, so after a restart the node can sign without waiting for the other nodes. For a "
        "node only."
    ),
)
@kdf_memory_option
def init(call: Call, *, kdf_memory: int | None, **options: Any) -> None:
    """Create the data directory and keys for one cluster member.

    This also writes the member's public keys to public.json, which `assent roster build` needs. The seed phrase
    is shown only once. Write it down, and keep each wallet's backup with it, or it restores nothing.

    \b
    Examples:
      assent init --role node --name home --policy home.yaml
      assent init --role coordinator --name relay --listen tcp://192.168.1.10:7711
    """
    from assent._device.directory.new_party import PartyOptions, create_party

    party = create_party(
        call.datadir,
        PartyOptions(network=call.network or "regtest", **options),
        kdf_cost(kdf_memory),
        new_passphrase=call.new_passphrase,
        show_seed=partial(show_words, call),
        progress=call.output.report,
    )
    call.output.talk("Send this public part to the person who runs `assent roster build`:")
    call.output.give(party, party.public_part)
    if call.passphrase.asks:
        from assent.cli.notify import offer_notifications

        offer_notifications(call, DataDir(Path(party.datadir).parent, party.network))


@click.group()
def roster() -> None:
    """Build, show or accept the roster, which lists the cluster's parties and their public keys."""


@roster.command("build")
@common
@click.option("--out", type=click.Path(path_type=Path), required=True, help="The roster file to create.")
@click.argument("parts", nargs=-1, required=True, type=click.Path(path_type=Path))
def roster_build(call: Call, *, out: Path, parts: tuple[Path, ...]) -> None:
    """Build the cluster's roster from its members' public keys.

    PARTS are the public.json files that `assent init` wrote, one for each member. Afterwards, each member must
    run `assent roster accept`.
    """
    built = build_roster(parts, out)
    call.output.talk(f"Now each party runs: assent roster accept {out}")
    _give_roster(call, built, {"file": str(out)})


@roster.command("show")
@common
@click.argument("file", type=click.Path(path_type=Path), required=False)
def roster_show(call: Call, *, file: Path | None) -> None:
    """Show a roster's members and its fingerprint.

    FILE is a roster file, or a wallet backup, which contains the roster. Without FILE, show this device's.

    Once the members have changed, the epoch has a fingerprint too. Devices with the same one know the same
    newest change.
    """
    history = device_history(call.locate()) if file is None else read_history(file)
    epoch_words = epoch_fingerprint(history) if history.links else ()
    _give_roster(call, roster_in(history), {"file": str(file or "")}, epoch_words)


@roster.command("accept")
@common
@roster_compared_option
@click.argument("file", type=click.Path(path_type=Path))
def roster_accept(call: Call, *, file: Path, yes: bool) -> None:
    """Adopt the roster in FILE as this device's list of cluster members.

    The command shows the roster's fingerprint, and asks you to confirm that every other member sees the same
    one.
    """

    words: tuple[str, ...] = ()

    def confirm(proposed: Roster) -> bool:
        nonlocal words
        if yes:
            return True
        words = fingerprint_of(proposed)
        call.output.talk(_roster_text(proposed, words))
        return confirmed_by_user("Do all parties see this same fingerprint? Type yes")

    accepted = accept_roster(call.locate(), file, confirm)
    _give_roster(call, accepted, {"file": str(file), "accepted": True}, words=words)


def _give_roster(
    call: Call,
    shown: Roster,
    more: dict[str, str | bool],
    epoch_words: tuple[str, ...] = (),
    *,
    words: tuple[str, ...] = (),
) -> None:
    """Print a roster. Pass its fingerprint as `words` if that is known, because it takes a second to compute."""
    words = words or fingerprint_of(shown)
    text = _roster_text(shown, words)
    if epoch_words:
        text += f"\nthe fingerprint of epoch {shown.epoch}:\n{words_table(epoch_words)}"
    call.output.give(
        {
            **more,
            "network": shown.network,
            "cluster_id": shown.cluster_id.hex(),
            "epoch": shown.epoch,
            "nodes": [{"name": node.name, "role": node.role} for node in shown.nodes],
            "coordinators": [
                {"name": entry.name, "endpoint": entry.endpoint} for entry in shown.coordinators
            ],
            "clients": [{"name": client.name, "person": client.person} for client in shown.clients],
            "people": [{"name": person.name, "roles": list(person.roles)} for person in shown.people],
            "viewers": [{"name": viewer.name} for viewer in shown.viewers],
            "former": [{"name": entry.name} for entry in shown.former],
            "words": list(words),
            "epoch_words": list(epoch_words) or None,
        },
        text,
    )


def _roster_text(shown: Roster, words: tuple[str, ...]) -> str:
    rows = [f"cluster {shown.cluster_id.hex()[:16]} on {shown.network}, epoch {shown.epoch}"]
    rows += [f"  node         {node.name} (role {node.role})" for node in shown.nodes]
    rows += [f"  coordinator  {entry.name} at {entry.endpoint}" for entry in shown.coordinators]
    rows += [
        f"  client       {entry.name}{f' (device of {entry.person})' if entry.person else ''}"
        for entry in shown.clients
    ]
    rows += [f"  person       {entry.name} ({', '.join(entry.roles) or 'no role'})" for entry in shown.people]
    rows += [f"  viewer       {entry.name}" for entry in shown.viewers]
    rows += [f"  removed      {entry.name}" for entry in shown.former]
    rows += ["its fingerprint, to be compared by all parties:", words_table(words)]
    return "\n".join(rows)
