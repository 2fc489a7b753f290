"""Every test in this directory compares the running coordinators with copies restarted from their records."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from worlds.outliving import compared


@pytest.fixture(autouse=True)
def _compared() -> Iterator[None]:
    with compared():
        yield
