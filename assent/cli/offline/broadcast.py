"""The end of a trip: a payment that was begun on this device goes to the network; any other is handed over."""

from __future__ import annotations

from assent._client.payment import settle
from assent._client.records import book_of
from assent._client.state import Known, synced_wallet
from assent.cli.call import Call
from assent.cli.client import as_client
from chain.source import ChainFault, Seen
from cluster.errors import Misbehaviour
from cluster.messages.kinds import Header
from cluster.process.config import read_config
from cluster.process.party import opened
from cluster.storage.datadir import DataDir
from cluster.walletdb.database import WalletDb
from cluster.walletdb.payments import Payments, PendingPayment


def finish(call: Call, about: Header, transaction: bytes) -> None:
    """The coordinator says that this is signed; what is sent, the client fetches and verifies as ever."""
    try:
        txid = Seen.read(transaction).txid
    except (ChainFault, ValueError):
        raise Misbehaviour("the coordinator says that it is signed, and gives no transaction") from None
    paid = _begun_here(call.locate("client"), about.wallet_id, txid)
    if paid is None:
        call.output.talk("it is signed; the command that asked for it, given again, verifies it and goes on")
        facts = {"state": "final", "request_id": about.request_id.hex(), "txid": txid[::-1].hex()}
        call.output.give({**facts, "transaction": transaction.hex()}, transaction.hex())
        return
    call.output.talk("it is signed; sending it")
    with (
        as_client(call, pays=True) as client,
        synced_wallet(call.output.report, client.party.datadir, paid[0], client.party) as found,
    ):
        settle(client, found, paid[1], call.output)


def _begun_here(datadir: DataDir, wallet_id: bytes, txid: bytes) -> tuple[Known, PendingPayment] | None:
    if read_config(datadir).role != "client" or not datadir.coins_file(wallet_id).exists():
        return None
    with opened(datadir, "client") as party:
        wallets = [Known.of(one) for one in book_of(party).wallets.values()]
    for known in (one for one in wallets if one.wallet.wallet_id == wallet_id):
        with WalletDb.opened(datadir, known.wallet) as book:
            return next(((known, one) for one in Payments(book).unfinished() if one.txid == txid), None)
    return None
