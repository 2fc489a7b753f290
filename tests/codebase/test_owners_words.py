# tier: quick
"""Everyday screens use an owner's words.

The terms of the protocol appear only in details, and in the commands, options and settings that have those names.
"""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
TERMS = re.compile(r"roster|epoch|lineage|anchor|quarantin", re.IGNORECASE)
NAMES = re.compile(r"`[^`]*`|--[a-z-]+|\w*\.anchor|^(# )?anchor: |^assent [a-z ]+$")
SQL = re.compile(r"\b(CREATE|SELECT|DELETE|INSERT|UPDATE) ")

PEER_FAULTS = {"BadMessage", "WrongParty"}
"""Their texts are for the log. Screens show only their codes."""

FOR_EXPERTS = (
    # The commands `roster`, `init` and `quarantine`, and the format of their files.
    "assent/cli/by_hand/setup.py",
    "assent/cli/emergency/quarantine.py",
    "assent/_device/directory/roster.py",
    "cluster/protocol/roster/",
    # Audits, evidence, logs and metrics.
    "assent/cli/emergency/evidence.py",
    "assent/_device/auditing/",
    "assent/_device/node_log/",
    "assent/_device/monitoring/catalogue.py",
    "cluster/features/audit/",
    "cluster/protocol/evidence/",
    # References, in which an anchor is also Lightning's or YAML's.
    "assent/demo/",
    "assent/http/channel_descriptions.py",
    "cluster/io/settings/strict_yaml.py",
    "policy/explaining/channel",
    "policy/explaining/reference",
    "policy/judging/registry.py",
    "policy/judging/when/when_people.py",
    # What is on paper, or has a published hash, and the tag of a key.
    "assent/standalone/",
    "cluster/devices/backup_sheet.py",
    "cluster/protocol/keys/seed.py",
)


def sentences(node):
    """Yield the line and text of each string with several words, except in docstrings and the help of options."""
    match node:
        case ast.Expr(value=ast.Constant()) | ast.keyword(arg="help"):
            return
        case ast.Call(func=ast.Name(id=name)) if name in PEER_FAULTS:
            return
        case ast.Constant(value=str(text)) if " " in text:
            yield node.lineno, text
        case ast.JoinedStr(values=parts):
            if " " in (text := "".join(it.value if isinstance(it, ast.Constant) else "X" for it in parts)):
                yield node.lineno, text
            for part in parts:
                yield from sentences(part.value) if isinstance(part, ast.FormattedValue) else ()
        case _:
            for child in ast.iter_child_nodes(node):
                yield from sentences(child)


def with_terms(source):
    found = sentences(ast.parse(source)) if TERMS.search(source) else ()
    return [
        (line, text) for line, text in found if not SQL.search(text) and TERMS.search(NAMES.sub("", text))
    ]


@pytest.mark.parametrize("package", ["assent", "cluster", "policy"])
def test_no_everyday_text_has_a_term_of_the_protocol(package):
    names = (str(path.relative_to(ROOT)) for path in sorted((ROOT / package).rglob("*.py")))
    found = [
        f"{name}:{line}: {text}"
        for name in names
        if not name.startswith(FOR_EXPERTS)
        for line, text in with_terms((ROOT / name).read_text())
    ]
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ('talk(f"{name} has left the roster")', True),
        ("talk(f\"stopped{' in QUARANTINE' * is_old}\")", True),
        ('talk("run `assent quarantine end`, or give --anchor")', False),
        ('"""The roster of an epoch."""', False),
    ],
)
def test_the_search_finds_sentences_but_no_names(source, is_found):
    assert bool(with_terms(source)) == is_found
