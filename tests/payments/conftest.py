import pytest
from payments.history import History
from payments.programs import ProgramHistory
from payments.stand_ins import Setting


@pytest.fixture
def history(tmp_path, monkeypatch):
    """An empty history, whose steps the test calls."""
    made = History(Setting(tmp_path, monkeypatch))
    yield made
    made.close()


@pytest.fixture
def programs(tmp_path, monkeypatch):
    """An empty history with programs and a wallet service."""
    made = ProgramHistory(Setting(tmp_path, monkeypatch))
    yield made
    made.close()
