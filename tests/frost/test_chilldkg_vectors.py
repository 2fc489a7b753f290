"""Every ChillDKG vector: our own sessions always, the official files where they are."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from conformance.chilldkg import cases
from conformance.vector_files import OWN, official, skip_without_official


def read(path: Path) -> Iterator[object]:
    found = cases(str(path), path.read_text())
    assert found, f"{path} holds no ChillDKG cases"
    for name, thunk in found:
        yield pytest.param(thunk, id=f"{path.stem}: {name}")


@pytest.mark.parametrize("run", list(read(OWN / "chilldkg.json")))
def test_own_sessions(run: Callable[[], None]) -> None:
    run()


@skip_without_official("chilldkg")
@pytest.mark.parametrize("run", [case for path in official("chilldkg") for case in read(path)])
def test_official(run: Callable[[], None]) -> None:
    run()


def test_other_files_are_not_ours() -> None:
    assert cases("bip445.json", '{"sessions": [{"t": 1}]}') is None
    assert cases("x.json", "[]") is None
    assert cases("x.csv", "index,secret key") is None
