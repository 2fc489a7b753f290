"""Finds the coins that a user names by outpoints, by their beginnings or by labels."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from unicodedata import normalize

from assent._client.parsing.values import whole_outpoints
from assent._client.payment_state.nearest_labels import coin_labels
from assent._client.payments.drafting.coins import CoinSet, Use
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError
from policy.profile.wording import sats, shown
from taproot import MAX_INPUTS, Coin, OutPoint

__all__ = ["choose_named", "names_exactly"]

_LEAST_DIGITS = 6
"""With fewer, a mistyped label such as `2027` would too often be the beginning of some txid."""

_PREFIX = re.compile(rf"([0-9a-f]{{{_LEAST_DIGITS},64}})(?::([0-9]{{1,10}}))?", re.IGNORECASE)

_MOST_COMMAS = 20
"""The most commas of a label that stands in a list with other names."""

_WHY_LEFT = {Use.FROZEN: "frozen", Use.RESERVED: "reserved", Use.UNCONFIRMED: "waiting for confirmations"}


def choose_named(text: str, coins: CoinSet) -> tuple[frozenset[OutPoint], str]:
    """Return the coins that `text` names, and the sums with its labels that cannot be spent now, or "".

    A label means only spendable coins. Raise UsageError if it has none, or if a name is unknown or ambiguous.
    """
    uses = {held.coin: use for use, group in coins.by_use.items() for held in group}
    uses |= {coin: Use.FROZEN for coin in uses if coins.is_refused(coin.outpoint)}
    names = _Names(list(uses), _labels(coins.wallet, list(uses)))
    chosen, labelled = set[OutPoint](), set[Coin]()
    for name, meant in names.read(text):
        if isinstance(meant, OutPoint):
            chosen.add(meant)
            continue
        if all(uses[coin] is not Use.AVAILABLE for coin in meant):
            raise UsageError(
                f"no coin with the label `{shown(name, 100)}` can be spent now: {_sums(meant, uses)}; "
                "see `assent coins`",
                code="coin-unavailable",
            )
        labelled.update(meant)
    chosen.update(coin.outpoint for coin in labelled if uses[coin] is Use.AVAILABLE)
    if len(chosen) > MAX_INPUTS:
        raise UsageError(
            f"--coins names {len(chosen):,} coins, but a payment spends at most {MAX_INPUTS:,}; "
            "name fewer, by their outpoints",
            code="invalid-payment",
        )
    return frozenset(chosen), _sums([coin for coin in labelled if coin.outpoint not in chosen], uses)


def names_exactly(text: str, wallet: SyncedWallet, inputs: Collection[OutPoint]) -> bool:
    """Return True if `text` would name all of a transaction's inputs, had the wallet no other coins."""
    coins = list(filter(None, map(wallet.book.coin, inputs)))
    named = set[OutPoint]()
    try:
        for _, meant in _Names(coins, _labels(wallet, coins)).read(text):
            named.update([meant] if isinstance(meant, OutPoint) else (coin.outpoint for coin in meant))
    except UsageError:
        return False
    return named == set(inputs)


def _labels(wallet: SyncedWallet, coins: Sequence[Coin]) -> list[str]:
    """Return the coins' labels. A payment's note may come from a link or a token, so it never joins a label."""
    given = coin_labels(wallet.ledger, coins, with_notes=False)
    taken = {_spelling(label).casefold() for label in given}
    notes = (
        "" if _spelling(note).casefold() in taken else note for note in coin_labels(wallet.ledger, coins)
    )
    return [label or note for label, note in zip(given, notes, strict=True)]


class _Names:
    """Looks names up among some coins."""

    def __init__(self, coins: Sequence[Coin], labels: Sequence[str]) -> None:
        self._points = [coin.outpoint for coin in coins]
        self._labelled = defaultdict[str, list[Coin]](list)
        for coin, label in zip(coins, labels, strict=True):
            if spelling := _spelling(label):
                self._labelled[spelling].append(coin)
        self._spellings = defaultdict[str, list[str]](list)
        for spelling in self._labelled:
            self._spellings[spelling.casefold()].append(spelling)

    def read(self, text: str) -> Iterator[tuple[str, OutPoint | list[Coin]]]:
        """Yield each name of a comma-separated list, with its outpoint or the coins that have it as their label."""
        parts, start = text.split(","), 0
        while start < len(parts):
            # A label may have commas, so the longest one that fits is meant.
            ends = (len(parts), *range(min(len(parts), start + 1 + _MOST_COMMAS), start, -1))
            end = next((end for end in ends if self._labels_like(",".join(parts[start:end]))), start + 1)
            if name := ",".join(parts[start:end]).strip():
                yield name, self._meant(name)
            start = end

    def _labels_like(self, name: str) -> list[str]:
        spelling = _spelling(name)
        if whole_outpoints(name) is not None:  # a label must not redirect an outpoint
            return []
        return [spelling] if spelling in self._labelled else self._spellings.get(spelling.casefold(), [])

    def _meant(self, name: str) -> OutPoint | list[Coin]:
        if whole := whole_outpoints(name):
            return min(whole)
        labels, points, quoted = self._labels_like(name), self._beginning_with(name), f"`{shown(name, 100)}`"
        if len(labels) + len(points) > 1:
            meanings = [*(f"the label `{shown(label, 100)}`" for label in labels), *map(str, points)]
            more = f" or {len(meanings) - 2:,} more" if meanings[2:] else ""
            raise UsageError(
                f"--coins: {quoted} can mean {' or '.join(meanings[:2])}{more}; "
                "write the label exactly, or give TXID:INDEX",
                code="ambiguous-id",
            )
        if not labels and not points:
            raise UsageError(
                f"--coins: no unspent coin has the label {quoted} or begins with it; give a label from "
                f"`assent coins`, TXID:INDEX, or its first {_LEAST_DIGITS} characters or more",
                code="invalid-outpoint",
            )
        return self._labelled[labels[0]] if labels else points[0]

    def _beginning_with(self, name: str) -> list[OutPoint]:
        if (match := _PREFIX.fullmatch(name)) is None:
            return []
        digits, vout = match[1].lower(), match[2]
        points = (point for point in self._points if vout is None or point.vout == int(vout))
        return sorted(point for point in points if str(point).startswith(digits))


def _spelling(label: str) -> str:
    """Return a label without what a list does not show: further spaces, and how its accents are encoded."""
    return " ".join(normalize("NFC", label).split())


def _sums(coins: Collection[Coin], uses: dict[Coin, Use]) -> str:
    totals = {
        why: sum(coin.amount_sats for coin in coins if uses[coin] is use) for use, why in _WHY_LEFT.items()
    }
    return ", ".join(f"{sats(total)} is {why}" for why, total in totals.items() if total)
