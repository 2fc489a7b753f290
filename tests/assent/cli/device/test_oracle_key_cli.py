# tier: quick
"""`assent oracle key` on a machine that has no oracle yet."""

from __future__ import annotations

import json

import pytest

from assent.cli.commands import run


@pytest.mark.parametrize("network", [[], ["--network", "signet"]])
def test_an_empty_directory_gets_the_command_that_makes_a_key(tmp_path, capsys, network):
    assert run(["oracle", "key", "--datadir", str(tmp_path), *network, "--json"]) == 3
    error = json.loads(capsys.readouterr().out)["error"]
    assert error["code"] == "no-datadir"
    assert "`assent oracle run" in error["text"]
    assert list(tmp_path.iterdir()) == []
