"""The table of commands: each is imported only when it is called, so that the command starts fast."""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Sequence
from io import TextIOWrapper

import click
from click.shell_completion import CompletionItem

from assent.cli.output import Output, report_bug, report_error
from cluster.errors import ClusterError, ConfigError, StateError, UsageError

__all__ = ["run"]

_COMMANDS = {
    "start": ("joining.start:start", "Begin a wallet on this device, and invite the others."),
    "join": ("joining.join:join", "Join the wallet that another device began."),
    "phone": ("phones:phone", "Phones as devices: their page, and the link that leads them here."),
    "offline": ("offline.commands:offline", "Sign with a device that has no network, by file or QR codes."),
    "run": ("device_run:device_run", "Run everything of this device."),
    "doctor": ("doctor:doctor", "What could go wrong on this device, and what mends it."),
    "passphrase": ("passphrase:passphrase", "Change the passphrase of this device."),
    "unlock": ("unlock:unlock", "Ask for payments at this terminal without the passphrase, for a while."),
    "lock": ("unlock:lock", "Lock every unlocked terminal of this device."),
    "stop": ("device_run:stop", "Stop what runs of this device."),
    "init": ("setup:init", "Make a data directory: seed, keys, database, public part."),
    "roster": ("setup:roster", "Build, show and accept the roster: who is in the cluster."),
    "policy": ("policy.in_force:policy", "Set and show the policy in force at a node."),
    "coordinator": ("run:coordinator", "Run the coordinator."),
    "node": ("run:node", "Run a node."),
    "keygen": ("keygen:keygen", "Make a wallet with the nodes of the roster (client)."),
    "pending": ("approvals:pending", "What waits for this node's owner."),
    "requests": ("people:requests", "What is open, each request read here (person)."),
    "approve": (
        "approvals:approve",
        "Say yes to a request or a proposed wallet (node), or to a request (person).",
    ),
    "refuse": (
        "approvals:refuse",
        "Say no to a request or a proposed wallet (node), or to a request (person).",
    ),
    "explain": ("policy.explain:explain_request", "Why a node thinks so of a request, and what would help."),
    "freeze": ("freeze:freeze", "Refuse every spend of a wallet: at this node, or at every node."),
    "quarantine": ("quarantine:quarantine", "Records that are an older copy, here or at a peer."),
    "thaw": ("freeze:thaw", "Let a frozen wallet spend again at this node."),
    "grant": ("grant:grant", "Grant a payee so much until a date, list and end grants (node)."),
    "intent": ("intent:intent", "Sign what is about to be asked, on the device that asks (client)."),
    "clock": ("approvals:clock", "Confirm this node's clock after a restart or a jump."),
    "backup": ("backup:backup", "Show and check the backup of a wallet."),
    "wallet": ("wallets:wallet", "Make wallets of every kind, show them, verify a descriptor."),
    "evidence": ("evidence:evidence", "What is proven of whom, and check such a proof."),
    "wallets": ("wallet_list:wallets", "List the wallets."),
    "address": ("addresses:address", "Show an address of a wallet."),
    "descriptor": ("wallets:descriptor", "Show the descriptor that watches a wallet."),
    "balance": ("money.balance:balance", "Show what a wallet holds."),
    "coins": ("money.balance:coins", "List the coins of a wallet."),
    "history": ("money.balance:history", "List what came and went."),
    "watch": ("money.watch:watch", "Print each deposit and payment as a line of JSON."),
    "receive": ("money.receive:receive", "Show a new address to be paid at (client)."),
    "label": ("money.receive:label", "Name an address, a coin or a transaction."),
    "labels": ("money.receive:labels", "Show all labels, or take those of another wallet program."),
    "pay": ("pay:pay", "Pay somebody: choose coins, have the nodes sign, send it (client)."),
    "bump": ("money.replace:bump", "Make a payment faster that waits for a block (client)."),
    "cancel": ("money.replace:cancel", "Take a payment back that waits for a block (client)."),
    "consolidate": ("money.replace:consolidate", "Make one coin of many small ones (client)."),
    "invoice": ("lightning.invoice:invoice", "Show what a Lightning invoice says."),
    "swap": ("lightning.swap:swap", "The steps of paying a Lightning invoice, and the way back (client)."),
    "chain": ("money.chain:chain", "Choose and test the chain backend."),
    "sign": ("sign:sign", "Ask the nodes to sign a PSBT, and wait (client)."),
    "psbt": ("psbt:psbt", "Show a PSBT, and exchange it with cosigners that are no nodes."),
    "status": ("status:status", "How this node, the coordinator or the cluster stands."),
    "audit": ("audit:audit_command", "Judge a whole run from its databases and transcripts."),
    "drill": ("drill:drill", "Every node shows that its share signs and that its copy fits (client)."),
    "rescue": ("rescue:rescue", "Give a wallet up: everything to where its policies said beforehand."),
    "store": ("store:store", "Look at a node's state store, and write it anew."),
    "recover": (
        "recover:recover",
        "Rebuild a node from its 24 words and a backup or its state store, or a coordinator.",
    ),
    "regtest": ("regtest:regtest", "A private chain that pays this wallet, for trying it."),
    "demo": ("demo:demo", "Three nodes, a coordinator and a chain on this machine: see it work."),
    "pages": ("shipped:pages", "Print the pages of the manual, and the ready profiles."),
    "completion": ("shipped:completion", "What makes a shell complete commands and options."),
}

