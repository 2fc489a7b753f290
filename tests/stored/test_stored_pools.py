"""The nonce pools that two air-gapped signers made under release 15 sign a payment in one trip each."""

from e2e.terminals import Terminal
from stored.stored_statements import running
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT
from cluster.errors import Waiting


def test_the_pools_sign(tmp_path):
    with running("pools-15", tmp_path, ["home"]) as cluster:
        signing = cluster.begin(CLIENT, "sign", str(cluster.root / "payment.psbt"), "--tx", "--expires", "7d")
        [request] = eventually(lambda: cluster.node("home").open_requests())
        trips = (("bank", "cellar"), ("cellar", "bank"))
        for signer, other in trips:
            there = str(cluster.root / f"to-{signer}.bundle")
            export = ("offline", "export", request.id, "--to", signer, "--with", other, "--out", there)
            eventually(lambda export=export: cluster.run("home", *export).code != Waiting.exit_code)
        for signer, _ in trips:
            there, back = (str(cluster.root / f"{way}-{signer}.bundle") for way in ("to", "from"))
            command = cluster.words(signer, "offline", "sign", there, "--out", back, passphrase=True)
            terminal = Terminal(program=command, is_warm=True)
            amount, address = terminal.see(r"([\d_,]+) sat(?s:.*?)(bcrt1\w+)").groups()
            terminal.answer("The amount: ", amount)
            terminal.answer("characters of the address: ", address[-6:])
            terminal.answer("pool words on your paper: ", cluster.facts["pool_words"][signer])
            assert terminal.end() == 0, terminal.screen
            assert cluster.run("home", "offline", "import", back).code in {0, Waiting.exit_code}
            [status] = cluster.told(signer, "offline", "status", passphrase=True)["wallets"]
            assert 0 < status["pool"]["left"] < status["pool"]["size"] == 8
        assert cluster.finish(signing).need()["transaction"]
