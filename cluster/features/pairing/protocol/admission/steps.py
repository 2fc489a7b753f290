"""The actions that the inviter's and the newcomer's state machines share, and the typing of a code."""

from __future__ import annotations

from dataclasses import dataclass

from cluster.errors import ClusterError
from cluster.features.pairing.protocol.admission.messages import ended
from cluster.features.pairing.protocol.admission.plan import NodePlan
from cluster.features.pairing.protocol.pairing import is_code


@dataclass(frozen=True, slots=True)
class Compare:
    """An instruction to show the words, and have the user type the code that the device `other` shows.

    Pass each typed code to `enter_code`, or call `reject` if the user declines.
    """

    common_words: tuple[str, ...]
    own_code: tuple[str, ...]
    other: str


@dataclass(frozen=True, slots=True)
class Review:
    """An instruction to show a new node's owner the plan's terms, and then call `Newcomer.accept` or `reject`.

    The terms are the policies, who will hold each key and how many together, and the limit of resharing. On mainnet
    the owner also acknowledges that the protocol is unreviewed.
    """

    plan: NodePlan


class Comparing:
    """One side's comparison of codes. Two wrong codes reject the admission."""

    def __init__(self) -> None:
        self.is_confirmed = False
        self.is_rejected = False
        self._expected: tuple[str, ...] = ()
        self._has_mistyped = False
        self._error: ClusterError | None = None

    def enter_code(self, typed: str) -> bool:
        """Return True if `typed` is the code that the other device shows."""
        if self.is_rejected or self._error is not None or not self._expected:
            return False
        if is_code(typed, self._expected):
            self.is_confirmed = True
            return True
        if self._has_mistyped:
            self.reject()
        self._has_mistyped = True
        return False

    def reject(self) -> None:
        """End the admission on both devices, unless the user has already confirmed it."""
        if not self.is_confirmed:
            self.is_rejected, self._error = True, ended("rejected")
