"""`assent client standby` and `assent client take-over`: let another computer go on as the same client."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from assent._client.datadir.held_programs import RESUME_ADVICE
from assent._client.members.known import node_beside
from assent._device.directory.datadir import kdf_cost
from assent._device.recover.from_store import store_location
from assent._device.stores.client_store import ClientStore
from assent._device.stores.handover import read_handover
from assent._device.stores.standby import hand_over, prepare_standby
from assent._device.stores.takeover import NO_NODE, take_over_client
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.options import kdf_memory_option
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.emergency.store import location_options
from assent.events import Level
from cluster.errors import Refused, UsageError, one_line
from cluster.io.state_store.config import StoreLocation
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import read_private

__all__ = ["standby", "take_over"]

_PATH = click.Path(path_type=Path)


@click.command()
@common
@passphrase_options
@click.argument("file", type=_PATH, required=False)
@click.option(
    "--out", type=_PATH, help="On the writer: seal the client into this new file, and print its code."
)
@click.option(
    "--code-file", type=_PATH, help="Read the code from this private file instead of asking for it."
)
@click.option(
    "--store", default="", metavar="WHERE", help="This computer's way to the store (default: the writer's)."
)
@location_options
@kdf_memory_option
def standby(
    call: Call,
    *,
    file: Path | None,
    out: Path | None,
    code_file: Path | None,
    store: str,
    store_id: str,
    store_token_file: Path | None,
    store_ca_file: Path | None,
    kdf_memory: int | None,
) -> None:
    """Prepare another computer to take over this wallet's client, which must have a state store.

    Run it with --out on the computer that pays, and then with that FILE on the other one. The standby gets the
    client's key and settings, and nothing of a node.

    \b
    Examples:
      assent client standby --out office.standby
      assent client standby office.standby
    """
    if not store and (store_id or store_token_file or store_ca_file):
        raise UsageError("the options of a store need --store WHERE", code="missing-option")
    if out is not None and not (file or code_file or store):
        return _hand_over(call, out)
    if file is None or out is not None:
        raise UsageError(
            "give only --out FILE on the writer, and FILE on the standby", code="conflicting-options"
        )
    location = store_location(store, store_id, store_token_file, store_ca_file) if store else None
    return _prepare(call, file, _code(code_file), location, kdf_memory)


@click.command("take-over")
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@click.option(
    "--accept-loss", is_flag=True, help="Take even a log that is known to be outdated, and hold programs."
)
def take_over(call: Call, *, yes: bool, accept_loss: bool) -> None:
    """Make this standby the writer: the one computer that runs the client.

    Programs go on here with the same tokens and keys. The old writer need not answer; if it runs, it becomes a standby.

    \b
    Examples:
      assent client take-over
    """
    client = ClientStore(call.locate("client"), call.unlock)
    if node_beside(client.datadir) is None:
        call.output.report(NO_NODE)
    if call.passphrase.asks and not (yes or confirmed_by_user("Make this computer the writer? Type yes")):
        raise Refused("not confirmed, so nothing was changed", code="not-confirmed")
    result = take_over_client(client, call.output.report, accepts_loss=accept_loss)
    if result.held:
        call.output.talk(f"{result.held[0].describe()}. {RESUME_ADVICE}", Level.WARNING)
    if not result.service_running:
        call.output.talk("start its wallet service with `assent service run --background`")
    since = "already" if result.previous is None else f"in place of {one_line(result.previous)}"
    call.output.give(result, f"this computer is the writer of {result.client} {since}")


def _hand_over(call: Call, file: Path) -> None:
    code = hand_over(ClientStore(call.locate("client"), call.unlock), file, call.output.report)
    call.output.talk(
        f"Copy {file} to the other computer, and run `assent client standby {file.name}` there.\n"
        "Whoever has both the file and the code has this client, so do not send them together."
    )
    call.output.give({"file": str(file), "code": code}, f"code: {code}")


def _prepare(
    call: Call, file: Path, code: str, location: StoreLocation | None, kdf_memory: int | None
) -> None:
    def passphrase_of(node: DataDir | None) -> bytes:
        if node is None:
            return call.new_passphrase()
        passphrase, seed = call.open_seed(node)
        seed.wipe()
        return passphrase

    handover, cost = read_handover(file, code), kdf_cost(kdf_memory)
    made = prepare_standby(call.datadir, handover, location, passphrase_of, cost, call.output.report)
    call.output.talk(
        f"Delete {file} on both computers. If the writer is lost, run `assent client take-over` here."
    )
    call.output.give(made, f"this computer is a standby of {made.client}, with {made.records} records")


def _code(file: Path | None) -> str:
    if file is not None:
        return read_private(file).decode(errors="replace").strip().removeprefix("code:")
    if not sys.stdin.isatty():
        raise UsageError("cannot ask for the code without a terminal; use --code-file", code="missing-option")
    return str(click.prompt("Code", hide_input=True, err=True))
