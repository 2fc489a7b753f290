"""Every kind of record that a release could store still decodes, and every release has its sample."""

import pytest
from stored.archives import RELEASE, STORED, VERSION
from stored.record_examples import record_examples

from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.table import all_kinds, read

EXAMPLES = STORED.with_name("records")


@pytest.mark.parametrize("file", sorted(EXAMPLES.glob("*.txt")), ids=lambda file: file.stem)
def test_every_record_of_a_release_decodes(file):
    unreadable = {}
    for kind, body in map(str.split, file.read_text().splitlines()):
        try:
            read(Record(kind, NO_WALLET, bytes.fromhex(body)))
        except ValueError as error:
            unreadable[kind] = str(error)
    assert unreadable == {}, "give a changed record a new kind, and read the old one in assent_migrations"


def test_the_sample_of_this_version_has_todays_records():
    examples = record_examples()
    assert {line.split()[0] for line in examples} == set(all_kinds())
    assert examples == (EXAMPLES / f"release-{RELEASE}.txt").read_text().splitlines(), (
        f"if {VERSION} is released, raise the version and run `make sample`; otherwise `make sample REPLACE=1`"
    )


def test_every_release_has_its_sample():
    clusters = {f"release-{release}.tar.gz" for release in range(1, RELEASE + 1)}
    devices = {f"devices-{release}.tar.gz" for release in range(2, RELEASE + 1)}
    assert {file.name for file in STORED.glob("*.tar.gz")} == clusters | devices
