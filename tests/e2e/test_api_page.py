"""The commands of docs/api.md lead from the installed wheel to a mined payment."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest
from e2e.tour import REPOSITORY, Tour, blocks
from worlds.ports import free_port

pytestmark = pytest.mark.slow


def test_the_page_leads_from_a_token_to_a_mined_payment(binaries: Path, tmp_path: Path) -> None:
    if not (shutil.which("curl") and shutil.which("jq")):
        pytest.skip("needs curl and jq")
    tour = Tour(tmp_path, binaries=binaries)
    script = "".join(block.text for block in blocks(REPOSITORY / "docs" / "api.md"))
    script = script.replace("8733", str(tour.port)).replace(
        "assent regtest", f"assent regtest --port {free_port()}"
    )
    shell = subprocess.Popen(
        ["bash", "-e", "-o", "pipefail", "-c", script],
        cwd=tmp_path,
        env=tour.environment(),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )
    try:
        printed = shell.communicate(timeout=400)[0]
    finally:
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
        if (tmp_path / "demo/laptop/regtest/control.sock").exists():
            tour.assent("stop", "--datadir", "demo/laptop")

    assert shell.returncode == 0, printed
    [txid] = re.findall(r'^\["already_paid","confirmed","([0-9a-f]{64})"\]$', printed, re.MULTILINE)
    assert txid in (tmp_path / "chain.log").read_text()
    assert re.search(r'"address": "bcrt1p\w+"', printed)
    assert "payment.queued" in printed
    assert len(re.findall(rf"withdrawal-1,{txid},confirmed,.*,-?250000,", printed)) == 1
    assert not re.search(
        "assent_[0-9a-f]|withdrawal-1|order-1042|bug", (tmp_path / "demo/laptop/run.log").read_text()
    )
