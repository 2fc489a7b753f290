"""A pytest plugin: one line that names the outside data and programs whose tests were skipped (docs/test-inputs.md)."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Generator, Iterable

import pytest

INPUTS = {
    "official vectors": r"official vectors",
    "real chain data": r"real chain data",
    "BOLT 11 examples": r"ASSENT_BOLT11",
    "btcd or ElectrumX": r"needs (btcd|ElectrumX)",
    "lnd's Taproot vectors": r"Taproot vectors",
    "lnd": r"needs lnd",
    "txoo": r"needs txoo",
    "Prometheus": r"needs Prometheus",
    "QR libraries": r"peers/qr",
    "zbar": r"zbar",
    "WebKit": r"IN WEBKIT",
    "Chromium": r"BROWSER TEST|chromium|make browser|node is not installed",
    "the built phone page": r"make phone",
}
"""The name of each input, and how to recognise the reason of a test that is skipped without it."""


def closing_line(reasons: Iterable[str]) -> str:
    """Count the skips for each missing input. Skips for other reasons, such as the platform, are left out."""
    counts = Counter(
        next((name for name, pattern in INPUTS.items() if re.search(pattern, reason, re.I)), None)
        for reason in reasons
    )
    missing = [f"{name} ({counts[name]})" for name in INPUTS if counts[name]]
    if not missing:
        return "outside vectors and peers: none skipped"
    return f"outside vectors and peers skipped: {', '.join(missing)}; see docs/test-inputs.md"


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> Generator[None]:
    """Write the line after pytest's short summary, so that only pytest's own totals follow it."""
    yield
    if not terminalreporter.config.option.collectonly:
        skips = terminalreporter.stats.get("skipped", [])
        terminalreporter.write_line(closing_line(report.longrepr[2] for report in skips))
