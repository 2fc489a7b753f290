"""`assent help` and `assent --help`: list the commands, or show the help of one."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import click

from assent.cli.command_table import COMMANDS, FIRST_SCREEN, GROUPS

__all__ = ["help_command", "overview"]

_HEAD = """Usage: assent [--help | --version] COMMAND [ARGS]...
A Bitcoin wallet whose key is split across devices, each with its own policy."""
_FOOT = f"""`assent help` lists all {len(COMMANDS)} commands, and `assent help COMMAND` explains one.
`assent pages WORD` searches the manual. New here? Read `assent pages start`."""


def overview(groups: Mapping[str, Iterable[str]] = FIRST_SCREEN) -> str:
    """Return the program's help with these groups of commands."""
    width = max(map(len, COMMANDS))
    lists = (
        "\n".join([f"{title}:", *(f"  {name:{width}}  {COMMANDS[name].summary}" for name in names)])
        for title, names in groups.items()
    )
    return "\n\n".join([_HEAD, *lists, _FOOT])


@click.command("help")
@click.argument("names", nargs=-1, metavar="[COMMAND]...")
@click.pass_context
def help_command(context: click.Context, names: tuple[str, ...]) -> None:
    """Show the help of COMMAND, or list all commands.

    \b
    Examples:
      assent help pay
      assent help policy allow
    """
    context = context.find_root()
    for name in names:
        if not isinstance(context.command, click.Group):
            break  # as with --help, a command's arguments are ignored
        _, command, _ = context.command.resolve_command(context, [name])
        assert command is not None  # resolve_command raises for an unknown name
        context = click.Context(command, parent=context, info_name=name)
    click.echo(context.get_help() if names else overview(GROUPS))
