"""Change indexes are divided anew when the clients change, and another client's spend must hold nobody."""

from worlds.members import DAY_MS

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payment_state.missed import MissedSpends
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._device.renewal.companions import share_roster_store
from assent.events import ignore
from cluster.process.party import opened


def own_indexes_after(solo, edits):
    """Make a change, and return which of four indexes count as the client's: one day later, and eight."""
    solo.vote(solo.propose_members("home", edits), "phone")
    solo.wait(3 * DAY_MS)
    with opened(solo.datadir) as party:
        share_roster_store(solo.roster_store("home"), party)
        known = KnownWallet.of(wallet_of(wallets_of_client(party), ""))
    with open_wallet(ignore, solo.datadir, known) as wallet, wallet.ledger.locked():
        missed = MissedSpends(wallet.ledger)
        times = (wallet.ledger.now_ms() + days * DAY_MS for days in (1, 8))
        return [[index for index in range(4) if missed._is_own_index(index, at_ms)] for at_ms in times]


def test_another_clients_indexes_count_as_ours_only_after_a_week(solo):
    assert len(solo.roster_store("home").roster.clients) == 2
    assert own_indexes_after(solo, solo.edits(solo.newcomer("laptop", "client"))) == [[0], [0, 3]]
    assert own_indexes_after(solo, solo.edits(removed=["laptop"])) == [[0], [0, 2]]
