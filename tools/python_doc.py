"""Generate the reference at the end of docs/reference/python.md from the API. The guide above it is written by hand."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from enum import Enum
from pathlib import Path

import assent

_PAGE = Path(__file__).resolve().parents[1] / "docs/reference/python.md"
_HEADING = "## Reference\n"


def page() -> str:
    """Return the page with its reference up to date."""
    guide = _PAGE.read_text(encoding="utf-8").partition(_HEADING)[0]
    rows = [
        _HEADING,
        "`make docs` generates this section.\n",
        "### Wallet\n",
        *_methods(assent.Wallet),
        "### Node\n",
        *_methods(assent.Node, "status"),
        "### Types\n",
        "Results are frozen, and `msgspec.to_builtins` converts them for JSON.",
        "`help(assent.Balance)` explains a type's fields, and later releases may add fields and values.\n",
        "| name | fields or values |\n|---|---|",
        *_types(),
    ]
    return guide + "\n".join(rows) + "\n"


def _methods(kind: type, *inherited: str) -> Iterator[str]:
    for name in (name for name in (*vars(kind), *inherited) if not name.startswith("_")):
        member = getattr(kind, name)
        signature = "" if isinstance(member, property) else _signature(inspect.signature(member))
        paragraphs = (inspect.getdoc(member) or "").split("\n\n")
        yield f"**`{name}{signature}`**\\\n" + "\n".join(" ".join(text.split()) for text in paragraphs) + "\n"


def _signature(signature: inspect.Signature) -> str:
    parts: list[str] = []
    for parameter in signature.parameters.values():
        if parameter.kind is parameter.KEYWORD_ONLY and "*" not in parts:
            parts.append("*")
        default = getattr(parameter.default, "__name__", repr(parameter.default))
        if parameter.name != "self":
            suffix = "" if parameter.default is parameter.empty else f" = {default}"
            parts.append(f"{parameter.name}: {parameter.annotation}{suffix}")
    return f"({', '.join(parts)}) -> {signature.return_annotation}"


def _types() -> Iterator[str]:
    for name in assent.__all__:
        kind = getattr(assent, name)
        is_enum = isinstance(kind, type) and issubclass(kind, Enum)
        if parts := [member.value for member in kind] if is_enum else getattr(kind, "__struct_fields__", ()):
            yield f"| `{name}` | {'one of ' * is_enum}{', '.join(f'`{part}`' for part in parts)} |"


if __name__ == "__main__":
    print(page(), end="")
