"""Search the manual with SQLite's full-text index, which is built in memory for each search."""

from __future__ import annotations

import re
import sqlite3
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import closing

from msgspec import Struct

from assent.cli.manual.passages import passages
from cluster.errors import ConfigError, UsageError

__all__ = ["Match", "search"]

MAX_QUERY_LENGTH = 1_000
_MAX_MATCHES, _MAX_PER_PAGE = 8, 2

_LINES_PER_ROW = 10
"""A long passage is indexed in pieces, or a word in a long table would count for almost nothing."""

_WEIGHTS = {"start": 1.0, "guides": 1.0, "reference": 0.8, "security": 0.8, "internals": 0.7}
"""Most people who search want to do something, so a guide comes before an equally good page of internals."""

_FILLER = re.compile(
    "a|an|and|are|be|can|do|does|for|has|have|how|i|if|in|is|it|me|my|of|on|or|our|should|that|the|to|was|we"
    "|what|when|where|which|why|with"
)

_SYNONYMS = (
    ("lost", "lose", "loss"),
    ("stolen", "steal", "stole", "theft", "thief"),
    ("forgot", "forget", "forgotten"),
    ("dead", "died", "broken", "broke"),
    ("freeze", "frozen"),
    ("thaw", "unfreeze"),
    ("passphrase", "password"),
    ("seed phrase", "recovery phrase", "seed words", "mnemonic"),
    ("backup", "back up"),
    ("set up", "setup"),
    ("air gapped", "airgapped", "airgap", "offline"),
    ("upgrade", "update"),
    ("allowlist", "whitelist"),
    ("denylist", "blacklist", "blocklist"),
    ("office hours", "business hours", "working hours"),
    ("dual control", "four eyes", "maker checker"),
    ("audit trail", "audit log"),
    ("token", "api key"),
    ("hostile", "malicious", "compromised", "hacked"),
    ("vacation", "holiday"),
    ("reconcile", "reconciliation"),
    ("failover", "fail over"),
    ("kubernetes", "k8s", "helm"),
    ("2fa", "mfa", "totp"),
    ("openapi", "swagger"),
    ("javascript", "typescript", "nodejs"),
)
"""Words that the stemmer does not connect."""
_SYNONYM_WEIGHT = 0.6

_WORD = re.compile("".join(rf"{word}\b|" for group in _SYNONYMS for word in group if " " in word) + r"\S+")
"""A word of a query, or a synonym that has several words."""

_INDEX = """CREATE VIRTUAL TABLE manual USING fts5(
    title, heading, body, page UNINDEXED, anchor UNINDEXED, weight UNINDEXED, tokenize = porter)"""
_RANKED = """SELECT rowid, -weight * bm25(manual, 3, 1, 1) FROM manual WHERE manual MATCH ?"""
_SHOWN = """SELECT page, anchor, title, heading, snippet(manual, 2, '', '', '...', 26)
    FROM manual WHERE manual MATCH ? AND rowid = ?"""


class Match(Struct, frozen=True):
    """A passage that was found. `assent pages` prints it by the name in `page`."""

    page: str
    title: str
    excerpt: str


def search(query: str, pages: Mapping[str, str]) -> list[Match]:
    """Return the passages that fit `query` best. `pages` has the text of each page by its full name."""
    if len(query) > MAX_QUERY_LENGTH:
        raise UsageError(f"the search has more than {MAX_QUERY_LENGTH:,} characters; use a few words")
    terms, matches, per_page = _terms(query), list[Match](), Counter[str]()
    any_word = " OR ".join(word for term in terms for word in term)
    with closing(sqlite3.connect(":memory:")) as index:
        try:
            index.execute(_INDEX)
        except sqlite3.OperationalError:
            raise ConfigError(
                "this Python's SQLite lacks FTS5; `assent pages guides` lists the guides"
            ) from None
        index.executemany("INSERT INTO manual VALUES (?, ?, ?, ?, ?, ?)", _rows(pages))
        for row in _best_first(index, terms):
            page, anchor, title, heading, excerpt = index.execute(_SHOWN, (any_word, row)).fetchone()
            # A guide is offered whole, because one of its steps would lack the warnings of the others.
            name = page if page.startswith(("start/", "guides/")) else page + anchor
            if per_page[page] < _MAX_PER_PAGE and all(match.page != name for match in matches):
                per_page[page] += 1
                matches.append(Match(name, f"{title} > {heading}" if anchor else title, excerpt))
            if len(matches) == _MAX_MATCHES:
                break
    return matches


def _terms(query: str) -> list[list[str]]:
    """Return each word followed by its synonyms, quoted. Punctuation only joins a phrase, as in `policy-hours`."""
    typed = _WORD.findall(query.lower())
    phrases = (" ".join(re.findall(r"[^\W_]+", word.removesuffix("'s"))) for word in typed)
    words = [phrase for phrase in dict.fromkeys(phrases) if phrase]
    words = [word for word in words if not _FILLER.fullmatch(word)] or words
    groups = (next(((word, *group) for group in _SYNONYMS if word in group), (word,)) for word in words)
    return [[f'"{word}"' for word in dict.fromkeys(group)] for group in groups]


def _rows(pages: Mapping[str, str]) -> Iterator[tuple[str, str, str, str, str, float]]:
    for name, text in pages.items():
        parts, weight = passages(text), _WEIGHTS[name.partition("/")[0]]
        for part in parts:
            anchor = f"#{part.anchor}" if part.level > 1 else ""
            lines = [line for line in part.body.splitlines() if line]
            for start in range(0, len(lines), _LINES_PER_ROW):
                body = " ".join(lines[start : start + _LINES_PER_ROW])
                yield _plain(parts[0].heading), _plain(part.heading), _plain(body), name, anchor, weight


def _plain(markdown: str) -> str:
    without_links = re.sub(r"!?\[([^][]*)\]\([^)]*\)", r"\1", markdown)
    return " ".join(re.sub(r"```\w*|`|\*\*|(\|-+)+\|", "", without_links).split())


def _best_first(index: sqlite3.Connection, terms: list[list[str]]) -> list[int]:
    """Rank the rows by BM25 times the number of terms that they have, so that one rare word does not decide."""
    scores: dict[int, list[float]] = {}
    for term in terms:
        best: dict[int, float] = {}
        for word in term:
            # A word in the heading is counted apart, since BM25 gives little for each further occurrence.
            for row, score in index.execute(_RANKED, (f"{word} OR heading: {word}",)):
                best[row] = max(score if word == term[0] else score * _SYNONYM_WEIGHT, best.get(row, 0))
        for row, score in best.items():
            scores.setdefault(row, []).append(score)
    return sorted(scores, key=lambda row: -sum(scores[row]) * len(scores[row]))
