# tier: quick
"""Data that has crossed the air gap is told apart as foreign, damaged, altered or of another release."""

from hashlib import sha256

import pytest
from worlds.codes import has_code
from worlds.damage import altered

from assent._device.airgap.kept_bundles import kept_bundle
from cluster.errors import UsageError
from cluster.features.airgap.device.envelope import NewcomerEnvelope, unwrap, wrap
from cluster.features.airgap.encodings.limits import MAGIC
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.protocol.messages.release import RELEASE

LAST_KIND = NewcomerEnvelope(b"hello")
GOOD = wrap(LAST_KIND)
KIND, CONTENT = GOOD[len(MAGIC) + 1], GOOD[len(MAGIC) + 2 : -4]


def with_checksum(body):
    return body + sha256(body).digest()[:4]


def test_a_bundle_that_was_kept_before_an_upgrade_is_not_offered_again(tmp_path):
    datadir = DataDir.locate(tmp_path, "regtest")
    datadir.path.mkdir(parents=True, mode=0o700)
    file = datadir.path / "request-ab.bundle"
    write_private(file, GOOD)
    assert kept_bundle(datadir, "ab") == file
    write_private(file, with_checksum(MAGIC + bytes([1, KIND]) + CONTENT))
    assert kept_bundle(datadir, "ab") is None


def test_a_whole_envelope_is_read():
    assert unwrap(with_checksum(MAGIC + bytes([RELEASE, KIND]) + CONTENT)) == LAST_KIND


@pytest.mark.parametrize(
    ("data", "code"),
    [
        pytest.param(with_checksum(b"A" + GOOD[1:-4]), "not-a-bundle", id="magic"),
        pytest.param(with_checksum(MAGIC + bytes([RELEASE])), "bundle-damaged", id="no kind"),
        pytest.param(altered(GOOD, -1), "bundle-damaged", id="checksum"),
        pytest.param(
            with_checksum(MAGIC + bytes([RELEASE, KIND + 1]) + CONTENT), "invalid-bundle", id="kind"
        ),
        pytest.param(with_checksum(GOOD[:-5]), "invalid-bundle", id="content"),
    ],
)
def test_each_fault_of_an_envelope_has_its_code(data, code):
    with pytest.raises(UsageError, check=has_code(code)):
        unwrap(data)


@pytest.mark.parametrize(
    ("release", "kind", "writer", "older"),
    [
        (1, 0, "the online device runs 0.15 or earlier", "the online device"),
        (1, 1, "the air-gapped signer runs 0.15 or earlier", "the air-gapped signer"),
        (RELEASE + 1, 98, f"the online device runs 0.{RELEASE + 1}", "this device"),
        (RELEASE + 1, 99, f"the air-gapped signer runs 0.{RELEASE + 1}", "this device"),
    ],
)
def test_another_release_is_named_whatever_its_content(release, kind, writer, older):
    with pytest.raises(UsageError, check=has_code("other-release")) as refusal:
        unwrap(with_checksum(MAGIC + bytes([release, kind]) + b"any content"))
    for part in (writer, f"this device runs 0.{RELEASE}", f"upgrade {older}"):
        assert part in str(refusal.value)
    assert ("or, if it is upgraded, export again" in str(refusal.value)) == (release < RELEASE)
