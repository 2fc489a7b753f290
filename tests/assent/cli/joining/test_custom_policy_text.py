# tier: quick
"""A terminal shows a custom policy in words, with every address, and asks nobody to read YAML."""

from __future__ import annotations

import sys
from pathlib import Path
from types import SimpleNamespace

import click
import pytest

from assent._device.joining.owner import PlanReview
from assent.cli.common.output import Output
from assent.cli.joining.screen import MARK
from assent.cli.joining.terminal_owner import TerminalOwner
from cluster.io.settings.payees import with_payee

ADDRESS = "bcrt1qqqqsyqcyq5rqwzqfpg9scrgwpugpzysnard0ew"
COMPANY = (Path(__file__).parents[4] / "configs" / "company.yaml").read_text()


@pytest.mark.parametrize("verbose", [False, True])
def test_a_custom_policy_is_shown_in_words_and_its_text_only_on_request(monkeypatch, capsys, verbose):
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    monkeypatch.setattr(click, "confirm", lambda *_, **__: False)
    output = Output(as_json=False)
    output.verbose = verbose
    policy = with_payee(COMPANY, "suppliers", ADDRESS, "acme")
    owner = TerminalOwner(SimpleNamespace(output=output))
    assert not owner.review_plan(PlanReview(None, {}, {"home": policy}, (), "", "", ()))
    screen = capsys.readouterr().err
    assert f"{MARK}  The fee is at most 2_000_000sat." in screen
    assert f'{MARK}    {ADDRESS}  (the proposer calls it "acme")' in screen
    assert ("pays_only:" in screen) == verbose
