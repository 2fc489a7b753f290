"""`assent help`: show the help of a command."""

from __future__ import annotations

import click

__all__ = ["help_command"]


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
    click.echo(context.get_help())
