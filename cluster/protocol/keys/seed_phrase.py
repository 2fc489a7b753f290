"""Parses a seed phrase as people enter it: word by word, in rows, numbered or abbreviated."""

from __future__ import annotations

import re

from mnemonic import Mnemonic

from cluster.errors import UsageError

__all__ = ["WORD_COUNT", "SeedPhrase", "SeedWordsError"]

WORD_COUNT = 24
"""The number of BIP 39 words in a seed phrase."""

_TOKEN = re.compile(r"\d+|[^\s\d\ufeff!-/:-@\[-`{-~]+")
"""Matches a number or a word. Whitespace, punctuation and byte order marks are separators."""


class SeedWordsError(UsageError):
    """The seed phrase is invalid. The message gives the position of a bad word, never the words themselves."""


class SeedPhrase:
    """A seed phrase that is being entered: the words read so far, by position."""

    __slots__ = ("_words", "_language", "_typed_position")

    def __init__(self) -> None:
        self._words: dict[int, str] = {}
        self._typed_position = 0  # the position typed before the next word, or 0
        self._language = Mnemonic("english")

    def __repr__(self) -> str:
        return "SeedPhrase(…)"

    @property
    def next(self) -> int:
        """The first position without a word, or 25 when the phrase is complete."""
        return next(position for position in range(1, len(self._words) + 2) if position not in self._words)

    def read(self, text: str) -> None:
        """Add the words in `text` at the next free positions, or at the position typed before each word.

        Any unique prefix of a word is accepted. Four characters are always enough.

        Raises:
            SeedWordsError: a word is not on the list, or there are too many. The preceding words are kept.
        """
        for token in _TOKEN.findall(text.lower()):
            if token.isdecimal():
                self._typed_position = int(token)
                continue
            position, self._typed_position = self._typed_position or self.next, 0
            if position > WORD_COUNT:
                raise SeedWordsError(
                    f"the seed phrase has too many words; enter exactly {WORD_COUNT}",
                    code="seed-phrase-length",
                )
            word = self._language.expand_word(token)
            if word not in self._language.wordlist:
                raise SeedWordsError(
                    f"word {position} of the seed phrase is not on the English BIP 39 list; check its spelling",
                    code="seed-phrase-word",
                )
            self._words[position] = word

    def in_order(self) -> tuple[str, ...]:
        """Return the words read so far, ordered by position."""
        return tuple(self._words[position] for position in sorted(self._words))

    def entropy(self) -> bytes:
        """Return the 32 bytes that the phrase encodes.

        Raise SeedWordsError if words are missing or the checksum fails.
        """
        if self.next <= WORD_COUNT:
            raise SeedWordsError(
                f"the seed phrase needs {WORD_COUNT} words, but {len(self._words)} were given",
                code="seed-phrase-length",
            )
        try:
            return bytes(self._language.to_entropy(list(self.in_order())))
        except (ValueError, LookupError):
            raise SeedWordsError(
                "the seed phrase has an invalid checksum; check for a wrong word or two swapped words",
                code="seed-phrase-checksum",
            ) from None
