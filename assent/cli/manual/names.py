"""Find a page of the manual, a built-in policy or a monitoring file by its name."""

from __future__ import annotations

import re
from pathlib import Path

from assent._device.shipped import shipped

__all__ = ["SECTIONS", "all_files", "named"]

SECTIONS = ("start", "guides", "reference", "security", "internals")

_FILES = (
    *(("docs", f"{section}/*.md") for section in SECTIONS),
    ("docs", "README.md"),
    ("configs", "**/*.yaml"),
    ("deploy", "prometheus/*.yml"),
    ("deploy", "grafana/*.json"),
    ("deploy", "Caddyfile"),
)


def all_files() -> dict[str, Path]:
    """Return every file by its full name, such as `guides/pay`, in the order of the sections."""
    return {
        str(path.relative_to(shipped(folder)).with_suffix("")): path
        for folder, pattern in _FILES
        for path in sorted(shipped(folder).glob(pattern))
    }


def named(name: str, files: dict[str, Path]) -> list[str]:
    """Return the full names that `name` can mean, the likeliest first. It may be a path from a page's link."""
    name = re.sub(r"^(\.\.?/)?(docs/|configs/|deploy/)?", "", name)
    if (section := name.removesuffix("/")) in SECTIONS:  # `security` also names a company's policy
        return [*_matching(name, files), f"{section}/README"]
    if name.removesuffix(".md") == "README":
        return ["README"]
    return _matching(name, files)


def _matching(name: str, files: dict[str, Path]) -> list[str]:
    return [page for page, path in files.items() if name in {page, page + path.suffix, path.stem, path.name}]
