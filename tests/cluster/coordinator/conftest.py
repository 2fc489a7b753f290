"""In this folder every story compares the coordinators with ones that start from their disks."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from worlds.outliving import compared


@pytest.fixture(autouse=True)
def _compared() -> Iterator[None]:
    with compared():
        yield
