"""Setting a policy with `channels.forward` and `channels.loop_out` at a running node."""

import pytest
from profiles.shipped import CONFIGS
from worlds.homely import AT_NODE, PASS

from assent.cli.commands import run
from assent.node import Node
from tests.assent.cli.approving import test_cli_offer_grants

home = test_cli_offer_grants.home

ELECTRUM = '{kind: electrum, url: "tcp://127.0.0.1:1"}'


@pytest.mark.parametrize(("chain", "warns"), [(ELECTRUM, True), (f'[{ELECTRUM}, "127.0.0.1:2"]', False)])
def test_the_owner_sees_the_risk_and_a_backend_that_cannot_forward(home, capsys, chain, warns):
    config = home.datadir.config_file
    config.write_text(f"{config.read_text()}\nchain: {chain}\n")
    run(["policy", "set", str(CONFIGS / "routing.yaml"), "--wallet", "channels", *AT_NODE, *PASS])
    said = "".join(capsys.readouterr())
    assert "takes up to 500_000sat" in said
    assert ("Electrum" in said) is warns
    assert len(Node(home.datadir).changes()) == 1
