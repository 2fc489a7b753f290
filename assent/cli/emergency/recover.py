"""`assent recover`: restore a node, coordinator, client or approver from its seed phrase, into a new data directory."""

from __future__ import annotations

import sys
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from assent._device.directory.anchors import check_anchor_path
from assent._device.directory.datadir import kdf_cost
from assent._device.recover.client import recover_client
from assent._device.recover.common import Prompts, Recovered, RecoveryOptions
from assent._device.recover.coordinator import recover_coordinator
from assent._device.recover.from_backups import recover_from_backups
from assent._device.recover.from_store import recover_from_store, store_location
from assent._device.recover.stored_client import recover_stored_client
from assent._device.settings.mainnet import acknowledge_mainnet, device_parties
from assent.cli.common.call import NETWORKS, Call, common, passphrase_options
from assent.cli.common.mainnet import typed_acknowledgement
from assent.cli.common.options import kdf_memory_option, roster_compared_option
from assent.cli.common.output import words_table
from assent.cli.common.phrase_command import PhraseCommand
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.common.seed_phrase import read_words
from assent.cli.notify import offer_notifications
from assent.events import Level, Progress
from cluster.errors import ConfigError, UsageError
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.io.state_store.config import StoreLocation
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import Seed

__all__ = ["recover"]

_INDEX = click.IntRange(0, 2**31 - 1)
_PATH = click.Path(path_type=Path)


@dataclass(frozen=True, slots=True)
class _Sources:
    """The options of `assent recover` that say where to restore from. Each applies only to some values of --role."""

    backups: tuple[Path, ...]
    roster_file: Path | None
    bind: str
    from_store: str
    store_id: str
    store_token_file: Path | None
    store_ca_file: Path | None
    anchor: Path | None


@dataclass(frozen=True, slots=True)
class _TerminalPrompts:
    """The user's inputs to a recovery: the seed phrase, two confirmations, and a new passphrase.

    Each comes from a command-line option if one was given, and otherwise from a prompt.
    """

    call: Call
    words_file: Path | None
    yes: bool
    restore_policy: bool | None

    def seed(self) -> Seed:
        return read_words(self.words_file)

    def confirm_roster(self, fingerprint: tuple[str, ...]) -> bool:
        if self.yes:
            return True
        self.call.output.talk("Compare this fingerprint with another device's (`assent roster show`):")
        self.call.output.talk(words_table(fingerprint))
        return confirmed_by_user("Is the fingerprint the same? Type yes")

    def restores_policy(self) -> bool:
        if self.restore_policy is not None or self.yes or not sys.stdin.isatty():
            return bool(self.restore_policy)
        self.call.output.talk(
            "It applies as soon as the node starts. Answer no if it is outdated, or if you must first repeat a "
            "freeze or a suspension."
        )
        return click.confirm("Restore this policy?", default=True, err=True)

    def new_passphrase(self) -> bytes:
        return self.call.new_passphrase()


@click.command(cls=PhraseCommand)
@common
@passphrase_options
@click.option(
    "--role",
    type=click.Choice(["node", "coordinator", "client", "person", "viewer", "receiver"]),
    default="node",
    show_default=True,
    help="What to restore: a node, a coordinator, a client, an approver (person), a viewer or a receiver.",
)
@click.option(
    "--backup",
    "backups",
    multiple=True,
    type=_PATH,
    help="A wallet's backup file; repeat the option for each wallet. For a node, client or viewer only.",
)
@click.option(
    "--roster",
    "roster_file",
    type=_PATH,
    help=(
        "The roster file, or any wallet backup, which contains the roster. Not for a node. A member that joined "
        "later needs a backup made after it joined."
    ),
)
@click.option(
    "--bind",
    default="",
    help="Local address to listen on (default: the address in the roster). For a coordinator only.",
)
@click.option(
    "--from-store",
    default="",
    metavar="WHERE",
    help=(
        "Restore a node or client from its state store (the encrypted copy of its records) instead of from wallet "
        "backups. WHERE is a directory, the URL of a VSS server, or a postgresql:// URL."
    ),
)
@click.option(
    "--store-id",
    default="",
    help=(
        "With --from-store: the id under which the old node stored its records. Needed only if its "
        "config.yaml set `store_id`."
    ),
)
@click.option(
    "--store-token-file",
    type=_PATH,
    help="With --from-store: a private file with the storage server's access token.",
)
@click.option(
    "--store-ca-file",
    type=_PATH,
    help="With --from-store: the CA certificate file for verifying the storage server.",
)
@click.option(
    "--anchor",
    type=_PATH,
    help=(
        "Path of the node's anchor file, which detects restored backups of the data directory. With "
        "--backup, give a new path. With --from-store, give the old node's anchor file."
    ),
)
@click.option(
    "--name",
    default="",
    help="Refuse any seed phrase but this member's (default: restore the member that the phrase belongs to).",
)
@click.option(
    "--next-receive",
    type=_INDEX,
    default=0,
    help=(
        "Index of the wallet's first unused receiving address. To find it, run `assent wallets --json` on "
        "another node."
    ),
)
@click.option(
    "--next-change",
    type=_INDEX,
    default=0,
    help=(
        "Index of the wallet's first unused change address. To find it, run `assent wallets --json` on "
        "another node."
    ),
)
@click.option(
    "--epoch",
    type=click.IntRange(1, 2**31 - 1),
    help=(
        "Restore the members and shares of this roster epoch instead of the backup's newest. Use it on every "
        "device if too few present shares are left, and a removed node's seed phrase must help to spend."
    ),
)
@click.option(
    "--words-file", type=_PATH, help="Read the seed phrase from this file, which must have mode 600."
)
@roster_compared_option
@click.option(
    "--restore-policy/--no-restore-policy",
    default=None,
    help=(
        "Set the policy that this node had, or set none, without asking. By default it is set only if you agree at a "
        "terminal, and never with --yes. For --backup only."
    ),
)
@kdf_memory_option
def recover(
    call: Call,
    *,
    role: str,
    name: str,
    next_receive: int,
    next_change: int,
    epoch: int | None,
    words_file: Path | None,
    yes: bool,
    restore_policy: bool | None,
    kdf_memory: int | None,
    **sources: Any,
) -> None:
    """Restore a node, coordinator, client, approver or viewer from its seed phrase, into a new data directory.

    To restore a node, you also need each wallet's backup file, or the node's state store (the encrypted copy of
    its records). To restore any other member, you need the roster.

    First make sure that the original never runs again. Two copies of a node can be made to sign for the same
    funds twice. Two copies of a coordinator would take each other's messages.

    \b
    Examples:
      assent recover --backup savings.json
      assent recover --from-store /mnt/nas/assent-store
      assent recover --role client --backup savings.json
    """
    options = RecoveryOptions(
        root=call.datadir,
        network=call.network,
        name=name,
        cost=kdf_cost(kdf_memory),
        next_receive=next_receive,
        next_change=next_change,
        epoch=epoch or 0,
    )
    given, prompts = _Sources(**sources), _TerminalPrompts(call, words_file, yes, restore_policy)
    if given.bind and role != "coordinator":
        raise _conflict("--bind is only for --role coordinator")
    if role == "node":
        party = _node(options, given, prompts, call.output.report)
    elif role == "coordinator":
        party = _coordinator(options, given, prompts, call.output.report)
    else:
        party = _client(options, role, given, prompts, call.output.report)
    if party.network == MAINNET:
        _allow_mainnet(call, DataDir(Path(party.datadir).parent, party.network))
    call.output.give(party, party.datadir)
    if call.passphrase.asks:
        offer_notifications(call, DataDir(Path(party.datadir).parent, party.network))


