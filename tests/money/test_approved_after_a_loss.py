# tier: all
"""A payment that gets its last approval after its client has died is listed, and goes on only on command."""

from functools import partial

import pytest
from worlds.homely import PASS, Home
from worlds.paper_money import POLICY
from worlds.two_offices import PAID, Offices

from taproot import Payment, WalletPath, build_psbt

ASKING = POLICY.replace(
    "  - {name: any, when: {pays_only: anyone}, then: approve}",
    "  - {name: back, when: {pays_only: [own]}, then: approve}\n"
    "  - {name: any, when: {pays_only: anyone}, then: {ask: {people: {treasurer: 2}}}}",
)


@pytest.mark.parametrize("command", ["finish", "cancel"])
@pytest.mark.parametrize("by", ["laptop", "client"], ids=["second client", "restored client"])
def test_it_is_listed_and_waits_for_a_command(tmp_path, monkeypatch, capsys, by, command):
    people = dict.fromkeys(("ann", "ben"), ("treasurer",))
    monkeypatch.setattr(Home, "make", partial(Home.make, people=people))
    offices = Offices(tmp_path, monkeypatch, capsys, policy=ASKING)
    world, pocket, coin = offices.world, offices.pocket, offices.coins[0]
    paying = {"payments": [Payment(PAID, 30_000)], "fee_sats": 400, "change": WalletPath(1, 1)}
    psbt, backup = build_psbt(pocket.wallet.public, coins=[coin], **paying), list(world.seats[by].disk)
    request_id, step = world.seats[by].machine.request(pocket.wallet, psbt, "", world.now, world.entropy())
    world.perform(by, step)
    world.run(ms=1_000)
    world.says("ann", request_id, True)
    world.run(ms=1_000)
    world.stop("coord")
    world.run(ms=30_000)  # the client turns to the second coordinator
    world.stop(by)
    world.says("ben", request_id, True)
    assert world.run(lambda: world.person("ben").views[request_id].state == "final")
    world.seats[by].disk[:] = backup
    world.restart("client")

    [listed] = pocket("payments", "--ask-coordinators", *PASS)["payments"]
    pocket("history")
    assert listed["status"] == "signed" and not offices.chain.pool
    pocket(command, listed["id"], "--wait", "0s", *(PASS if command == "finish" else ("--fee", "9sat/vB")))
    [sent] = offices.chain.pool.values()
    assert (sent.spends, PAID in dict(sent.pays)) == ((coin.outpoint,), command == "finish")
