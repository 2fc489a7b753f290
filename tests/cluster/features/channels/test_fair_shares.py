# tier: quick
"""No channel keeps another out of a report, an entry or a backup, and the longest lists still fit their messages."""

import json

import pytest
from worlds.channel_log import World, tag_of

from cluster.features.channels.host.log import next_entry
from cluster.features.channels.protocol import fair_shares
from cluster.features.channels.protocol.fair_shares import claims_to_report, in_turn
from cluster.features.channels.protocol.members.exchange import (
    MAX_OPENINGS,
    MAX_PREIMAGES,
    MAX_TXIDS,
    Summary,
)
from cluster.features.channels.protocol.members.hosts import MAX_NOTES
from cluster.features.channels.protocol.reports import Relay, Report
from cluster.features.channels.signer.fellows import MAX_PAYLOAD_BYTES
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.wallets.backup_channels import channel_lines, channels_in, settings_in
from lightning.log.openings import SignedOpening
from lightning.log.steps import Fact, FactKind, Verdict
from lightning.values import MAX_CHANNELS, MAX_HTLCS, decode, encode
from lightning.views import ChannelView, Claim, ClaimKind, Ending, HtlcClue

IDS = tuple(bytes([n]) * 32 for n in range(MAX_CHANNELS))
HASH, SATS, HEIGHT, VERDICT = bytes(32), 10**15, 2**31, Verdict(6, bytes(64))


def claim(channel, htlcs=1, vout=999):
    clues = (HtlcClue(999, True, HASH, HEIGHT, bytes(64), HASH),) * htlcs
    return Claim(channel, ClaimKind.SECOND_JUSTICE, HASH, SATS, ((HASH, HEIGHT),) * 3, bytes(33), vout, clues)


@pytest.mark.parametrize("has_rule", [True, False])
def test_other_channels_crowd_no_claim_out_of_a_report(has_rule, monkeypatch):
    if not has_rule:
        monkeypatch.setattr(fair_shares, "fair_share", lambda items, most, _: items[:most])
    claims = [claim(key, vout=vout) for key in IDS for vout in range(2 * MAX_HTLCS)]
    assert ({each.channel for each in claims_to_report(claims, 0)} == set(IDS)) == has_rule


@pytest.mark.parametrize("has_rule", [True, False])
def test_large_claims_that_nobody_signs_take_turns(has_rule, monkeypatch):
    if not has_rule:
        monkeypatch.setattr(fair_shares, "in_turn", lambda items, most, _: items[:most])
    claims = [claim(key, MAX_HTLCS) for key in IDS]
    reported = {each.channel for tip in range(101, 105) for each in claims_to_report(claims, tip)}
    assert (reported == set(IDS)) == has_rule


@pytest.mark.parametrize("count", [0, 3, 4, 9])
def test_every_item_has_its_turn(count):
    assert {item for turn in (7, 8, 9) for item in in_turn(range(count), 3, turn)} == set(range(count))


def test_the_longest_report_and_summary_fit_a_message():
    claims = claims_to_report([claim(key, count) for count in (MAX_HTLCS, 1, 1, 1) for key in IDS], 0)
    report = Report(
        2**62,
        views=tuple(
            ChannelView(key, HEIGHT, Ending.REVOKED, HASH, HEIGHT, SATS, HEIGHT, SATS) for key in IDS
        ),
        facts=tuple((Fact(key, FactKind.HTLC_CLAIMED, 2**62), VERDICT) for key in IDS * 2),
        claims=claims,
        relays=tuple(Relay(key, (HASH,) * 8, SATS, "\U0001f600" * 200) for key in IDS),
        **dict.fromkeys(("exiting", "preimages", "unsettled"), IDS),
    )
    summary = Summary(
        2**62,
        txids=(HASH,) * MAX_TXIDS,
        requests=tuple((key, SignedMessage(bytes(1_024), bytes(64))) for key in IDS),
        claims=claims,
        preimages=(HASH,) * MAX_PREIMAGES,
        openings=((HASH, (SignedOpening(bytes(33), VERDICT),) * 7),) * MAX_OPENINGS,
        **dict.fromkeys(("exits", "exiting", "secrets"), IDS),
    )
    for value in (report, summary):
        assert len(data := encode(value)) < MAX_PAYLOAD_BYTES and decode(data, type(value)) == value


def test_the_peers_commitments_leave_room_in_an_entry(monkeypatch):
    monkeypatch.setattr(next_entry, "apply_steps", lambda group, state, steps: state)
    world = World().open()
    entry, take = next_entry.NextEntry(world.group, world.state), world.take()
    while tag_of(entry.add, take) is None:
        pass
    assert entry.add_each([world.seen(FactKind.CLOSED)] * 50) == []


def test_a_backup_holds_every_note_beside_the_appointment_and_the_settings():
    items = [b"item"] * (MAX_NOTES + 1)
    file = json.dumps({"channels": channel_lines(items, b"sealed")}).encode()
    assert channels_in(file) == (items, 0) and settings_in(file) == b"sealed"