def _allow_mainnet(call: Call, datadir: DataDir) -> None:
    """Have the owner of the restored device acknowledge the risk of mainnet, or say how to do that later."""
    if sys.stdin.isatty() and call.passphrase.asks:
        with suppress(ConfigError):
            acknowledge_mainnet(datadir, lambda: typed_acknowledgement(call.output))
            return
    files = ", ".join(str(party.config_file) for party in device_parties(datadir))
    call.output.talk(
        f"mainnet uses real money; before you go on, set `allow_mainnet: true` in {files}", Level.WARNING
    )


def _node(options: RecoveryOptions, given: _Sources, prompts: Prompts, progress: Progress) -> Recovered:
    if given.roster_file is not None:
        raise _conflict(
            "--roster does not apply to a node, because its backup or state store names the members; omit --roster"
        )
    if bool(given.backups) == bool(given.from_store):
        raise _conflict("a node needs either --backup for each wallet or --from-store, but not both")
    if given.from_store and options.epoch:
        raise _conflict("a state store restores its newest members; omit --epoch, or use --backup")
    if given.from_store:
        return recover_from_store(options, _location(given), NETWORKS, given.anchor, prompts, progress)
    anchor = "" if given.anchor is None else str(given.anchor)
    if anchor:
        check_anchor_path(anchor)
    return recover_from_backups(options, given.backups, anchor, prompts, progress)


def _coordinator(
    options: RecoveryOptions, given: _Sources, prompts: Prompts, progress: Progress
) -> Recovered:
    if given.from_store:
        raise _conflict(
            "a coordinator has no state store, because the nodes resend its data; omit --from-store"
        )
    if given.backups or options.next_receive or options.next_change:
        raise _conflict(
            "a coordinator needs no backup, because the nodes send it the wallets and requests; "
            "omit --backup, --next-receive and --next-change"
        )
    if given.roster_file is None:
        raise UsageError(
            "the member list is needed: pass --roster with any member's file of it, or a wallet's backup",
            code="missing-option",
        )
    return recover_coordinator(options, given.roster_file, given.bind, prompts, progress)


def _client(
    options: RecoveryOptions, role: str, given: _Sources, prompts: Prompts, progress: Progress
) -> Recovered:
    if given.anchor is not None or (given.from_store and role != "client"):
        raise _conflict("--anchor is only for --role node, and --from-store for a node or a client")
    if given.from_store:
        if given.backups or given.roster_file or options.epoch or options.next_receive or options.next_change:
            raise _conflict("a client's state store has all its records; give only --from-store, or omit it")
        return recover_stored_client(options, _location(given), NETWORKS, prompts, progress)
    if role == "person" and (given.backups or options.next_receive or options.next_change):
        raise _conflict(
            "--role person needs only the seed phrase and --roster; omit --backup, --next-receive and --next-change"
        )
    role = "viewer" if role == "receiver" else role  # its link makes the difference
    return recover_client(options, role, given.roster_file, given.backups, prompts, progress)


def _location(given: _Sources) -> StoreLocation:
    return store_location(given.from_store, given.store_id, given.store_token_file, given.store_ca_file)


def _conflict(text: str) -> UsageError:
    return UsageError(text, code="conflicting-options")
