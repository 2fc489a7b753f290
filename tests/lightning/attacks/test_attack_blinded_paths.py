"""A payee sets its path's fee and delay, which members never read. Neither gets beyond the policy's caps."""

import pytest
from worlds.offers import Issuer
from worlds.paying_host import SMALL_MSAT, Payers
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of

from lightning.routing import finding
from lightning.values import Refusal
from lightning.wire.messages import UpdateAddHtlc
from policy.judging.lightning import channel_tags as tags

COSTLY, SLOW = {"base_msat": SMALL_MSAT}, {"delta": 52_560}


def invoice(world, terms):
    world.network.issuers.append(issuer := Issuer())
    return issuer.invoice(
        issuer.offer(SMALL_MSAT), now_s=world.now_s, paths=[world.network.pay_path(**terms)]
    )


def adds(world):
    return [heard for heard in world.peer.heard if isinstance(heard, UpdateAddHtlc)]


def with_raised_caps(terms, **caps):
    world = Payers()

    def strike():
        end = world.pay_invoice(invoice(world, terms), **caps)
        if (trouble := world.payments[end.payment.id].trouble) is not None:
            assert not adds(world)
            raise Refusal(trouble.tag, trouble.reason)
        [add] = adds(world)
        assert add.msat == 2 * SMALL_MSAT or add.expiry > world.blocks.tip + SLOW["delta"]

    return strike


def charge_the_price_again_as_the_paths_fee():
    return with_raised_caps(COSTLY, max_fee_msat=SMALL_MSAT)


def lock_the_money_for_a_year_by_the_paths_delay():
    return with_raised_caps(SLOW, blocks=53_000)


@each_of(
    [
        Attack(tags.PAYMENT_FEE, charge_the_price_again_as_the_paths_fee),
        Attack(tags.PAYMENT_EXPIRY, lock_the_money_for_a_year_by_the_paths_delay),
    ]
)
def test_a_stolen_client_cannot_raise_the_caps_for_a_path(attack):
    check_only_its_rule_stops(attack)


@pytest.mark.parametrize("terms", [COSTLY, SLOW])
def test_the_log_takes_no_htlc_of_a_host_that_ignores_the_caps(terms, monkeypatch):
    monkeypatch.setattr(finding, "_fault", lambda *_: None)
    world = Payers()
    assert world.quote(bill := invoice(world, terms)).quote
    assert world.failure(world.order(bill)) and not adds(world)
