"""The options of `assent approve` that answer its prompts about a channel wallet."""

from __future__ import annotations

from collections.abc import Callable

import click
from msgspec import Struct

from cluster.errors import UsageError

__all__ = ["MemberOptions", "member_options"]

_OPTIONS = (
    ("chain", "URL", "this node's own chain backend, as for `assent chain use`."),
    ("listen", "HOST[:PORT]", "the address at which the other members reach this node, or `none`."),
    (
        "backup",
        "FILE",
        "wait for the other owners, then write the backup to this file or folder and verify it.",
    ),
    ("wait", "DURATION", "how long to wait for the other owners (default: 1h)."),
    ("cap", "AMOUNT", "the most that all its channels may hold. Mainnet needs one."),
    ("dealer", "NAME", "with --cap, the only device that may deal books."),
    ("peers", "IDS", "with --cap, the node ids that may open channels to you, or `anyone` (default: none)."),
)


class MemberOptions(Struct, frozen=True):
    """Each is empty or False unless it was given."""

    setup: bool = False
    chain: str = ""
    listen: str = ""
    backup: str = ""
    wait: str = ""
    cap: str = ""
    dealer: str = ""
    peers: str = ""

    @property
    def given(self) -> list[str]:
        """The names of the options that were given."""
        return [name for name in self.__struct_fields__ if getattr(self, name)]

    def require_none(self) -> None:
        """Raise UsageError if any was given."""
        if self.given:
            raise UsageError(
                f"--{self.given[0]} is only for a member's approval of a channel wallet; leave it out",
                code="conflicting-options",
            )


def member_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add an option for each field of `MemberOptions`."""
    for name, metavar, text in reversed(_OPTIONS):
        command = click.option(
            f"--{name}", default="", metavar=metavar, help=f"For a channel wallet: {text}"
        )(command)
    text = "For a channel wallet: ask for this member's chain backend, address, backup and, on mainnet, cap."
    return click.option("--setup", is_flag=True, help=text)(command)
