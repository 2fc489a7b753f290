"""The parser, the shachain, the closing transaction and the keys, at their edges."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace
from worlds.channel_chain import Parties

from chain.source import ChainTx
from curve import Point
from lightning import keys
from lightning.bolt3 import closing, commitment, scripts, shachain
from lightning.bolt3.tx import SINGLE_ANYONECANPAY, Input, Output, Tx
from lightning.keys import Role
from lightning.terms import Balances, Htlc
from taproot import Network, PublicWallet, WalletPath
from taproot.leaves import leaf_hash
from taproot.sighash import btclib_sighashes

SCRIPT, OTHER = b"\x51\x20" + b"a" * 32, b"\x00\x14" + b"b" * 20
TX = Tx(
    (Input(b"1" * 32, 0, 5, (b"w" * 64, b"")), Input(b"2" * 32, 1, 6)),
    (Output(700, SCRIPT), Output(800, OTHER)),
    9,
    (Output(1_000, SCRIPT), Output(2_000, OTHER)),
)
RAW, STRIPPED = TX.to_bytes(), TX.to_bytes(witness=False)


@pytest.fixture(scope="module")
def parties():
    return Parties()


def test_encoding_and_sighashes_agree_with_btclib():
    theirs = ChainTx.read(RAW)
    assert (theirs.txid, theirs.raw, theirs.vsize) == (TX.txid(), RAW, -(-TX.weight() // 4))
    assert Tx.parse(RAW) == replace(TX, spent=())
    spent = [(output.sats, output.script) for output in TX.spent]
    for sighash in (0, SINGLE_ANYONECANPAY):
        assert (TX.digest(1, None, sighash),) == btclib_sighashes(STRIPPED, spent, {1: sighash})
        by_leaf = btclib_sighashes(STRIPPED, spent, {1: sighash}, {1: leaf_hash(b"\x51")})
        assert (TX.digest(1, b"\x51", sighash),) == by_leaf


@pytest.mark.parametrize(
    "raw",
    [
        b"",
        RAW[:-1],
        RAW + b"\0",
        STRIPPED[:4] + b"\xfd\x02\x00" + STRIPPED[5:],
        STRIPPED[:4] + b"\xff" * 9 + STRIPPED[5:],
        STRIPPED[:4] + b"\0\1" + STRIPPED[4:-4] + b"\0\0" + STRIPPED[-4:],
        Tx((), TX.outputs * 2).to_bytes(),
        Tx(TX.inputs, ()).to_bytes(),
        Tx(TX.inputs[:1] * 2, TX.outputs).to_bytes(),
        Tx(TX.inputs, (Output(2**63, SCRIPT),)).to_bytes(),
        Tx(TX.inputs, (Output(1, bytes(60_000)),) * 2).to_bytes(),
    ],
    ids=lambda raw: str(len(raw)),
)
def test_a_malformed_transaction_is_refused(raw):
    with pytest.raises(ValueError, match="transaction"):
        Tx.parse(raw)


@given(st.integers(0, len(RAW)), st.integers(0, 4), st.binary(max_size=4))
def test_whatever_parses_has_exactly_one_encoding(at, dropped, added):
    raw = RAW[:at] + added + RAW[at + dropped :]
    try:
        tx = Tx.parse(raw)
    except ValueError:
        return
    assert tx.to_bytes() == raw


def test_a_shachain_keeps_every_secret_in_few_places():
    secrets = ()
    for number in range(70):
        assert shachain.secret(secrets, number) is None
        secrets = shachain.insert(secrets, number, shachain.from_seed(b"s" * 32, number))
        assert len(secrets) == (number + 1).bit_count()
    assert all(shachain.secret(secrets, n) == shachain.from_seed(b"s" * 32, n) for n in range(70))


def test_a_secret_out_of_turn_or_of_another_shachain_is_refused():
    secrets = shachain.insert((), 0, shachain.from_seed(b"s" * 32, 0))
    with pytest.raises(ValueError, match="same shachain"):
        shachain.insert(secrets, 1, shachain.from_seed(b"t" * 32, 1))
    for number in (0, 2):
        with pytest.raises(ValueError, match="next secret"):
            shachain.insert(secrets, number, shachain.from_seed(b"s" * 32, number))


def close(parties, balances, fee_sats, script=OTHER, we_pay=True, has_their_output=True):
    arguments = parties.terms(), balances, SCRIPT, script, fee_sats, 0
    return closing.build(*arguments, we_pay=we_pay, has_their_output=has_their_output).outputs


def test_a_close_drops_our_dust_and_gives_an_op_return_nothing(parties):
    balances = Balances(554_999, 9_000_000, 253)
    assert close(parties, balances, 200) == (Output(354, SCRIPT), Output(9_000, OTHER))
    assert close(parties, balances, 201) == (Output(9_000, OTHER),)
    assert close(parties, balances, 201, we_pay=False, has_their_output=False) == (Output(554, SCRIPT),)
    assert close(parties, balances, 1, b"\x6a\x01x", we_pay=False) == (
        Output(0, b"\x6a\x01x"),
        Output(554, SCRIPT),
    )


def test_a_close_that_cannot_be_paid_or_would_drop_an_htlc_is_refused(parties):
    balances = Balances(554_000, 9_000_000, 253)
    with pytest.raises(ValueError, match="more than its payer has"):
        close(parties, balances, 555)
    with pytest.raises(ValueError, match="no output"):
        close(parties, balances, 554, has_their_output=False)
    with pytest.raises(ValueError, match="HTLC"):
        close(parties, replace(balances, htlcs=(Htlc(False, 0, 1, bytes(32), 5, bytes(32)),)), 1)


def test_a_side_without_an_output_has_an_anchor_only_beside_an_htlc(parties):
    def amounts(*htlcs):
        balances = Balances(100_000_000, 0, 1_000, htlcs)
        built = commitment.build(parties.terms(), balances, 0, scripts.NUMS.to_bytes(), is_ours=False)
        return [output.sats for output in built.tx.outputs]

    htlc = Htlc(False, 0, 354_000, bytes(32), 0, bytes(32))
    assert amounts() == amounts(replace(htlc, msat=353_999)) == [330, 100_000 - 968 - 660]
    assert amounts(htlc) == [330, 330, 354, 100_000 - 968 - 172 - 660]


def test_the_wallet_scripts_are_those_of_the_public_wallet(parties):
    wallet = PublicWallet.of_key(Network.REGTEST, parties.group.key, parties.group.chain_code)
    for branch, index in ((0, 0), (0, 7), (1, 0), (1, 2**31 - 1)):
        assert keys.wallet_script(parties.group, branch, index) == wallet.script(WalletPath(branch, index))
    with pytest.raises(ValueError, match="branches 0 and 1"):
        keys.wallet_script(parties.group, Role.FUNDING, 0)


def test_key_paths_lead_to_the_keys_in_the_scripts(parties):
    group, ours, point = parties.group, keys.basepoints(parties.group, 3), keys.revealed_point(b"s" * 32)
    delayed = keys.state_path(group, Role.DELAYED, 3, point.to_bytes()).point(group)
    assert delayed == scripts.state_key(Point.from_bytes(ours.delayed), point)
    revocation = keys.revocation_path(group, 3, b"s" * 32).point(group)
    assert revocation == scripts.revocation_key(Point.from_bytes(ours.revocation), point)
    assert len({keys.base_path(group, role, index).point(group) for role in Role for index in (3, 4)}) == 10
