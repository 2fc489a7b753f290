"""`assent pages`: list, print or search the manual."""

from __future__ import annotations

import re
import textwrap
from pathlib import Path

import click

from assent.cli.common.call import Call, common
from assent.cli.common.output import Output
from assent.cli.manual.names import all_files, named
from assent.cli.manual.passages import under_heading
from assent.cli.manual.search import Match, search
from cluster.errors import UsageError
from policy.profile.wording import shown

__all__ = ["pages"]

_FILE_NAME = re.compile(r"\S+\.(md|ya?ml|json)|(configs|settings|enterprise)/\S+", re.IGNORECASE)


@click.command()
@common
@click.argument("name", nargs=-1, metavar="[NAME | WORDS]")
@click.option("--search", "must_search", is_flag=True, help="Search, even if a page has this name.")
def pages(call: Call, *, name: tuple[str, ...], must_search: bool) -> None:
    """Print the manual page, built-in policy or monitoring file called NAME, or search the manual for WORDS.

    Without either, list all names. The sections are start/, guides/, reference/, security/ and internals/.
    PAGE#HEADING prints one part of a page.

    \b
    Examples:
      assent pages start
      assent pages lost phone
      assent pages commands#common-options
      assent pages home.yaml
    """
    files, query = all_files(), " ".join(name).strip()
    page = query.partition("#")[0]
    if not query:
        call.output.give({"pages": list(files)}, "\n".join(files))
    elif must_search:
        _search(call.output, query, files)
    elif candidates := named(page, files):
        _print(call.output, query, candidates, files)
    elif _FILE_NAME.fullmatch(page):  # a script that saves a policy must not get search results in its place
        raise UsageError(
            f"no such page: {shown(query, 80)}; `assent pages` lists them, and `--search` searches their text",
            code="unknown-page",
        )
    else:
        _search(call.output, query, files)


def _print(output: Output, name: str, candidates: list[str], files: dict[str, Path]) -> None:
    whole, anchor = files[candidates[0]].read_text(encoding="utf-8"), name.partition("#")[2]
    part = under_heading(whole, anchor) if anchor else None
    output.give({"page": name, "text": part or whole}, part or whole)
    if part is not None:
        output.talk(f"this is a part of `assent pages {candidates[0]}`")
    elif anchor:
        output.talk(f"this is the whole page, which has no heading {shown(anchor, 80)}")
    for other in candidates[1:]:
        output.talk(
            f"another page has this name too: `assent pages {other if '/' in other else files[other].name}`"
        )
    if name.isalpha():
        output.talk(f"to search all pages for this word: `assent pages --search {name}`")


def _search(output: Output, query: str, files: dict[str, Path]) -> None:
    texts = {
        name: path.read_text(encoding="utf-8")
        for name, path in files.items()
        if path.suffix == ".md" and path.stem != "README"
    }
    if not (matches := search(query, texts)):
        raise UsageError(
            f"no page mentions {shown(query, 80)}; try another word, or read `assent pages guides`",
            code="unknown-page",
        )
    output.give({"query": query, "matches": matches}, "\n\n".join(map(_described, matches)))


def _described(match: Match) -> str:
    lines = [*textwrap.wrap(match.excerpt, 76, break_on_hyphens=False), f"$ assent pages {match.page}"]
    return "\n  ".join([match.title, *lines])
