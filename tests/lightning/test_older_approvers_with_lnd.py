"""An approver of release 13 cannot read a blinded invoice or a policy with an offer, so the others name that device."""

from functools import partial

import pytest
from worlds.channel_cluster import MEMBERS, REPOSITORY, channel_cluster
from worlds.offers import Issuer
from worlds.releases import mixed, needs_release

from assent.demo.local_cluster import CLIENT, COORDINATOR
from tests.lightning import test_blinded_paths_with_lnd

pytestmark = [pytest.mark.slow, pytest.mark.lnd, pytest.mark.patient, needs_release(13)]

net = test_blinded_paths_with_lnd.net
READY = (REPOSITORY / "configs" / "channels.yaml").read_text().partition("\ntests:")[0]
POLICY = READY.replace("then: ask", "then: {ask: {people: {treasurer: 1}}}")


def test_the_approver_is_named_and_approves_after_an_upgrade(btcd, net, tmp_path):
    kind = partial(mixed(13), upgraded=dict.fromkeys((CLIENT, COORDINATOR, *MEMBERS)))
    with channel_cluster(tmp_path, btcd, kind=kind, policy=POLICY, people={"anna": ["treasurer"]}) as world:
        cluster, file = world.cluster, tmp_path / "looser.yaml"
        world.deal(1)
        net.join(world)
        world.pay(net.shop.invoice(1_000, is_blinded=True)).need()
        cluster.run("anna", "requests", passphrase=True).need()
        bill = net.shop.invoice(50_001, is_blinded=True)
        waiting = world.pay(bill, wait_s=5)
        assert cluster.run("anna", "requests", passphrase=True).need()["unread"]
        assert waiting.code == 5 and "anna can read it only" in waiting.facts["error"]["text"]

        tier = f"tiers:\n  - {{name: shop, when: {{pays_only: [{Issuer().offer()}]}}, then: approve}}\n"
        file.write_text(POLICY.replace("tiers:\n", tier))
        world.until("the node knows", lambda: cluster.run(MEMBERS[0], "status").facts.get("older_voters"))
        refused = cluster.run(MEMBERS[0], "policy", "set", str(file), passphrase=True)
        assert "upgrade anna" in refused.facts["error"]["text"]

        cluster.upgrade("anna")
        [asked] = cluster.run("anna", "requests", passphrase=True).need()["requests"]
        cluster.run("anna", "approve", asked["id"], "--yes", passphrase=True).need()
        world.until("the shop is paid", lambda: net.shop.is_settled(bill))
