"""Lightning channels in every phase, as a first device reports them."""

import time

from msgspec.structs import replace

from cluster.features.phone.device.known_channels import KnownChannels
from cluster.protocol.requests.channel_payloads import (
    AbilitiesShown,
    AbilityShown,
    ChannelMemberShown,
    ChannelShown,
    ChannelsShown,
    ChannelWalletShown,
    WalletAbilities,
)

HOSTILE = '<img src=x onerror="window.ran=1">”\u202e{text}' + "x" * 80

OPEN = ChannelShown(
    id="3f" * 32, peer="02" + "c6047f94" * 8, address="ln.example.com:9735", sats=1_000_000, we_fund=True, phase="open",
    is_connected=True, is_certified=True, ours_sats=800_000, theirs_sats=200_000, has_exit=True, exit_delay_blocks=144,
    funding_txid="5a" * 32, confirmations=1_210, ending=None, closing_txid=None, closing_confirmations=0,
    waiting_sats=0, sweep_height=None, returned_sats=0, trouble="",
)  # fmt: skip
_SPENT = replace(OPEN, closing_txid="7c" * 32, closing_confirmations=3, is_connected=False)
CHANNELS = (
    OPEN,
    replace(OPEN, is_connected=False, ours_sats=0),
    replace(OPEN, phase="pending", confirmations=2, funding_txid="6b" * 32),
    replace(_SPENT, phase="force-closing", ending="our-commitment", waiting_sats=797_000, sweep_height=2_141),
    replace(OPEN, phase="closing", is_connected=False, trouble=HOSTILE, address=HOSTILE),
    replace(OPEN, is_certified=False, ours_sats=5),
    replace(OPEN, phase="negotiating", ours_sats=None, theirs_sats=None, has_exit=False, confirmations=0),
    replace(OPEN, phase="needs-funding", ours_sats=None, theirs_sats=None, has_exit=False, confirmations=0),
    replace(OPEN, phase="splicing"),
    replace(_SPENT, phase="closed", ending="mutual", returned_sats=799_500),
    replace(OPEN, phase="failed", confirmations=0, trouble="the peer has no Taproot channels"),
)
READY = AbilityShown(780_000, 190_000, (), "ready", 100)
AWAY = AbilityShown(0, 0, ("the peer is not connected; check that it runs", HOSTILE), "peer-away")


def channels(*listed, awake=3, fault=None):
    """Return an act that answers with a 3-of-4 channel wallet that has these channels."""
    names = ("home", "office", "attic", "cabin")
    members = tuple(ChannelMemberShown(name, at < awake, "") for at, name in enumerate(names))
    known, wallet = KnownChannels(), ChannelWalletShown("channels", None, 3, 3, 2_000, members, listed)
    for shown in (wallet, replace(wallet, fault=fault)):
        known.note(AbilitiesShown(ChannelsShown((shown,))), int(time.time() * 1000))
    if fault is None:
        each = tuple(AWAY if one.phase == "open" and not one.is_connected else READY for one in listed)
        total = replace(READY, warnings=AWAY.warnings[: AWAY in each])
        abilities = WalletAbilities("channels", total, each, 800_000, 2_100)
        known.note(AbilitiesShown(ChannelsShown((wallet,)), (abilities,)), int(time.time() * 1000))
    return lambda **_: known.facts()
