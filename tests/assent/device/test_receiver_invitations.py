# tier: all
"""The invitation of a receiver names its wallet, and waits until every node can read it."""

import pytest
from worlds.receivers import Shop

from assent._device.members import receivers
from assent._device.members.vacancies import replacement
from cluster.admin.members.member_views import members_shown
from cluster.errors import UsageError
from cluster.protocol.members.roster_store import RosterStore


@pytest.fixture(scope="module")
def shop():
    return Shop.opened()


@pytest.mark.parametrize("wallet", ["", "channels"])
def test_the_only_channel_wallet_is_the_default(shop, wallet):
    roster_store = shop.roster_store("node0")
    edits = receivers.receiver_addition("blog", wallet, roster_store).trial_edits()
    roster_store.check(edits)
    assert edits.added[0].receives_for == shop.receiver("blog").receives_for


def test_a_savings_wallet_an_unknown_one_or_a_choice_of_two_is_refused(shop):
    two = RosterStore(shop.roster, b"")
    two.charters = dict.fromkeys((b"a", b"b"), shop.wallet.first_charter)
    for wallet, roster_store, code in (
        ("vault", shop.roster_store("node0"), "no-channel-wallet"),
        ("other", shop.roster_store("node0"), "no-channel-wallet"),
        ("", RosterStore(shop.roster, b""), "no-channel-wallet"),
        ("", two, "ambiguous-wallet"),
    ):
        with pytest.raises(UsageError) as raised:
            receivers.receiver_addition("blog", wallet, roster_store)
        assert raised.value.code == code


@pytest.mark.parametrize(("name", "role"), [("web", "receiver"), ("till", "viewer")])
def test_a_successor_keeps_the_role(shop, name, role):
    roster_store = shop.roster_store("node0")
    edits = receivers.keeping_wallet(
        replacement(members_shown(roster_store), [name]), roster_store
    ).trial_edits()
    roster_store.check(edits)
    assert edits.added[0].role == role
