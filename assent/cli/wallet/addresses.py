"""`assent address`: show or check an address, or mark addresses as used."""

from __future__ import annotations

import click

from assent._client.addresses.addresses import address_at, last_address, mark_used, process_address
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import owner_signer
from assent.cli.money.receive import hand_out, no_sync_option
from assent.events import Level
from assent.node import Node
from cluster.errors import ConfigError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from taproot import RECEIVE

__all__ = ["address"]

_MAX_INDEX = 2**31 - 1
_COUNT = click.IntRange(1, _MAX_INDEX)


@click.command()
@common
@passphrase_options
@click.argument("shown", metavar="[ADDRESS]", required=False)
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option("--new", is_flag=True, help="Show an address that has not been handed out yet (client only).")
@click.option(
    "--index",
    type=click.IntRange(0),
    help="Show the address at this index, or also look for ADDRESS there.",
)
@click.option(
    "--used",
    type=_COUNT,
    metavar="N",
    help=(
        "Mark the receiving addresses below index N as used. The wallet then also looks for coins at the "
        "addresses that follow N, up to the gap limit. For a client or node only."
    ),
)
@click.option(
    "--used-change", type=_COUNT, metavar="N", help="Mark the change addresses below index N as used."
)
@no_sync_option
def address(
    call: Call,
    *,
    shown: str | None,
    wallet: str,
    new: bool,
    index: int | None,
    used: int | None,
    used_change: int | None,
    no_sync: bool,
) -> None:
    """Show a receiving address, or check that ADDRESS is the wallet's.

    On a client, this repeats the last address that was handed out; `--new` hands out the next one.

    ADDRESS is looked for in each wallet, up to the gap limit and without a network. Exit code 4 means that it was
    not found there.

    A new wallet shows no address until each node's owner has verified a backup with `assent backup check`.

    \b
    Examples:
      assent address --new
      assent address --index 5
      assent address bc1p...
    """
    if shown is not None:
        if new or used or used_change:
            raise UsageError(
                "give ADDRESS without --new, --used or --used-change", code="conflicting-options"
            )
        _check(call, wallet, shown, index)
        return
    if new and index is not None:
        raise UsageError("give either --new or --index, not both", code="conflicting-options")
    if used or used_change:
        if new or index is not None:
            raise UsageError(
                "--used and --used-change cannot be combined with --new or --index; mark the "
                "addresses in a separate command",
                code="conflicting-options",
            )
        _mark_used(call, wallet, used or 0, used_change or 0)
        return
    datadir = call.locate("client")
    if read_config(datadir).is_client_or_viewer:
        text, index = _client_address(call, datadir, wallet, index, new=new, sync=not no_sync)
    elif new:
        raise UsageError("--new works only on a client; on a node, use --index", code="wrong-role")
    else:
        is_default = index is None
        text, index = process_address(datadir, wallet, index)
        if is_default:
            call.output.talk(
                "this address may have been handed out or paid; `assent receive` gives a new one",
                Level.WARNING,
            )
    call.output.give({"address": text, "index": index, "branch": RECEIVE}, text)


def _check(call: Call, wallet: str, shown: str, index: int | None) -> None:
    from assent._client.parsing.values import script_of
    from assent._device.checks.address_check import check_address  # imported late: it loads the signer

    if index is not None and index > _MAX_INDEX:
        raise UsageError(f"--index must be at most {_MAX_INDEX:,}", code="index-beyond-gap")
    datadir = call.locate("client")
    own = check_address(datadir, wallet, script_of(shown, datadir.network, "ADDRESS"), index, call.unlock)
    path = own.path
    if own.is_moved:
        call.output.talk(f"wallet {own.wallet} has been moved; do not send funds to it", Level.WARNING)
    kind = "receiving" if path.branch == RECEIVE else "change"
    facts = {"wallet": own.wallet, "address": own.address, "index": path.index, "branch": path.branch}
    call.output.give(
        {**facts, "is_watched": True, "is_moved": own.is_moved},
        f"{own.address} is {kind} address {path.index} of wallet {own.wallet}",
    )


def _client_address(
    call: Call, datadir: DataDir, wallet: str, index: int | None, *, new: bool, sync: bool
) -> tuple[str, int]:
    if index is not None:
        return address_at(datadir, wallet, index), index
    if not new and (last := last_address(datadir, wallet)):
        return last
    handed_out = hand_out(call, datadir, wallet, sync=sync, strict=False)
    return handed_out.address, handed_out.index


def _mark_used(call: Call, wallet: str, next_receive: int, next_change: int) -> None:
    datadir = call.locate()
    role = read_config(datadir).role
    if role in {"client", "viewer"}:
        window = mark_used(datadir, wallet, next_receive, next_change)
    elif role == "node":
        node = Node(datadir)
        window = node.use_addresses(wallet, next_receive, next_change, owner_signer(call, node))
        if (client := call.locate("client")).path != datadir.path:  # it hands out this device's addresses
            window = mark_used(client, wallet, next_receive, next_change)
    else:
        raise ConfigError(
            f"{datadir.path}: a {role} learns of used addresses from the nodes; run this command on a node or client",
            code="wrong-role",
        )
    call.output.talk("Run the same command on the wallet's other nodes and clients.")
    call.output.talk(
        "A watch-only wallet must scan as far: give Bitcoin Core "
        f"a range of {max(window.looked_for)}, or raise Sparrow's gap limit."
    )
    receive, change = window.looked_for
    text = f"wallet {window.wallet}: coins are looked for at the addresses below {receive}, and {change} for change"
    call.output.give(window, text)
