"""Lightning channels in every phase, as a first device reports them."""

import time

from msgspec.structs import replace

from cluster.features.phone.device.wallet.known_channels import KnownChannels
from cluster.protocol.requests.service.channel_payloads import ChannelsShown, ChannelWalletShown
from cluster.protocol.requests.service.channel_results import (
    Channel,
    ChannelMember,
    ChannelWallet,
    ChannelWarning,
)
from cluster.protocol.requests.service.wallet_results import ChannelFunds

HOSTILE = '<img src=x onerror="window.ran=1">”\u202e{text}' + "x" * 80

OPEN = Channel(
    id="3f" * 32, peer="02" + "c6047f94" * 8, address="ln.example.com:9735", sats=1_000_000, we_fund=True, phase="open",
    is_connected=True, is_certified=True, ours_sats=800_000, theirs_sats=200_000, has_exit=True, exit_delay_blocks=144,
    funding_txid="5a" * 32, confirmations=1_210, ending=None, closing_txid=None, closing_confirmations=0,
    waiting_sats=0, sweep_height=None, returned_sats=0, trouble="", trouble_code="", funding_vout=0,
    condition="ready", sendable_msat=780_000_000, receivable_msat=190_000_000, min_receive_msat=100_000,
)  # fmt: skip
_SPENT = replace(OPEN, closing_txid="7c" * 32, closing_confirmations=3, is_connected=False)
_AWAY = tuple(
    ChannelWarning("peer-away", text) for text in ("the peer is not connected; check that it runs", HOSTILE)
)
CHANNELS = (
    OPEN,
    replace(OPEN, is_connected=False, ours_sats=0, condition="peer-away", sendable_msat=0, warnings=_AWAY),
    replace(OPEN, phase="pending", confirmations=2, funding_txid="6b" * 32),
    replace(_SPENT, phase="force-closing", ending="our-commitment", waiting_sats=797_000, sweep_height=2_141),
    replace(OPEN, phase="closing", is_connected=False, trouble=HOSTILE, address=HOSTILE),
    replace(OPEN, is_certified=False, ours_sats=5),
    replace(OPEN, phase="negotiating", ours_sats=None, theirs_sats=None, has_exit=False, confirmations=0),
    replace(OPEN, phase="needs-funding", ours_sats=None, theirs_sats=None, has_exit=False, confirmations=0),
    replace(_SPENT, phase="closed", ending="mutual", returned_sats=799_500),
    replace(OPEN, phase="failed", confirmations=0, trouble="the peer has no Taproot channels"),
)


def channels(*listed, awake=3, fault=None):
    """Return an act that answers with a 3-of-4 channel wallet that has these channels."""
    names = ("home", "office", "attic", "cabin")
    members = tuple(ChannelMember(name, at < awake, "") for at, name in enumerate(names))
    wallet = ChannelWallet(
        wallet="channels", node_id="02" * 33, listens="", threshold=3, must_stay_on=3, height=2_000, members=members,
        channels=listed, trusted="", sendable_msat=780_000_500, receivable_msat=190_000_000,
        warnings=tuple(warning for channel in listed for warning in channel.warnings[:1]),
    )  # fmt: skip
    funds = ChannelFunds(800_000, 800_000, 2_100, 0, 1_602_100, 1_602_100_000, 0)
    known, shown = KnownChannels(), ChannelWalletShown("channels", None, wallet, 0, funds)
    for answer in (shown, ChannelWalletShown("channels", fault) if fault else shown):
        known.note(ChannelsShown((answer,)), int(time.time() * 1000))
    return lambda **_: known.facts()
