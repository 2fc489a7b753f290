"""Today's program goes on with the forwards and the loop out that a release stored (channels/README.md)."""

import lzma

import pytest
from msgspec import msgpack
from stored.archives import RELEASE
from stored.channels.record_routing import (
    PEERS,
    Routing,
    RoutingSample,
    client_of,
    file_of,
    given_path,
    record,
)
from stored.stored_channels import hold_again, stored_chain, stored_peer
from worlds.forwarding_host import FEE_MSAT, MSAT
from worlds.homely import PASS
from worlds.paper_loops import SATS

from assent._client.payment_state.forwards import forward_totals
from cluster.devices.client_wallets import ClientWallets
from lightning.dealing import Book
from lightning.invoices import read_payable
from lightning.log.certificates import state_hash
from lightning.log.state import ForwardStage
from lightning.values import encode
from policy.budget.bookings import EVER_MS, WALLET

OWED_SATS = 29_390
"""The loop out's amount, less the provider's fees and that of the claim."""


class Reopened(Routing):
    """The machines of a sample, running again. The peers stay away until `meet_peers`."""

    def __init__(self, sample):
        self.sample = sample
        self.up, self.down = map(stored_peer, sample.peers, PEERS)
        super().__init__(chain=stored_chain(sample))
        self.stop(self.user)
        hold_again(self.up, sample.swap.invoice, None)
        hold_again(self.down, *sample.forwarded)

    def _made(self, t, n):
        wallets = ClientWallets.of(self.sample.seats["client"][0]).by_id.values()
        [wallet] = (each for each in wallets if each.charter.name == "channels")
        return self.sample.seats, self.sample.now, wallet, None

    def book_file(self, serial):
        return self.sample.books[serial], Book.read(self.sample.books[serial], "regtest", self.group.key)

    def meet_peers(self):
        self.use(self.up)
        self.wait(lambda: self.up.heard and self.down.heard)
        return self

    def _dial(self):
        # Members lose their nonces in a restart, so the host ends each first connection to name new ones.
        if self.peer is self.up and not self.others:
            self.use(self.down)
            self.connect()
            self.use(self.up)
        return super()._dial()

    def owed_sats(self):
        debts = [self.member(name).loans.debts(self.now) for name in self.node_names]
        assert not any(each.is_incomplete for each in debts)
        return {each.owed_sats for each in debts}


@pytest.fixture(params=range(14, RELEASE + 1))
def cluster(request):
    return Reopened(msgpack.decode(lzma.decompress(file_of(request.param).read_bytes()), type=RoutingSample))


@pytest.fixture
def looper(cluster, tmp_path, monkeypatch, capsys):
    files = {f"made/{name}": data for name, data in cluster.sample.client.items()}
    for name, data in (files | {"pass": b"correct horse\n"}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(data)
    for path in tmp_path.rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)
    made = client_of(cluster.meet_peers(), tmp_path, monkeypatch, capsys)
    made.provider.swaps.append(cluster.sample.swap)
    with made.provider:
        yield made


def earned_msat(looper):
    with looper.opened() as (_, wallet):
        return forward_totals(wallet.book).earned_msat


def test_every_machine_has_the_stored_state_and_every_member_its_policy_and_debt(cluster):
    sample, members = cluster.sample, list(map(cluster.member, cluster.node_names))
    for state in (cluster.status().state, *(member.membership.state for member in members)):
        assert (encode(state), state_hash(cluster.group, state)) == (sample.state, sample.state_hash)
        assert state.rules >= 4 and [held.stage for held in state.forwards] == [ForwardStage.ADDED]
    assert {member.loans.profile.digest for member in members} == {sample.policy_digest}
    assert cluster.owed_sats() == {OWED_SATS}
    books = (cluster.node(name).judge.book_of(cluster.wallet.wallet_id) for name in cluster.node_names)
    assert {book.usage(EVER_MS, WALLET).count for book in books} == {0}


def test_invoices_still_have_the_given_hint(cluster):
    invoice = cluster.meet_peers().invoice(MSAT).invoice
    assert given_path(cluster.down) in read_payable(invoice, "regtest").hints


def test_the_open_forward_ends_and_each_fee_is_booked_once(cluster, looper):
    assert earned_msat(looper) == FEE_MSAT
    looper.lose_database()
    assert earned_msat(looper) == FEE_MSAT
    cluster.down.release()
    cluster.wait(lambda: not cluster.state.forwards)
    assert list(cluster.up.results.values()) == [cluster.sample.forwarded[1]]
    assert cluster.gains_msat() == (2 * (MSAT + FEE_MSAT) - 1_000 * SATS, -2 * MSAT)
    looper("channel", "list", *PASS)
    assert earned_msat(looper) == 2 * FEE_MSAT


def test_the_client_unseals_and_claims_its_loop_out_and_only_the_proof_ends_the_debt(cluster, looper):
    looper.lock()
    assert looper.step().status == "claiming"
    looper.settle()
    looper.confirm_claim()
    assert cluster.owed_sats() == {OWED_SATS}
    done = looper("channel", "loop-outs", looper.step().id, "--wait", "1m", *PASS)["loop_out"]
    assert (done["status"], done["received_sats"]) == ("done", OWED_SATS)
    assert cluster.owed_sats() == {0}


def test_the_script_can_record_this_version(tmp_path, monkeypatch, capsys):
    assert Reopened(record(tmp_path, monkeypatch, capsys)).owed_sats() == {OWED_SATS}
