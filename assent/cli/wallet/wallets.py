"""`assent wallet` and `assent descriptor`: create wallets, and show or verify their public data."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path

import click

from assent._client.datadir.wallet_list import list_wallets
from assent._client.datadir.wallets import known_thresholds, scan_advice, shown_wallet, verify_descriptor
from assent._client.syncing.chain_position import chain_position
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.options import (
    key_index_option,
    keygen_expires_option,
    keygen_timeout_option,
    members_option,
)
from assent.cli.member.options import spare_option, threshold_option, unreviewed_option, yes_option
from assent.cli.wallet.wallet_list import wallets
from assent.cli.wallet.wallet_move import move
from assent.events import Level
from cluster.devices.charter_text import Template
from cluster.errors import UsageError
from cluster.process.settings.config import read_config
from cluster.protocol.wallets.charter import FROST_SCHEME, MUSIG2_SCHEME
from cluster.protocol.wallets.charter_summary import charter_lines, leaf_warnings, participant_names
from taproot import RECEIVE, PublicWallet, WalletPath, WalletPolicy, wallet_policy, without_musig

__all__ = ["descriptor", "wallet"]

_FORMATS = ("words", "core", "descriptor", "bip388")

_wallet_option = click.option("--wallet", required=True, metavar="NAME", help="The old wallet.")


# `assent wallet retire` and `assent wallet reopen`: stop handing out a wallet's addresses, or go on.


@click.command(short_help="Mark a wallet as moved, so that its addresses are no longer handed out.")
@common
@passphrase_options
@_wallet_option
def retire(call: Call, *, wallet: str) -> None:
    """Mark a wallet as moved, so that its addresses are no longer handed out. It can still pay.

    A node's mark cannot be undone. Once two of the wallet's nodes have marked it, every client and till stops.
    On a client or till, it stops only that one. Nodes mark a wallet by themselves when `assent wallet move` makes its
    successor, but not after --to.

    \b
    Examples:
      assent wallet retire --wallet savings
    """
    from assent._client.moving.retiring import retire_wallet
    from assent.cli.common.owner import owner_signer
    from assent.node import Node

    datadir = call.locate()
    if read_config(datadir).role == "node":
        node = Node(datadir)
        node.mark_moved(wallet, owner_signer(call, node))
        if (client := call.locate("client")).path != datadir.path:  # it hands out this device's addresses
            retire_wallet(client, wallet)
        text = (
            f"this node has marked wallet {wallet} as moved; other clients and tills stop once two nodes have"
        )
    else:
        retire_wallet(datadir, wallet)
        text = f"this device hands out no more addresses of wallet {wallet}"
    call.output.give({"wallet": wallet, "is_moved": True}, text)


@click.command(short_help="Hand out addresses of a moved wallet again, on this client or till.")
@common
@passphrase_options
@_wallet_option
def reopen(call: Call, *, wallet: str) -> None:
    """Hand out addresses of a moved wallet again, on this client or till only.

    Do this only if no share of the wallet was stolen. `assent wallet retire` on this client or till undoes it.

    \b
    Examples:
      assent wallet reopen --wallet savings
    """
    from assent._client.moving.retiring import reopen_wallet
    from assent.cli.common.client import client_datadir

    reopen_wallet(client_datadir(call), wallet)
    call.output.talk("whoever has enough of its old shares can spend what is paid to it", Level.WARNING)
    call.output.give({"wallet": wallet}, f"this device hands out addresses of wallet {wallet}")


# `assent wallet refresh`. The work is imported late, so that the other wallet commands start fast.


@click.command(short_help="Deal new shares of the same key to the same nodes.")
@common
@passphrase_options
@click.option("--wallet", default="", help="Wallet name (default: every wallet that can get new shares).")
@threshold_option
@spare_option
@unreviewed_option
@yes_option
def refresh(
    call: Call, *, wallet: str, threshold: int, spares: tuple[str, ...], accept_unreviewed: bool, yes: bool
) -> None:
    """Propose to deal new shares of the same key to the same nodes. Run this on a node or an approver's device.

    The addresses stay. It changes the threshold, makes a share that leaked without its seed phrase useless beside the
    new ones, and restarts a change of nodes that is stuck. The other owners then run `assent member approve`.

    Old seed phrases and an old backup give the old shares for ever, so as many of them as the old threshold still
    spend everything. After a theft, use `assent wallet move`.

    \b
    Examples:
      assent wallet refresh
      assent wallet refresh --wallet savings --threshold 3
    """
    from assent._device.members.node_changes import Cluster, refreshment
    from assent.cli.member.voting import as_voter, propose

    with as_voter(call) as voter:
        edits = refreshment(Cluster.at(voter), wallet, threshold, spares)
        propose(call, voter, edits, yes=yes, accept_unreviewed=accept_unreviewed)


@click.command()
@common
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option(
    "--plain",
    is_flag=True,
    help=(
        "Write each `musig()` key as its BIP 328 xpub, and the receive and change descriptors on a line each, "
        "for software such as BDK. The addresses are the same."
    ),
)
def descriptor(call: Call, *, wallet: str, plain: bool) -> None:
    """Print the wallet's output descriptor, with key origin and checksum.

    Import it into Bitcoin Core or Sparrow to create a watch-only wallet. Set the gap limit there (Core's `range`) to
    the number that this names, 1,000 or more, or it can miss coins, since Assent's devices skip addresses. Sparrow
    cannot watch a MuSig2 wallet. `assent pages your-own-node` has the steps for Sparrow.
    """
    datadir = call.locate()
    selected, _ = shown_wallet(datadir, wallet)
    public = without_musig(selected.public) if plain else selected.public
    branches = [public.descriptor(branch=branch) for branch in (0, 1)]
    call.output.talk(scan_advice(datadir, selected))
    call.output.give(
        {
            "descriptor": public.descriptor(),
            "descriptors": branches,
            "fingerprint": public.fingerprint.hex(),
            "xpub": public.xpub,
        },
        "\n".join(branches) if plain else public.descriptor(),
    )


@click.group()
def wallet() -> None:
    """Create, list, show, refresh and move wallets, and verify their descriptors."""


@wallet.command()
@common
@passphrase_options
@click.option("--name", required=True, help="Name of the new wallet.")
@click.option(
    "--scheme",
    type=click.Choice([FROST_SCHEME, MUSIG2_SCHEME]),
    default=FROST_SCHEME,
    show_default=True,
    help=(
        "Signature scheme. With frost, any large enough group of signers can sign, and the chain does not "
        "show which group did. With musig2, all signers sign by default; if you set a lower --threshold, "
        "each possible group gets its own Taproot script path."
    ),
)
@click.option(
    "--threshold", type=int, default=0, help="Number of signers that a payment needs (default: all)."
)
@members_option
@click.option(
    "--favourite",
    default="",
    help=(
        "Comma-separated names of the signers that you expect to sign most payments. This group gets the "
        "Taproot key path, which has the lowest fees (musig2 only)."
    ),
)
@click.option(
    "--cosigner",
    multiple=True,
    metavar="NAME=KEY",
    help="Name and xpub of an external co-signer, such as a hardware wallet (musig2 only; repeatable).",
)
@click.option(
    "--heir",
    multiple=True,
    metavar="NAME=KEY",
    help=(
        "Name and xpub of an outside key, such as an heir's. The key can spend only through a recovery "
        "script that you define with --leaf (repeatable)."
    ),
)
@click.option(
    "--leaf",
    multiple=True,
    metavar="NAME=SCRIPT",
    help=(
        "Add a recovery script (Taproot leaf) as another way to spend. SCRIPT is miniscript, with the "
        "names of nodes, co-signers or heirs in place of keys (repeatable)."
    ),
)
@key_index_option
@keygen_timeout_option
@keygen_expires_option
def create(
    call: Call,
    *,
    name: str,
    scheme: str,
    threshold: int,
    members: str,
    favourite: str,
    cosigner: tuple[str, ...],
    heir: tuple[str, ...],
    leaf: tuple[str, ...],
    index: int | None,
    timeout: str,
    expires: str,
) -> None:
    """Create a FROST or MuSig2 wallet, optionally with co-signers and recovery scripts. Run this on a client.

    The command proposes the wallet to the nodes and shows a fingerprint. Each node's owner checks that `assent
    pending` shows the same fingerprint, and runs `assent approve`.

    A recovery script is another way to spend, written in miniscript with names in place of keys. For example,
    --leaf 'inheritance=and_v(v:pk(heir),older(52560))' lets the key named heir spend coins that are a year old.

    \b
    Examples:
      assent wallet create --name vault --threshold 2
      assent wallet create --name savings --scheme musig2
    """
    from assent.cli.wallet.keygen import propose_wallet

    template = Template(scheme, threshold, favourite, cosigner, heir, leaf)
    propose_wallet(call, name, members, template, index, timeout, expires)


wallet.add_command(wallets, "list")
wallet.add_command(move)
wallet.add_command(refresh)
wallet.add_command(retire)
wallet.add_command(reopen)


@wallet.command()
@common
@passphrase_options
@click.argument("name", default="")
@click.option(
    "--yes", "sure", is_flag=True, help="Do not ask to compare the wallets' fingerprints (for scripts)."
)
def take(call: Call, *, name: str, sure: bool) -> None:
    """Import the cluster's wallets from the coordinators. Run this on a client.

    This imports every wallet that this client lacks, or only the wallet NAME, if most nodes have acknowledged it.
    Import any other from its backup, with `assent backup check`.
    """
    from assent.cli.wallet.wallet_take import take_wallets

    take_wallets(call, name, sure=sure)


@wallet.command()
@common
@click.argument("name", default="")
@click.option(
    "--format",
    "form",
    type=click.Choice(_FORMATS),
    default="words",
    show_default=True,
    help=(
        "Output format: `words` for a readable summary, `core` for separate receive and change "
        "descriptors, `descriptor` for one multipath descriptor, or `bip388` for a BIP 388 wallet policy."
    ),
)
def show(call: Call, *, name: str, form: str) -> None:
    """Show a wallet's signers, spending paths, first addresses and descriptor."""
    datadir = call.locate()
    selected, roster = shown_wallet(datadir, name)
    public, charter, thresholds = selected.public, selected.charter, known_thresholds(datadir)
    position = chain_position(datadir, charter.leaves, call.output.report)
    policy = _policy(public, charter.name, form)
    text = {
        "core": "\n".join(public.descriptor(branch=branch) for branch in (0, 1)),
        "descriptor": public.descriptor(),
        "bip388": "" if policy is None else "\n".join((policy.template, *policy.keys)),
        "words": "\n".join(
            (
                f"wallet {charter.name}: {charter.t} of {len(charter.cosigners)}, {charter.scheme}, {charter.network}",
                *charter_lines(charter, roster, position, thresholds),
                *(f"address {i}: {public.address(WalletPath(RECEIVE, i))}" for i in range(3)),
                public.descriptor(),
            )
        ),
    }[form]
    if form != "words":
        call.output.talk(scan_advice(datadir, selected))
    if any(each.is_moved and each.wallet_id == charter.wallet_id.hex() for each in list_wallets(datadir)):
        call.output.talk(f"wallet {charter.name} has been moved; do not send funds to it", Level.WARNING)
    call.output.give(
        {
            "wallet": charter.name,
            "wallet_id": charter.wallet_id.hex(),
            "scheme": charter.scheme,
            "threshold": charter.t,
            "participants": list(participant_names(charter, roster)),
            "cosigners": list(charter.cosigners),
            "favourite": list(charter.favourite),
            "leaves": [
                {"name": leaf.name, "miniscript": leaf.miniscript(public.network)} for leaf in public.leaves
            ],
            "warnings": leaf_warnings(charter, position, thresholds),
            "descriptor": public.descriptor(),
            "descriptors": [public.descriptor(branch=branch) for branch in (0, 1)],
            "bip388": None if policy is None else asdict(policy),
            "addresses": [public.address(WalletPath(RECEIVE, i)) for i in range(3)],
        },
        text,
    )


def _policy(public: PublicWallet, name: str, form: str) -> WalletPolicy | None:
    """Return the wallet's BIP 388 wallet policy, or None if BIP 388 cannot express this wallet.

    Raise UsageError instead of returning None if the user asked for that format (`form` is `bip388`).
    """
    try:
        return wallet_policy(public, name)
    except ValueError as error:
        if form == "bip388":
            raise UsageError(f"--format bip388: {error}", code="no-wallet-policy") from None
        return None


@wallet.command()
@common
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--wallet", "name", default="", help="Wallet name (needed only if there are several).")
def verify(call: Call, *, file: Path, name: str) -> None:
    """Verify that the descriptor in FILE derives this wallet's addresses.

    FILE may come from Bitcoin Core, Sparrow or a backup.
    """
    selected, _ = shown_wallet(call.locate(), name)
    verify_descriptor(selected, file)
    call.output.give(
        {"wallet": selected.charter.name, "same": True}, f"{file}: wallet {selected.charter.name}"
    )
