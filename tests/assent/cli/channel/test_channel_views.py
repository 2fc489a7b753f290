# tier: quick
"""What `assent channel list` and `show` say about the coins of a channel that ends."""

import pytest

from assent.cli.channel.views import _rows, channel_lines
from cluster.protocol.requests.service.channel_results import Channel, ChannelEnding, ChannelPhase


def channel(phase, **more):
    known = {
        "id": "ab" * 32,
        "peer": "02" * 33,
        "address": "",
        "sats": 9_000,
        "ours_sats": 9_000,
        "warnings": (),
        "forwards": (),
    }
    known |= {"we_fund": True, "is_connected": True, "is_certified": True, "exit_delay_blocks": 144}
    return Channel(**dict.fromkeys(Channel.__struct_fields__) | known | more | {"phase": phase, "htlcs": ()})


@pytest.mark.parametrize(
    ("more", "when"),
    [
        ({"ending": ChannelEnding.OURS}, "144 blocks (about 24 hours) after the close has confirmed"),
        ({"ending": ChannelEnding.OURS, "sweep_height": 604}, "from block 604 on"),
        ({"ending": ChannelEnding.THEIRS}, "once the close has confirmed"),
    ],
)
def test_waiting_coins_say_when_they_return(more, when):
    closing = channel(ChannelPhase.FORCE_CLOSING, waiting_sats=8_000, **more)
    assert f"8_000sat less a sweep's fee returns to the wallet {when};" in "".join(channel_lines(closing))
    assert f"8_000sat less a sweep's fee returns {when}" in "".join(_rows(closing))


def test_a_close_by_agreement_needs_no_sweep():
    closing = channel(ChannelPhase.CLOSING, waiting_sats=8_000, ending=ChannelEnding.MUTUAL)
    assert "8_000sat returns" in "".join(_rows(closing))


def test_an_ended_channel_is_listed_without_a_balance():
    assert "9_000sat, ours 9_000sat" in "".join(_rows(channel(ChannelPhase.OPEN)))
    assert "9_000sat, 8_000sat returned  with" in "".join(
        _rows(channel(ChannelPhase.CLOSED, returned_sats=8_000))
    )
    assert "ours" not in "".join(_rows(channel(ChannelPhase.FAILED)))
