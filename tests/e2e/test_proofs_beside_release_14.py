"""Machines of release 14 go on paying while others sign and reject proofs, and see no fault in that."""

from e2e.test_air_gapped_nodes import QUICK_CHANGE
from worlds.releases import mixed, needs_release
from worlds.spends import STRANGER, payment
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.protocol.members.copies import open_backup
from taproot import WalletPath

pytestmark = needs_release(14)

NODES = dict.fromkeys(("home", "office", "shop"), QUICK_CHANGE)
PEOPLE = {"ann": ("clerk",), "bob": ("clerk",)}


def test_an_older_node_client_and_approver_are_not_disturbed_by_proofs(tmp_path):
    with mixed(14)(tmp_path / "c", NODES, kdf_memory_mib=19, people=PEOPLE, clients=("till",)) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        cluster.make_wallet("vault", 2)
        cluster.run("till", "wallet", "take", "--yes", passphrase=True).need()
        cluster.upgrade(COORDINATOR, "home", "office", CLIENT, "ann")
        wallet = open_backup((cluster.root / "home.vault.json").read_bytes())[1]
        address = wallet.public.address(WalletPath(0, 0))

        def ask(text):
            process = cluster.begin(CLIENT, "prove", address, "--message", text)
            for name in ("home", "office"):
                (entry,) = eventually(lambda name=name: cluster.pending(name))
            return process, entry["id"]

        proving, request_id = ask("signed")
        assert request_id in str(cluster.run("ann", "pending", passphrase=True).need())
        listed = cluster.run("bob", "pending", passphrase=True).need()
        assert request_id not in str(listed) and listed["unread"] == []
        for name in ("home", "office"):
            cluster.approve(name, request_id, "--message", "signed")
        cluster.finish(proving).need()

        proving, request_id = ask("rejected")
        cluster.run("ann", "refuse", request_id, "--timeout", "5s", passphrase=True)
        cluster.run("home", "refuse", request_id, passphrase=True).need()
        assert cluster.finish(proving).code

        cluster.stop("office")
        file = cluster.root / "payment.psbt"
        file.write_bytes(payment(wallet, script=STRANGER))
        cluster.run("till", "sign", str(file), "--tx", passphrase=True).need()
        for name in (COORDINATOR, "home", "shop"):
            assert cluster.run(name, "status").need()["complaints"] == []
