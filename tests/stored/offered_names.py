"""Tabulates the Python names that the manual shows, and finds incompatible changes."""

from __future__ import annotations

import inspect
import re
from enum import EnumType
from importlib import import_module
from operator import attrgetter
from typing import Any, NewType, get_origin, is_protocol

from stored.archives import PROJECT, ROOT

Table = dict[str, dict[str, list[str]]]
"""By `module:name`: its `parameters`, the `positional` and the `required` ones, and a class's `members`."""

PACKAGES = PROJECT["tool"]["hatch"]["build"]["targets"]["wheel"]["packages"]


def offered() -> list[str]:
    """List the names of the package `assent`, the methods of its API, and the names that the pages import."""
    names = [f"assent:{name}" for name in import_module("assent").__all__]
    for kind in ("Wallet", "Node"):
        members = described(getattr(import_module("assent"), kind))["members"]
        names += [f"assent:{kind}.{member}" for member in members]
    for page in sorted([ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]):
        for module, imported in re.findall(r"from ([\w.]+) import (\w+(?:, \w+)*)", page.read_text()):
            if module.partition(".")[0] in PACKAGES:
                names += [f"{module}:{name}" for name in imported.split(", ")]
    return list(dict.fromkeys(names))


def table_of(names: list[str]) -> Table:
    """Describe those of the names that import."""
    table = {}
    for name in names:
        module, _, attribute = name.partition(":")
        try:
            table[name] = described(attrgetter(attribute)(import_module(module)))
        except (ImportError, AttributeError):
            continue
    return table


def described(value: Any) -> dict[str, list[str]]:
    """Describe how a value is called, and the public members that it has from this project's classes."""
    try:
        parameters = list(inspect.signature(value).parameters.values())
    except (TypeError, ValueError):  # a constant, or an exception with a built-in constructor
        parameters = []
    named = [p for p in parameters if p.kind not in {p.VAR_POSITIONAL, p.VAR_KEYWORD}]
    classes = value.__mro__ if isinstance(value, type) else ()
    ours = [cls for cls in classes if cls is value or cls.__module__.partition(".")[0] in PACKAGES]
    names = {name for cls in ours for name in (*vars(cls), *inspect.get_annotations(cls))}
    members = {"members": sorted(name for name in names if not name.startswith("_"))}
    if isinstance(value, EnumType | NewType) or get_origin(value) or is_protocol(value):
        return members  # their signatures are Python's, and differ between its versions
    return members | {
        "parameters": [p.name for p in parameters],
        "positional": [p.name for p in named if p.kind is not p.KEYWORD_ONLY],
        "required": [p.name for p in named if p.default is p.empty],
    }


def taken_away(before: Table, now: Table) -> list[str]:
    """List what breaks a program that was written for `before`."""
    gone = [f"`{name}` does not import" for name in before if name not in now]
    kept = [name for name in before if name in now]
    return gone + [f"`{name}`: {what}" for name in kept for what in _broken(before[name], now[name])]


def _broken(old: dict[str, list[str]], new: dict[str, list[str]]) -> list[str]:
    found = [f"member `{name}` is gone" for name in old["members"] if name not in new["members"]]
    if "parameters" not in old or "parameters" not in new:
        return found
    public = [name for name in old["parameters"] if not name.startswith("_")]
    found += [f"parameter `{name}` is gone" for name in public if name not in new["parameters"]]
    found += [f"`{name}` is required now" for name in new["required"] if name not in old["required"]]
    positional = [name for name in old["positional"] if name in public]
    moved = (name for name in positional if new["positional"][public.index(name) :][:1] != [name])
    return found + [f"parameter `{name}` has moved" for name in moved if name in new["parameters"]]
