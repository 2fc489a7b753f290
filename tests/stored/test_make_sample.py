# tier: quick
"""`make sample` never damages an existing sample."""

import pytest
from stored import make_sample
from stored.archives import RELEASE


@pytest.fixture
def sample(tmp_path):
    file = tmp_path / "releases" / f"release-{RELEASE}.tar.gz"
    file.parent.mkdir()
    file.write_text("released\n")
    return file


def test_it_refuses_a_version_that_has_a_sample(sample, capsys):
    assert make_sample.main(["--out", str(sample.parents[1])]) == 2
    assert "raise the version" in capsys.readouterr().err
    assert sample.read_text() == "released\n"


def test_a_run_that_fails_halfway_writes_nothing(sample, monkeypatch):
    def fail(root, port):
        raise TimeoutError

    monkeypatch.setitem(make_sample.CLUSTERS, "release", lambda root, port: {})
    monkeypatch.setitem(make_sample.CLUSTERS, "devices", fail)
    with pytest.raises(TimeoutError):
        make_sample.main(["--replace", "--out", str(sample.parents[1])])
    assert list(sample.parent.iterdir()) == [sample]
    assert sample.read_text() == "released\n"
