"""Setting a policy with `channels.forward` and `channels.loop_out` at a running node."""

import pytest
from profiles.shipped import CONFIGS, texts
from worlds.homely import AT_NODE, PASS

from assent.cli.commands import run
from assent.node import Node
from cluster.errors import StateError
from cluster.signer.peers.heartbeats import BeatHandler
from tests.assent.cli import test_cli_offer_grants

home = test_cli_offer_grants.home

ELECTRUM = '{kind: electrum, url: "tcp://127.0.0.1:1"}'


def test_it_is_not_proposed_while_an_older_device_could_not_cancel_it(home, monkeypatch):
    monkeypatch.setattr(BeatHandler, "older_voters", lambda _: ("anna",))
    sign = home.world.keys["node0"].identity().sign
    with pytest.raises(StateError, match="upgrade anna"):
        Node(home.datadir).set_policy(texts("routing"), sign, wallet="channels")


@pytest.mark.parametrize(("chain", "warns"), [(ELECTRUM, True), (f'[{ELECTRUM}, "127.0.0.1:2"]', False)])
def test_the_owner_sees_the_risk_and_a_backend_that_cannot_forward(home, capsys, chain, warns):
    config = home.datadir.config_file
    config.write_text(f"{config.read_text()}\nchain: {chain}\n")
    run(["policy", "set", str(CONFIGS / "routing.yaml"), "--wallet", "channels", *AT_NODE, *PASS])
    said = "".join(capsys.readouterr())
    assert "takes up to 500_000sat" in said
    assert ("Electrum" in said) is warns
    assert len(Node(home.datadir).changes()) == 1