_INNER = {
    "wait-for-devices": "assent.cli.joining.pairing_server:wait_for_devices",
    "serve-phones": "assent.phone.serving:serve_phones",
    "carry-payment": "assent.phone.serving:carry_payment",
}
"""Commands that this program gives to itself."""


class _Commands(click.Group):
    """The table as click wants it."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(_COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        where = f"assent.cli.{_COMMANDS[cmd_name][0]}" if cmd_name in _COMMANDS else _INNER.get(cmd_name)
        if not where:
            return None
        module, _, name = where.partition(":")
        command = getattr(importlib.import_module(module), name)
        assert isinstance(command, click.Command)
        return command

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """By the table: no command is imported for it."""
        names = [(name, text) for name, (_, text) in _COMMANDS.items() if name.startswith(incomplete)]
        return [
            *(CompletionItem(name, help=text) for name, text in names),
            *click.Command.shell_complete(self, ctx, incomplete),
        ]

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Commands"):
            formatter.write_dl([(name, text) for name, (_, text) in _COMMANDS.items()])


@click.group(
    cls=_Commands,
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog="Start with docs/tutorial.md. Every command has --help, --json and --datadir.",
)
@click.version_option(package_name="assent", prog_name="assent")
def _assent() -> None:
    """Sign Bitcoin Taproot transactions with a threshold of devices, each with its own policy."""


def run(arguments: Sequence[str]) -> int:
    """Run one command; its exit code (docs/compatibility.md)."""
    arguments = list(arguments)
    if "_ASSENT_COMPLETE" in os.environ:  # the shell asks, and wants nothing but the answer
        _assent.main(arguments, prog_name="assent", complete_var="_ASSENT_COMPLETE", standalone_mode=False)
    words = arguments[: arguments.index("--")] if "--" in arguments else arguments
    output = Output(as_json="--json" in words)
    debug = "--debug" in words
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")  # no file name and no locale may end a command
    try:
        _check_ownership(arguments)
        left = _assent.main(arguments, prog_name="assent", standalone_mode=False, obj=output)
    except ClusterError as error:
        return report_error(output, error)
    except click.exceptions.NoArgsIsHelpError as error:
        print(error.format_message(), file=sys.stderr)
        return UsageError.exit_code
    except click.ClickException as error:
        return report_error(output, UsageError(error.format_message()))
    except (click.Abort, KeyboardInterrupt):
        print("assent: interrupted", file=sys.stderr)
        return 130
    except BrokenPipeError:
        # The reader of our output has gone: say nothing more, not even at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except OSError as error:
        # A full disk, most often. Code that writes a file names it, so what has no name is what is printed.
        reason = (error.strerror or type(error).__name__).lower()
        return report_error(output, StateError(f"{error.filename or 'standard output'}: {reason}"))
    except Exception as error:
        return report_bug(output, error, debug=debug)
    return left if isinstance(left, int) else 0  # a command that leaves with a code gives it back here


def _check_ownership(arguments: Sequence[str]) -> None:
    if not arguments or arguments[0] in {"-h", "--help", "--version"} or "--help" in arguments:
        return
    from cluster.process.ownership import ownership_fault

    fault = ownership_fault()
    if fault is not None:
        raise ConfigError(fault)
