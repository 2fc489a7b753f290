"""The root command: find the subcommand, run it, and turn its failure into a message and an exit code."""

from __future__ import annotations

import importlib
import os
import sys
from collections.abc import Sequence
from io import TextIOWrapper
from typing import TYPE_CHECKING

import click

from assent.cli.command_table import COMMANDS, INTERNAL
from assent.cli.common.output import Output, report_bug, report_error
from cluster.errors import ClusterError, ConfigError, StateError, UsageError

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

__all__ = ["run"]


class _Commands(click.Group):
    """A click group that imports a command only when it is called."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        target = f"assent.cli.{COMMANDS[cmd_name].target}" if cmd_name in COMMANDS else INTERNAL.get(cmd_name)
        if not target:
            return None
        module, _, name = target.partition(":")
        command = getattr(importlib.import_module(module), name)
        assert isinstance(command, click.Command)
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        try:
            return super().resolve_command(ctx, args)
        except click.NoSuchCommand:
            from assent.cli.suggestions import unknown_command

            raise unknown_command(args[0]) from None

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        from click.shell_completion import CompletionItem  # imported late: only a shell asks for this

        names = [name for name in COMMANDS if name.startswith(incomplete)]
        return [
            *(CompletionItem(name, help=COMMANDS[name].summary) for name in names),
            *click.Command.shell_complete(self, ctx, incomplete),
        ]

    def format_help(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        from assent.cli.help import overview  # imported late: a node loads this module too

        formatter.write(overview())


@click.group(cls=_Commands, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="assent", prog_name="assent")
def _assent() -> None:
    """A Bitcoin wallet that signs with a threshold of devices, each with its own policy."""


def run(arguments: Sequence[str]) -> int:
    """Run one command and return its exit code (see docs/reference/error-codes.md)."""
    arguments = list(arguments)
    if "_ASSENT_COMPLETE" in os.environ:  # shell completion: click prints the candidates and exits
        _assent.main(arguments, prog_name="assent", complete_var="_ASSENT_COMPLETE", standalone_mode=False)
    options = arguments[: arguments.index("--")] if "--" in arguments else arguments
    output = Output(as_json="--json" in options)
    debug = "--debug" in options
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            stream.reconfigure(
                errors="backslashreplace"
            )  # an unprintable file name must not abort the command
    try:
        _check_ownership(arguments)
        exit_code = _assent.main(arguments, prog_name="assent", standalone_mode=False, obj=output)
    except ClusterError as error:
        return report_error(output, error)
    except click.exceptions.NoArgsIsHelpError as error:
        print(error.format_message(), file=sys.stderr)
        return UsageError.exit_code
    except click.ClickException as error:
        from assent.cli.suggestions import usage_error

        return report_error(output, usage_error(error))
    except (click.Abort, KeyboardInterrupt):
        print("; ".join(filter(None, ["assent: interrupted", output.interruption_advice])), file=sys.stderr)
        return 130
    except BrokenPipeError:
        # The reader closed the pipe. Redirect stdout, or the flush at exit fails too.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except OSError as error:
        # Usually a full disk. Errors from writing a file carry its name, so one without a name is from stdout.
        reason = (error.strerror or type(error).__name__).lower()
        return report_error(output, StateError(f"{error.filename or 'standard output'}: {reason}"))
    except Exception as error:
        return report_bug(output, error, debug=debug)
    return exit_code if isinstance(exit_code, int) else 0  # click returns the code of `Context.exit`


def _check_ownership(arguments: Sequence[str]) -> None:
    if not arguments or arguments[0] in {"-h", "--help", "--version", "help"} or "--help" in arguments:
        return
    from cluster.process.ownership import ownership_fault

    fault = ownership_fault()
    if fault is not None:
        raise ConfigError(fault, code="package-conflict")
