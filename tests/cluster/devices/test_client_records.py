"""A client always loads its wallets, but only those requests that spend the UTXO in question."""

from __future__ import annotations

from dataclasses import dataclass

import pytest
from worlds.world import World

from cluster.devices.asked import ClientRequest, requests_spending
from cluster.devices.client_wallets import ClientWallets
from cluster.protocol.records.journal import ClosedRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.table import note
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt


@dataclass
class Kept:
    """The records of a client that made one payment for each of these labels."""

    wallet: Wallet
    records: list[Record]
    ids: dict[str, bytes]

    def asked(self, label: str) -> dict[bytes, ClientRequest]:
        """Return the client's requests that spend the coin with this label."""
        wallets = ClientWallets.of(self.records).by_id
        return requests_spending(self.records, wallets, txid(label))


def txid(label: str) -> bytes:
    return tagged_hash("test/txid", label.encode())


@pytest.fixture(params=[0, 2])
def kept(request: pytest.FixtureRequest) -> Kept:
    world = World()
    wallet = world.make_wallet()
    ids = {}
    for index, label in enumerate(("rent", "wages")):
        psbt = build_psbt(
            wallet.public,
            coins=[Coin(OutPoint(txid(label), 3), 100_000, WalletPath(0, index))],
            payments=[Payment(wallet.public.script(WalletPath(0, 1)), 99_000)],
            fee_sats=1_000,
            psbt_version=request.param,
        )
        view = world.request(wallet, psbt, label)
        assert world.run(lambda view=view: view.final is not None)
        ids[label] = view.subject.request_id
    return Kept(wallet, list(world.seats["client"].disk), ids)


def test_only_what_spends_the_coin_is_read(kept: Kept) -> None:
    for label in ("rent", "wages"):
        [found] = kept.asked(label).values()
        assert (found.subject.request_id, found.subject.note) == (kept.ids[label], label)
        assert found.signed is not None
        assert found.subject.finish(found.signed)
    assert kept.asked("bread") == {}


def test_a_wallet_is_known_without_reading_any_request(kept: Kept) -> None:
    [at] = [i for i, one in enumerate(kept.records) if one.kind == "request" and txid("rent") in one.body]
    kept.records[at] = Record("request", kept.wallet.wallet_id, b"nothing that can be read " + txid("rent"))
    [known] = ClientWallets.of(kept.records).wallets.values()
    assert known.wallet is not None
    assert known.wallet.next_indexes == (2, 0)
    assert len(kept.asked("wages")) == 1
    with pytest.raises(ValueError, match=rf"record {at} \(request\) is invalid"):
        kept.asked("rent")


def test_how_it_ended_is_told_of_it_alone(kept: Kept) -> None:
    kept.records.append(note(ClosedRecord(4, kept.ids["rent"], "expired"), kept.wallet.wallet_id))
    assert [one.closed for one in kept.asked("rent").values()] == ["expired"]
    assert [one.closed for one in kept.asked("wages").values()] == [""]


def test_two_commands_that_waited_for_one_wallet_forget_nothing_of_it(kept: Kept) -> None:
    """Both store it, the second after a payment was made."""
    made = [one for one in kept.records if one.kind in {"wallet", "wallet-complete"}]
    [known] = ClientWallets.of([*kept.records, *made]).wallets.values()
    assert known.wallet is not None
    assert known.wallet.next_indexes == (2, 0)
    assert known.wallet.may_receive
