"""The end of a change that waits, as a node reports it."""

from __future__ import annotations

from msgspec import Struct

CATCHING_UP = "a coordinator's news of whether anybody has refused it while this node was off or disconnected"
"""What a change waits for if its time is over and its node has not caught up."""


class Act(Struct, frozen=True):
    """Something that a person must do. `who` is a node's name, or for `consent` the approvals that are missing.

    `do` has its text in `end_words`. `wait_ms` is the time that the act then takes, if its words name one.
    """

    do: str
    who: str = ""
    wait_ms: int = 0


class ChangeEnd(Struct, frozen=True):
    """When a change takes effect, on the wall clock, provided that the `acts` are done.

    `until_ms` is None while a needed node is off, silent or has not approved. `sooner_ms` is an earlier date that
    needs all of `sooner_if`, or None.
    """

    until_ms: int | None
    acts: tuple[Act, ...]
    sooner_ms: int | None = None
    sooner_if: tuple[Act, ...] = ()
