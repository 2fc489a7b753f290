"""A terminal shows a custom policy as it is written, so that owners can compare it with what they agreed on."""

from __future__ import annotations

import sys
from types import SimpleNamespace

import click

from assent._device.joining.owner import PlanReview
from assent.cli.joining.screen import MARK
from assent.cli.joining.terminal_owner import TerminalOwner
from assent.cli.output import Output


def test_the_amounts_of_a_custom_policy_are_not_converted(monkeypatch, capsys):
    line = "when: {sent_up_to: 200_000sat}"
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: True))
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    monkeypatch.setattr(click, "confirm", lambda *_, **__: False)
    owner = TerminalOwner(SimpleNamespace(output=Output(as_json=False)))
    assert not owner.review_plan(PlanReview(None, {}, {"home": line}, (), "", "", ()))
    assert f"{MARK}{line}\n" in capsys.readouterr().err
