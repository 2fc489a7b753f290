"""Generate the reading lists of docs/security/auditing.md from the modules that a node loads (`make docs`).

The lists hold no counts of lines, so that they change only when a file joins or leaves them.
"""

from __future__ import annotations

import ast
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
_PAGE = ROOT / "docs/security/auditing.md"
_HEADING = "## Two reading lists\n"

_SECRET_FOLDERS = ("curve", "frost", "frost/reshare", "musig2", "cluster/protocol/keys")
_SECRET_TYPES = ("Seed", "Keys", "Secrets", "SecretScalar", "SecretBytes", "KeyShare", "SignerSession")
_PAYMENT_FOLDERS = tuple(f"cluster/signer/node/{step}" for step in ("requests", "deciding", "signing"))
_JUDGING_FOLDERS = (
    "cluster/signer/node",
    "cluster/signer/judge",
    "taproot",
    "taproot/lightning",
    "policy/judging",
    "policy/judging/lightning",
    "policy/judging/when",
    "policy/budget",
)

_SECTION = """
`make docs` generates these lists from the modules that every node loads.
A folder alone stands for all such files in it.

**What touches a share** is the cryptography, the seed's storage, and every other file that names one of
{types}:

{share}

**The way from a request to a signature** adds the node's entry, its folders `requests`, `deciding` and `signing`,
the files that those three import directly, and the code that parses and judges a transaction:

{signature}
"""


def node_modules() -> list[str]:
    """Return the names of our modules that every signing node loads."""
    return (ROOT / "tests/codebase/node_modules.txt").read_text().split()


def node_files() -> set[Path]:
    """Return the source files of a node's modules, without the `__init__.py` of its packages."""
    return _source_files(node_modules())


def share_files() -> set[Path]:
    """Return the files of a node that can hold a seed, a share or a secret nonce."""
    return {
        file
        for file in node_files()
        if str(file.parent) in _SECRET_FOLDERS or not set(_names_in(file)).isdisjoint(_SECRET_TYPES)
    }


def signature_files() -> set[Path]:
    """Return `share_files`, and the files that take a request to its signature."""
    files = node_files()
    steps = {file for file in files if str(file.parent) in _PAYMENT_FOLDERS}
    judging = {file for file in files if str(file.parent) in _JUDGING_FOLDERS}
    return share_files() | steps | (imported_by(steps) & files) | judging


def imported_by(files: Iterable[Path]) -> set[Path]:
    """Return our source files that `files` import, also from inside functions."""
    statements = [node for file in files for node in _syntax(file) if isinstance(node, ast.ImportFrom)]
    modules = {node.module or "" for node in statements}
    names = {f"{node.module}.{alias.name}" for node in statements for alias in node.names}
    return _source_files(modules | names)


def page() -> str:
    """Return the page with its reading lists up to date."""
    before, _, rest = _PAGE.read_text(encoding="utf-8").partition(_HEADING)
    section = _SECTION.format(
        types=", ".join(f"`{name}`" for name in _SECRET_TYPES),
        share=_by_folder(share_files()),
        signature=_by_folder(signature_files() - share_files(), listed=share_files()),
    )
    return before + _HEADING + section + rest[rest.index("\n## ") :]


def _source_files(modules: Iterable[str]) -> set[Path]:
    """Return the files of those names that are our modules. Packages are left out."""
    files = (Path(f"{module.replace('.', '/')}.py") for module in modules)
    return {file for file in files if (ROOT / file).exists()}


def _syntax(file: Path) -> Iterator[ast.AST]:
    return ast.walk(ast.parse((ROOT / file).read_bytes()))


def _names_in(file: Path) -> Iterator[str]:
    return (node.id for node in _syntax(file) if isinstance(node, ast.Name))


def _by_folder(files: set[Path], listed: Iterable[Path] = ()) -> str:
    """Return a Markdown list: first the folders that `files` and `listed` cover whole, then the other files."""
    partial = {file.parent for file in node_files().difference(files, listed)}
    names = defaultdict(list)
    for file in sorted(files):
        names[file.parent].append(f"`{file.name}`")
    whole = ", ".join(f"`{folder}/`" for folder in sorted(names) if folder not in partial)
    parts = [f"`{folder}/`: {', '.join(names[folder])}" for folder in sorted(names) if folder in partial]
    return "\n".join(f"- {line}" for line in (whole, *parts))


if __name__ == "__main__":
    _PAGE.write_text(page(), encoding="utf-8")
