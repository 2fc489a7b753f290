"""A pytest plugin that ends a run with a few lines: what was left out, and how to run it."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Generator, Iterable

import pytest
from tiers.soak import LONG

INPUTS = {
    "official vectors": r"official vectors",
    "real chain data": r"real chain data",
    "the last release": r"ASSENT_LAST_RELEASE",
    "LibreOffice": r"ASSENT_SOFFICE",
    "BOLT 11 examples": r"ASSENT_BOLT11",
    "btcd or ElectrumX": r"needs (btcd|ElectrumX)",
    "lnd's Taproot vectors": r"Taproot vectors",
    "lnd": r"needs lnd",
    "LDK": r"needs LDK",
    "BDK": r"needs BDK",
    "poppler": r"needs pdftoppm",
    "lnurl": r"needs the lnurl",
    "Lightning apps": r"needs the Lightning apps",
    "PostgreSQL": r"needs PostgreSQL",
    "PgBouncer": r"needs PgBouncer",
    "Caddy": r"needs Caddy",
    "txoo": r"needs txoo",
    "Prometheus": r"needs Prometheus",
    "QR libraries": r"peers/qr",
    "zbar": r"zbar",
    "swtpm": r"needs swtpm",
    "the Android tools": r"needs the Android tools",
    "WebKit": r"IN WEBKIT",
    "Chromium": r"BROWSER TEST|chromium|make browser|node is not installed",
    "the built phone page": r"make phone",
}
"""The name of each input, and how to recognise the reason of a test that is skipped without it."""


LEFT_OUT = {
    "quick": "left out: slower tests, and those with outside peers or root; add TIER=ci or TIER=all to this make test",
    "ci": "left out: the slowest tests; add TIER=all to this make test",
    "all": "left out: the long settings; run make test TIER=soak",
}


def closing_lines(tier: str, reasons: Iterable[str]) -> list[str]:
    """Name the next tier, and count the skips for each missing input."""
    counts = Counter(map(_cause, reasons))
    lines = [LEFT_OUT[tier]] if tier in LEFT_OUT else []
    if missing := [f"{name} ({counts[name]})" for name in INPUTS if counts[name]]:
        lines.append(f"skipped for missing inputs: {', '.join(missing)}; see tests/INPUTS.md")
    if counts["soak"]:
        lines.append(f"skipped until TIER=soak: {counts['soak']}")
    if counts["other"]:
        lines.append(
            f"skipped on this system or for this user: {counts['other']}; PYTEST_ARGS=-rs lists the reasons"
        )
    return lines


def _cause(reason: str) -> str:
    if any(setting in reason for setting in LONG):
        return "soak"
    return next((name for name, pattern in INPUTS.items() if re.search(pattern, reason, re.I)), "other")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> Generator[None]:
    """Write the lines after pytest's short summary, so that only pytest's own totals follow them."""
    yield
    if not terminalreporter.config.option.collectonly:
        skips = terminalreporter.stats.get("skipped", [])
        for line in closing_lines(terminalreporter.config.option.tier, (skip.longrepr[2] for skip in skips)):
            terminalreporter.write_line(line)
