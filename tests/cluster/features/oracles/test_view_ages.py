# tier: quick
"""The ages at which a view stops being fresh, with mainnet's constants, and what an attestation proves."""

from dataclasses import replace

import pytest
from msgspec import structs
from worlds.oracles import oracle_key, oracle_secret

from cluster.features.oracles.signer.rounds import RENEW_MS, Rounds
from cluster.protocol.keys.seed import Seed
from cluster.protocol.machine.step import Now
from cluster.protocol.oracles.attestations import Attestation, attest, conflicts, verify_attested
from cluster.protocol.oracles.freshness import attested_fault, tip_fault
from policy.profile.oracles import MAX_AGE_EACH_BLOCK_MS, Oracle, OracleRule

NOW_MS, MINUTE_MS = 1_798_000_000_000, 60_000
RULE = OracleRule((Oracle("a", b"a"), Oracle("b", b"b"), Oracle("c", b"c", MAX_AGE_EACH_BLOCK_MS)), 2)
CLAIM = Attestation(b"\1" * 32, 975_000, b"\2" * 32, b"\3" * 32, 1_798_000_000)


def tag_of(fault):
    return None if fault is None else fault.tag.removeprefix("policy-chain-")


@pytest.mark.parametrize(
    ("network", "tip_minutes", "sixth_minutes", "tag"),
    [
        ("mainnet", 240, 240, None),
        ("mainnet", 241, 241, "fresh"),
        ("mainnet", 1, 241, "slow"),
        ("signet", 900, 900, None),
    ],
)
def test_mainnet_needs_six_blocks_in_four_hours(network, tip_minutes, sixth_minutes, tag):
    times = (NOW_MS - minutes * MINUTE_MS for minutes in (tip_minutes, sixth_minutes))
    assert tag_of(tip_fault(network, NOW_MS, *times)) == tag


@pytest.mark.parametrize(
    ("minutes", "tag"),
    [
        ({b"a": 10, b"b": -2}, None),
        ({b"a": 0, b"c": 120}, None),
        ({b"a": 0, b"stranger": 0}, "quorum"),
        ({b"a": 0, b"b": 11}, "fresh"),
        ({b"a": 0, b"b": -3}, "fresh"),
        ({b"a": 0, b"c": 121}, "fresh"),
    ],
)
def test_k_listed_oracles_must_have_attested_recently(minutes, tag):
    attested_ms = {key: NOW_MS - age * MINUTE_MS for key, age in minutes.items()}
    assert tag_of(attested_fault(RULE, attested_ms, NOW_MS)) == tag


@pytest.mark.parametrize(("later_ms", "is_pending"), [(2 * RENEW_MS, False), (2 * RENEW_MS + 1, True)])
def test_oracles_do_not_count_as_silent_for_a_query_from_before_the_device_slept(later_ms, is_pending):
    rounds = Rounds(RULE, "mainnet", bytes(32))
    rounds.ask(bytes(32), (), bytes(32), Now(NOW_MS, 0))
    view = rounds.view(Now(NOW_MS + later_ms, 0))
    assert (tag_of(view), view.is_pending) == ("quorum", is_pending)


def test_no_byte_of_an_attestation_can_be_changed():
    attested, key = attest(oracle_secret("a"), CLAIM, bytes(32)), oracle_key("a")
    assert verify_attested(key, attested) == CLAIM
    assert verify_attested(oracle_key("b"), attested) is None
    for field in attested.__struct_fields__:
        data = getattr(attested, field)
        for at in range(len(data)):
            altered = data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
            assert verify_attested(key, structs.replace(attested, **{field: altered})) is None


@pytest.mark.parametrize(
    ("change", "is_lie"),
    [
        ({"filter_hash": bytes(32)}, True),
        ({"height": 1}, True),
        ({"time_s": 0, "previous_header": bytes(32)}, False),
        ({"block_hash": bytes(32), "filter_hash": bytes(32)}, False),
    ],
)
def test_only_two_filters_or_heights_for_one_block_are_a_conflict(change, is_lie):
    assert conflicts(CLAIM, replace(CLAIM, **change)) is is_lie


def test_the_oracle_key_serves_one_network_and_nothing_else():
    mainnet, signet = (Seed(b"\7" * 32).keys(network) for network in ("mainnet", "signet"))
    secrets = (mainnet.oracle_key(), signet.oracle_key(), mainnet.host_key(0), mainnet.musig2_key(0))
    assert len({secret.point() for secret in secrets}) == 4
