# tier: quick
"""Advice suits the device that it is about: a phone has no terminal, and an air-gapped signer no network."""

from types import SimpleNamespace

import pytest
from handset.standin import Home
from handset.viewer import SOLO

from assent._client.airgap import bundles
from assent._client.moving.policies import PoliciesUnchecked
from assent._client.moving.refusals import Refusal
from assent._client.signing.events import NodesAwaited
from assent._client.signing.phones import by_device
from assent._client.status.node_alarms import alarm_text
from cluster.admin.control.status_replies import Alarm
from cluster.admin.members import resharing_advice
from cluster.errors import Waiting
from cluster.io.storage.datadir import DataDir
from cluster.protocol.messages.spending.offline import BundleReply, Outcome


@pytest.mark.parametrize("has_gateway", [True, False])
def test_key_generation_that_waits_for_the_phone_says_to_open_the_app(tmp_path, monkeypatch, has_gateway):
    roster, home = Home(SOLO).roster, DataDir(tmp_path / "home", "regtest")
    keys = {node.name: node.identity for node in roster.nodes}
    monkeypatch.setattr(bundles, "has_gateway", lambda datadir: has_gateway)
    monkeypatch.setattr(bundles, "_ONLINE_KEYGEN_S", -1)
    reply = BundleReply(Outcome.READY, (keys["phone"],))
    relay = SimpleNamespace(datadir=home, roster=roster, ask=lambda request: reply)
    with pytest.raises(Waiting, match="open the app on") as raised:
        bundles.next_keygen_bundle(relay, keys["offline"])
    assert ("assent pending" not in str(raised.value)) == has_gateway


def test_each_kind_of_device_gets_its_own_advice():
    advice = by_device(["home", "pixel"], ["pixel"], "assent doctor")
    assert advice == "run `assent doctor` on home, and open the app on pixel"
    assert "`" not in NodesAwaited(("pixel",), ("pixel",)).describe()
    assert "an air-gapped signer stays offline" in NodesAwaited(("safe",)).describe()


def test_advice_about_a_node_of_unknown_kind_covers_a_phone():
    codes = ("policy-frozen", "policy-destination", "policy-velocity-sum", "policy-amount")
    texts = [
        *(str(Refusal({"pixel": (code,)}).error("old", "new", "ADDRESS")) for code in codes),
        PoliciesUnchecked(("pixel",), "old", "new").describe(),
        alarm_text(Alarm("peer-rolled-back", "pixel", "")),
        *(
            next(resharing_advice.for_hold(hold, "old", "pixel"))
            for hold in ("unapproved", "unseen", "frozen")
        ),
        resharing_advice.for_dealers(["pixel"], "old"),
        resharing_advice.for_receivers(["pixel"], "old"),
    ]
    assert [text for text in texts if "on a phone" not in text] == []
