"""The `last_error` fixture: the code of the error that a command in this process ended with."""

import pytest

from assent.cli import commands


@pytest.fixture
def last_error(monkeypatch):
    """Return a function that takes the code of the newest error, or "" if there was none since the last call."""
    codes = []
    report = commands.report_error

    def recording(output, error):
        codes[:] = [error.code]
        return report(output, error)

    monkeypatch.setattr(commands, "report_error", recording)
    return lambda: codes.pop() if codes else ""
