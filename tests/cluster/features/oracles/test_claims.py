"""Only attestations of the same block, height and filter count together, and replays push out none that are wanted."""

from worlds.oracles import oracle_key, oracle_secret

from cluster.features.oracles.signer.claims import Claims
from cluster.protocol.messages.oracles import AttestationsAnswer
from cluster.protocol.oracles.attestations import Attestation, attest
from policy.profile.oracles import Oracle, OracleRule

BLOCK, FILTER, NOW_S = b"b" * 32, b"f" * 32, 1_800_000_000
RULE = OracleRule(tuple(Oracle(name, oracle_key(name)) for name in "abc"), 2, by_filters=True)


def tell(claims, name, height=5, filter_hash=FILTER, others=()):
    def signed(*claim):
        return attest(oracle_secret(name), Attestation(*claim), bytes(32))

    tip = signed(BLOCK, height, filter_hash, bytes(32), NOW_S)
    blocks = tuple(signed(other.to_bytes(32), other, FILTER, bytes(32), 0) for other in others)
    answer = AttestationsAnswer(bytes(32), oracle_key(name), 1, tip, blocks, ())
    claims.receive(answer, b"coordinator", NOW_S * 1000, lambda *conflict: None)


def test_another_height_or_an_unlisted_key_does_not_count():
    claims = Claims(RULE)
    tell(claims, "a")
    tell(claims, "b", height=6)
    tell(claims, "unlisted")
    assert claims.attested(5, BLOCK) is None


def test_an_oracle_with_another_filter_does_not_keep_a_block_fresh():
    claims = Claims(RULE)
    tell(claims, "a")
    tell(claims, "b")
    tell(claims, "c", filter_hash=bytes(32))
    assert set(claims.times_ms(5, claims.attested(5, BLOCK))) == {oracle_key("a"), oracle_key("b")}


def test_attestations_that_were_not_asked_for_push_out_none_that_were():
    claims = Claims(RULE)
    claims.wanted = range(1, 2)
    for name in "ab":
        tell(claims, name, others=[1])
    for first in range(100, 800, 100):
        tell(claims, "a", others=range(first, first + 100))
    assert claims.attested(1, (1).to_bytes(32)) is not None
