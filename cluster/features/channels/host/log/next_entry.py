"""The entry that the host is building. Each step is validated once, on top of those before it."""

from __future__ import annotations

from collections.abc import Sequence

from cluster.features.channels.host.troubles import Trouble
from lightning.group import Group
from lightning.log.state import State
from lightning.log.steps import MAX_STEPS, Sign, Step, Take
from lightning.log.validator import MAX_ENTRY_BYTES, apply_steps
from lightning.values import MAX_CHANNELS, Refusal, encode

_MAX_BYTES, _SIGN_BYTES = MAX_ENTRY_BYTES // 2, MAX_ENTRY_BYTES // 4
"""A `sign` comes last, and has a reserve of its own: bytes, and a step for each channel."""

_TAKE_BYTES = 3 * _MAX_BYTES // 4
"""Peers decide how many `take` steps wait, so those leave space for payments, facts and accepts."""


class NextEntry:
    """`state` is what `steps` lead to."""

    def __init__(self, group: Group, begun: State) -> None:
        self._group = group
        self.state = begun
        self.steps: list[Step] = []
        self.may_accept = True
        """False while a change of members waits for the preimages of earlier accepts."""
        self._bytes = 0

    def state_after(self, *steps: Step) -> State:
        """Return the state that `steps` would lead to, or raise the refusal of `add`."""
        is_sign = bool(steps) and isinstance(steps[-1], Sign)
        is_take = any(isinstance(step, Take) for step in steps)
        most_bytes = _TAKE_BYTES if is_take else _MAX_BYTES + is_sign * _SIGN_BYTES
        most_steps = MAX_STEPS - (not is_sign) * MAX_CHANNELS
        is_long = self._bytes + len(encode(steps)) > most_bytes
        if (self.steps and is_long) or len(self.steps) + len(steps) > most_steps:
            raise Refusal(Trouble.ENTRY_FULL, "the next entry of the log is full")
        return apply_steps(self._group, self.state, steps)

    def add(self, *steps: Step) -> None:
        """Add all of `steps`, or raise Refusal. With the tag `Trouble.ENTRY_FULL`, the next entry may take them."""
        self.state = self.state_after(*steps)
        self.steps += steps
        self._bytes += len(encode(steps))

    def add_each[S: Step](self, steps: Sequence[S]) -> list[tuple[S, Refusal]]:
        """Add those of `steps` that are valid, and return the others. It is cheaper than `add` for each."""
        try:
            if steps:
                self.add(*steps)
        except Refusal as refusal:
            if len(steps) == 1:
                return [(steps[0], refusal)]
            half = len(steps) // 2
            return self.add_each(steps[:half]) + self.add_each(steps[half:])
        return []
