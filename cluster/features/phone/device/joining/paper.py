"""Tracks whether a phone's seed phrase is written down, and checks the owner's copy."""

from __future__ import annotations

from collections.abc import Sequence
from hmac import compare_digest

from cluster.errors import StateError
from cluster.features.pairing.protocol.gateway import is_pinned
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.joining.pairing import is_key_unused
from cluster.protocol.keys.seed_phrase import WORD_COUNT

__all__ = ["SKIPPED", "UNKNOWN", "WRITTEN", "Paper", "mark"]

WRITTEN = "written"
SKIPPED = "skipped"
"""The mark of every new key, until its owner passes the check."""
UNKNOWN = "unknown"
"""The state of a key without a mark, such as one restored by its passkey."""
DISMISSED = "dismissed"
"""Like `UNKNOWN`, but the owner wants no reminder."""

_KEY = "paper"
_ASKED = 3


def mark(state: str) -> dict[str, bytes]:
    """Return `state` as an entry for the phone's key-value storage."""
    return {_KEY: state.encode()}


class Paper:
    """Decides whether the seed phrase may be shown, and which of its words the owner must type."""

    def __init__(self, journal: Journal, world: PhoneHost) -> None:
        self._journal, self._world = journal, world
        self._positions: tuple[int, ...] = ()

    @property
    def state(self) -> str:
        """The stored mark, or `UNKNOWN` if there is none."""
        stored = self._journal.things.get(_KEY, b"")
        return next((one for one in (WRITTEN, SKIPPED, DISMISSED) if one.encode() == stored), UNKNOWN)

    def check_before_joining(self, network: str, where: str) -> None:
        """Raise StateError if the Android app would join on mainnet before the phrase has passed the check.

        Only the app reaches a pinned address. Its key has no copy, and is deleted with the screen lock.
        """
        if network == MAINNET and is_pinned(where) and self.state != WRITTEN:
            raise StateError(
                "this wallet is for real money, so the seed phrase must be written down first; try again",
                code="seed-phrase-unchecked",
            )

    async def note_shown(self) -> None:
        """Prepare to show the seed phrase, and choose other words to ask for. Raise StateError if it may not be."""
        if self.state == UNKNOWN and is_key_unused(self._journal):  # the set-up was interrupted
            await self._journal.commit(things=mark(SKIPPED))
        if self.state != SKIPPED:
            raise StateError("this phone's seed phrase is not shown again", code="key-exists")
        self._draw()

    def positions(self) -> tuple[int, ...]:
        """Return the positions (from 1) of the words to type. A wrong answer does not change them."""
        if not self._positions:
            self._draw()
        return self._positions

    async def check(self, words: Sequence[str], typed: Sequence[str]) -> dict[str, object]:
        """Compare `typed` with the asked `words`, and mark the phrase as written if all are right.

        The `wrong` positions are named only if the phrase may be shown, or else it could be guessed word by word.
        """
        positions = self.positions()
        given = typed if len(typed) == _ASKED else [""] * _ASKED
        wrong = [
            position
            for position, word in zip(positions, given, strict=True)
            if not compare_digest(word.strip().lower().encode(errors="replace"), words[position - 1].encode())
        ]
        if not wrong:
            await self._journal.commit(things=mark(WRITTEN))
            self._draw()
        return {"is_right": not wrong, "wrong": wrong if self.state == SKIPPED else []}

    async def dismiss(self) -> None:
        """End the reminder, unless the phrase is known not to be written down."""
        if self.state == UNKNOWN:
            await self._journal.commit(things=mark(DISMISSED))

    def _draw(self) -> None:
        others = [position for position in range(1, WORD_COUNT + 1) if position not in self._positions]
        self._positions = tuple(sorted(sorted(others, key=lambda _: self._world.random(16))[:_ASKED]))
