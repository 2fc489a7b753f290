"""A change of a wire or storage format needs a new release with its own sample (CONTRIBUTING.md)."""

import re
from importlib.metadata import version
from typing import Annotated

import pytest
from msgspec import Meta, Struct
from stored.archives import FILES, RELEASE, ROOT, STORED, VERSION, releases
from stored.formats import field_lines, formats, lost_lines, schemas_in, shape_of
from stored.old_payments import OldClient

from cluster.protocol.messages.kinds import Busy, Gone, Header
from cluster.protocol.messages.tails import Field

RULE = (
    f"a format differs from that of release {RELEASE}: raise the version in pyproject.toml to 0.{RELEASE + 1}.0, "
    "run `make sample`, and add the release to docs/guides/upgrade.md; "
    f"if {VERSION} is not released yet, run `make sample REPLACE=1` instead"
)


@pytest.fixture(scope="module")
def today():
    return formats()


def test_the_formats_are_those_recorded_for_this_version(today):
    recorded = (STORED / f"release-{RELEASE}-formats.txt").read_text().splitlines()
    assert set(today) == set(recorded), RULE


@pytest.mark.parametrize("file", releases("release-{}-formats.txt"))
def test_no_message_or_record_of_any_release_has_changed(file, today):
    earlier = [line for line in file.read_text().splitlines() if line.startswith(("letter ", "record "))]
    assert len(earlier) >= 64 + 51, "release 1 had so many"
    assert lost_lines(file.read_text().splitlines(), today) == []


def test_the_table_of_fields_may_only_grow():
    def lines(*table):
        return list(field_lines(table, {Busy, Gone, Header}))

    first, second = Field(1, "Gone", "hint", int), Field(2, "Busy", "until", int)
    assert lost_lines(lines(first), lines(first, second)) == []
    for changed in ((3, "Gone", "hint", int), (1, "Busy", "hint", int), (1, "Gone", "hint", str)):
        assert lost_lines(lines(first), lines(Field(*changed))) == lines(first)
    for table in ((second, first), (first, first), (Field(1, "Header", "hint", int),)):
        with pytest.raises(AssertionError):
            lines(*table)


def test_every_release_has_its_sample():
    expected = {name.format(release) for name in FILES for release in range(1, RELEASE + 1)}
    never_made = {"devices-1.tar.gz", "release-1-names.json"}
    present = {file.name for file in STORED.iterdir()} - {"README.md", "error-codes.txt"}
    assert present == expected - never_made, "`make sample` writes that of the current version"


def test_every_release_is_listed_and_the_last_is_this_program():
    page = (ROOT / "docs/guides/upgrade.md").read_text()
    table = page.split("\n## Releases\n")[1].split("---|\n")[1].split("\n\n")[0]
    rows = [[cell.strip() for cell in line.split("|")[1:]] for line in table.splitlines()]
    assert [int(row[0]) for row in rows] == list(range(1, RELEASE + 1))
    assert rows[-1][1] == VERSION == version("assent")


def test_every_kind_of_format_is_described(today):
    starts = (
        "letter 1 HELLO: [protocol int",
        "record roster: [",
        "record payment: [",
        "record payment-attempt: [",
        "record payment-stop: [",
        "record payment-settled: [",
        "column payment_attempt.verdicts: {",
        "struct: {format ",
        "sqlite: CREATE TABLE record (",
        "sqlite: CREATE TABLE IF NOT EXISTS coin (",
        "sqlite: CREATE TABLE IF NOT EXISTS head (",
    )
    assert [start for start in starts if not any(line.startswith(start) for line in today)] == []


def test_all_that_a_wallet_database_holds_is_described(today, tmp_path, monkeypatch, capsys):
    client = OldClient(3, tmp_path, monkeypatch, capsys)
    client("watch", "--once")
    described = {match[1] for line in today if (match := re.match(r"sqlite: CREATE [A-Z ]+ (\w+)", line))}
    names = {name for (name,) in client.sql("SELECT name FROM sqlite_schema WHERE name NOT LIKE 'sqlite_%'")}
    assert "payment_record" in names
    assert names - described == set()


def test_schemas_are_found_in_any_string_literal():
    source = '''
A = """CREATE TABLE a
    (x BLOB); CREATE INDEX i ON a (x);"""
def migrate(run):
    run("ALTER TABLE a ADD COLUMN y TEXT")
    run(f"CREATE TABLE b (z CHECK (z < {LIMIT}))")
    run("SELECT x FROM a")
'''
    assert sorted(schemas_in(source)) == [
        "ALTER TABLE a ADD COLUMN y TEXT",
        "CREATE INDEX i ON a (x)",
        "CREATE TABLE a (x BLOB)",
        "CREATE TABLE b (z CHECK (z < ?))",
    ]


def test_a_shape_has_nested_fields_in_their_order():
    class Inner(Struct, array_like=True):
        txid: bytes
        vout: Annotated[int, Meta(title="no bound")] = 0

    class Outer(Struct):
        coins: list[Inner]
        labels: dict[str, str | None]

    assert shape_of(Outer) == "{coins ([txid bytes, vout? int], ...), labels {str: str | none}}"


class Tree(Struct):
    children: tuple["Tree", ...]


def test_a_struct_may_contain_itself():
    assert shape_of(Tree) == "{children (recursive 1, ...)}"
