# tier: quick
"""What several channels can receive, when the wallet's coins cover only some of them."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds import channel_log

from assent._client.channels.totals import totals_of
from cluster.features.channels.host.receiving.means import Means
from cluster.features.channels.host.status.status import _NO_COINS
from cluster.features.channels.host.troubles import shown
from cluster.features.channels.protocol.clients.requests import HostedChannel, Status
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.log.queries import receivable_msat


@pytest.fixture(scope="module")
def state():
    opened = channel_log.World(2, 3).open().state
    [large] = opened.channels
    last = large.theirs[-1]
    small = replace(
        large,
        proposal=replace(large.proposal, channel=bytes(32)),
        theirs=(replace(last, balances=replace(last.balances, theirs_msat=100_000_000)),),
    )
    return replace(opened, channels=(small, large))


@pytest.mark.parametrize("covered", [0, 1, 2])
def test_only_the_largest_channels_that_the_coins_cover_are_counted(state, covered):
    well = dict.fromkeys(("silence", "lacking_room", "lacking_view"), lambda: None)
    members = SimpleNamespace(channels_covered=lambda: covered, **well)
    uncovered = Means(SimpleNamespace(members=members, channels={}), state).uncovered()
    hosted = tuple(
        HostedChannel(
            each.id, each.proposal.peer, 1, we_fund=False, phase=ChannelPhase.OPEN, is_connected=True,
            trouble=shown(_NO_COINS) if each.id in uncovered else None,
        )
        for each in state.channels
    )  # fmt: skip
    figures = totals_of(Status(bytes(33), state, awake=(0, 1, 2), channels=hosted), 3)
    small_msat, large_msat = map(receivable_msat, state.channels)
    assert 3_000_000 < small_msat < large_msat
    assert figures.receivable_msat == (2_999_999, large_msat, small_msat + large_msat)[covered]
    assert [warning.code for warning in figures.warnings] == ["too-few-coins"] * (covered < 2)
