"""The 24 words of a seed as people give them: one by one, in rows, numbered, or by their first letters."""

from __future__ import annotations

import re

from mnemonic import Mnemonic

from cluster.errors import UsageError

__all__ = ["WORD_COUNT", "SeedPhrase", "SeedWordsError"]

WORD_COUNT = 24
"""How many BIP 39 words say a seed."""

_PIECE = re.compile(r"\d+|[^\s\d\ufeff!-/:-@\[-`{-~]+")
"""A number or a word; blanks, punctuation and a byte order mark only stand between them."""


class SeedWordsError(UsageError):
    """The words are not a seed; the text names the place of the bad word, never the words."""


class SeedPhrase:
    """The words of one sheet, as far as they have been read, each at its place."""

    __slots__ = ("_found", "_language", "_named")

    def __init__(self) -> None:
        self._found: dict[int, str] = {}
        self._named = 0  # the number that was read last, until its word is
        self._language = Mnemonic("english")

    def __repr__(self) -> str:
        return "SeedPhrase(…)"

    @property
    def next(self) -> int:
        """The first place without a word: 25 once all are there."""
        return next(place for place in range(1, len(self._found) + 2) if place not in self._found)

    def read(self, text: str) -> None:
        """Take words for the next places, or for those whose numbers stand before them.

        Any beginning of a word is enough that no other word has; four letters always are.

        Raises:
            SeedWordsError: a word that is not on the list, by its place, or one too many; those before it are kept.
        """
        for piece in _PIECE.findall(text.lower()):
            if piece.isdecimal():
                self._named = int(piece)
                continue
            place, self._named = self._named or self.next, 0
            if place > WORD_COUNT:
                raise SeedWordsError(f"seed words: {WORD_COUNT} are needed and more were given")
            word = self._language.expand_word(piece)
            if word not in self._language.wordlist:
                raise SeedWordsError(
                    f"seed words: word {place} is not on the English BIP 39 list; check its spelling"
                )
            self._found[place] = word

    def in_order(self) -> tuple[str, ...]:
        """The words that are there, by their places."""
        return tuple(self._found[place] for place in sorted(self._found))

    def entropy(self) -> bytes:
        """The 32 bytes that they say. Raises SeedWordsError for another number of words, or a bad checksum."""
        if self.next <= WORD_COUNT:
            raise SeedWordsError(f"seed words: {WORD_COUNT} are needed and {len(self._found)} were given")
        try:
            return bytes(self._language.to_entropy(list(self.in_order())))
        except (ValueError, LookupError):
            raise SeedWordsError(
                "seed words: the checksum does not fit; a word is wrong, or two have changed places"
            ) from None
