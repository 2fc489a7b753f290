"""Generate the man page docs/assent.1 from the commands' help (`make docs`)."""

from __future__ import annotations

from assent.cli.command_table import GROUPS
from assent.cli.commands import _assent
from tools.command_tree import CommandHelp, commands_below, common_options


def page() -> str:
    """Return the man page as roff."""
    lines = [
        '.TH ASSENT 1 "" "Assent" "User Commands"',
        ".SH NAME",
        "assent \\- sign Bitcoin Taproot transactions with a threshold of devices",
        ".SH SYNOPSIS",
        ".B assent",
        "COMMAND [OPTIONS] [ARGUMENTS]",
        ".SH DESCRIPTION",
        _escaped(_assent.help or ""),
        "`assent pages` lists the pages of the full manual.",
        ".SH COMMON OPTIONS",
        *_options(common_options()),
    ]
    for title, group in GROUPS.items():
        lines.append(f".SH {_escaped(title.upper())}")
        lines += [line for name in group for command in commands_below(name) for line in _command(command)]
    return "\n".join(lines) + "\n"


def _command(command: CommandHelp) -> list[str]:
    lines = [f".SS {_escaped(f'{command.name} {command.arguments}'.strip())}"]
    for paragraph in command.paragraphs:
        if paragraph.startswith("\b"):
            lines += [".PP", ".nf", *map(_escaped, paragraph.splitlines()[1:]), ".fi"]
        else:
            lines += [".PP", _escaped(" ".join(paragraph.split()))]
    return lines + _options(command.options)


def _options(options: list[tuple[str, str]]) -> list[str]:
    return [line for flags, text in options for line in (".TP", f".B {_escaped(flags)}", _escaped(text))]


def _escaped(text: str) -> str:
    escaped = text.replace("\\", "\\e").replace("-", "\\-")
    return "\\&" + escaped if escaped.startswith((".", "'")) else escaped


if __name__ == "__main__":
    print(page(), end="")
