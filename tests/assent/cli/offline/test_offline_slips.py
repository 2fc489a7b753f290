"""Safeguards against an owner's mistakes during a round trip to the air-gapped signer."""

from worlds.spends import payment
from worlds.world import World

from assent._client.signing.verdicts import Verdicts, report_news
from assent.cli.offline.pairing_relay import file_for
from cluster.devices.client_views import NodeView, SigningView
from cluster.protocol.messages.kinds import NO_ID, Decision, Verdict
from cluster.protocol.requests.subject import request_number


def test_the_number_is_shown_once_and_before_any_yes():
    world = World()
    wallet = world.make_wallet()
    view = SigningView(world.request(wallet, payment(wallet)).asked, "asking")
    asks = Verdict(Decision.ASK, ("policy-ask",), NO_ID, NO_ID, 0, 0, NO_ID, 0, (), (), (), 0)
    verdicts, told = Verdicts(world.roster), []
    for name in world.node_names:
        view.nodes[world.seats[name].identity.public] = NodeView("online", asks)
        report_news(lambda event: told.append(event.describe()), verdicts, view)
        assert sum(request_number(view.subject.request_id) in line for line in told) == 1


def test_the_pairings_file_has_the_name_of_a_lone_offline_device():
    assert file_for(("safe",)) == "to-safe.bundle"
    assert file_for(()) == file_for(("bank", "cellar")) == "to-offline.bundle"
