"""The ready set-ups, which the files of this folder share."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

import pytest
from losses.set_ups import Made, SetUp, make


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Callable[[SetUp], Made]:
    """Each set-up, made when it is first needed. Its copies share its ports, so no other worker may have it."""
    return cache(lambda set_up: make(set_up, tmp_path_factory.mktemp("made")))
