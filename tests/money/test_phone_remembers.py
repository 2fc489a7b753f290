"""A phone trusts its own records over what the first device reports."""

import asyncio

import pytest
from worlds.btcd import MINER
from worlds.first_device import Drafts
from worlds.paper_money import a_home
from worlds.phone_owner import SocketWorld
from worlds.spends import payment

from cluster.features.phone.device.host import Journal
from cluster.features.phone.device.joining.recovering import again
from cluster.features.phone.device.node import PhoneNode
from cluster.features.phone.device.vault import locked
from cluster.features.phone.device.wallet.paying import Paying
from cluster.features.phone.device.wallet.wallet_acts import Draft
from cluster.process.party import unseal_seed
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import WalletRecord
from cluster.protocol.records.table import note, read
from cluster.signer.node.owner_commands import AddressesUsed, Answer
from cluster.signer.node.vault import Vault
from taproot import Network, address_to_script


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


def seed_of(home):
    return unseal_seed(home.datadir, b"correct horse")


def as_phone(home, records=None):
    """Run the first node as a phone, with its wallet resealed under the seed."""
    seat, roster, world = home.world.seats["node0"], home.world.roster, SocketWorld()
    vault = Vault(locked, home.world.keys["node0"].sealing_key())

    def resealed(record):
        if not isinstance(kept := read(record), WalletRecord):
            return record
        sealed = vault.seal(record.wallet_id, home.wallet.recovery_data, bytes(32))
        return note(WalletRecord(kept.at_ms, kept.charter, sealed), record.wallet_id)

    journal = Journal(world, records or [*map(resealed, seat.disk)], {})
    node = PhoneNode(seed_of(home), roster, encode(roster), journal, world)
    asyncio.run(node.start())
    return node, journal, world


def test_a_phone_that_is_brought_back_knows_which_addresses_are_used(home):
    home.world.answer("node0", AddressesUsed(home.wallet.wallet_id, 7, 9))
    node, _, world = as_phone(home)
    _, records = again(seed_of(home), asyncio.run(node.papers()), b"id", bytes(32), "", world, {})
    assert as_phone(home, records)[0].wallets[0].next_indexes == (7, 9)


def rent(home, coin):
    return payment(home.wallet, script=address_to_script(MINER, Network.REGTEST), label=coin)


def drafted(home, psbt):
    """Fake a first device that returns this draft and reports that it was never paid."""

    paying = Paying(*as_phone(home), Drafts(home, psbt))
    return paying, asyncio.run(paying.answer(Draft("vault", MINER, "40_000sat")))


def test_the_first_device_cannot_hide_that_the_same_was_signed_before(home):
    home.world.stop("node2")
    home.world.restart("node1")
    view = home.world.request(home.wallet, rent(home, "first"))
    assert home.world.run(lambda: view.final is not None)
    assert not drafted(home, rent(home, "first"))[1]["paid_s"], "one coin pays once"
    assert drafted(home, rent(home, "second"))[1]["paid_s"]


def test_typing_it_again_takes_back_the_owners_no(home, monkeypatch):
    monkeypatch.setattr("cluster.features.phone.device.wallet.paying.PATIENCE_MS", 200)
    world, psbt = home.world, rent(home, "third")
    world.stop("node1")
    world.stop("node2")
    world.run(ms=60_000)
    request_id = world.request(home.wallet, psbt).subject.request_id
    assert world.run(lambda: world.node("node0").ticket(request_id) is not None)
    world.answer("node0", Answer(request_id, False))
    paying, shown = drafted(home, psbt)
    assert asyncio.run(paying.pay(shown["spend"], seed_of(home)))["id"] == request_id.hex()
    assert paying.running.node.ticket(request_id).state == "open"
