"""One client directory and one simulated cluster for all tests. Each test has a new chain and a new server."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from worlds.homely import Home
from worlds.http_api import ApiClient, PaperApi
from worlds.paper_money import Pocket, a_home


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Home:
    return a_home(tmp_path_factory.mktemp("api"))


@pytest.fixture
def pocket(home: Home, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Pocket:
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(1_000_000, 2_000_000)
    pocket("balance")
    return pocket


@pytest.fixture
def api(pocket: Pocket) -> Iterator[PaperApi]:
    with PaperApi(pocket).running() as api:
        yield api


@pytest.fixture
def client(api: PaperApi) -> ApiClient:
    return api.client()
