"""tests/INPUTS.md names the outside files and programs that the tests really use."""

import re
from hashlib import sha256
from pathlib import Path

import pytest
from conformance.vector_files import OFFICIAL
from worlds.outside import CHAIN_DATA

from tools.vectors import listed_sources

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "tests/INPUTS.md").read_text()


def section(title):
    return PAGE.split(f"\n## {title}\n")[1].split("\n## ")[0]


VECTOR_HASHES = {
    f"{source.folder}/{name}": digest for source in listed_sources() for name, digest in source.files.items()
}
DATA_HASHES = dict(
    re.findall(r"^\| `(\S+)` \| `([0-9a-f]{64})` \|$", section("Real chain data"), re.MULTILINE)
)


@pytest.mark.parametrize(
    ("title", "folder", "listed"),
    [("official vectors", OFFICIAL, VECTOR_HASHES), ("real chain data", CHAIN_DATA, DATA_HASHES)],
    ids=["vectors", "chain data"],
)
def test_the_files_that_are_present_have_the_listed_hashes(title, folder, listed):
    assert listed
    files = [file for file in folder.rglob("[!.]*") if file.is_file()]
    if not files:
        pytest.skip(f"no {title} in {folder}")
    present = {str(file.relative_to(folder)): sha256(file.read_bytes()).hexdigest() for file in files}
    assert present == {name: listed.get(name) for name in present}


def test_the_page_has_the_version_of_every_peer_that_is_installed():
    scripts = "".join((ROOT / name).read_text() for name in ("Makefile", "tests/peers/qr/build"))
    pinned = re.findall(r"(@?[\w./-]+)(?:@| == )(v?\d+\.\d+\.\d+)", scripts)
    pinned += re.findall(
        r"^require (\S+) (v\S+)", (ROOT / "tests/peers/lnd/go.mod").read_text(), re.MULTILINE
    )
    for crate in ROOT.glob("tests/peers/*/Cargo.toml"):
        pinned += re.findall(r'^(\S+) = { version = "=(\S+)"', crate.read_text(), re.MULTILINE)
    assert dict(re.findall(r": `(\S+)` \| (\S+) \|", section("Peers"))) == dict(pinned)


def test_only_two_modules_know_the_folder_beside_the_clone():
    """Both skip without it. A third would break a clone that stands alone."""
    pattern = re.compile(r"""\.\./shared|["']shared["'] /|/ ["']shared["']""")
    files = (file for folder in ("tests", "bench", "tools") for file in (ROOT / folder).rglob("*.py"))
    readers = {file.name for file in files if pattern.search(file.read_text())}
    assert readers - {Path(__file__).name, "test_conformance.py"} == {"vector_files.py", "outside.py"}
