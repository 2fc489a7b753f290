"""Records `pools-15.tar.gz`, in a checkout of release 15 (README.md)."""

import re
from pathlib import Path
from tempfile import TemporaryDirectory

from e2e.terminals import Terminal
from e2e.warm import WarmCluster
from recording import pack
from worlds.nodes import OPEN
from worlds.spends import STRANGER, payment

from assent.demo.local_cluster import COORDINATOR
from cluster.protocol.wallets.backup import read_backup

PORT = 29_854
SIGNERS = ("bank", "cellar")
PROFILES = {"home": OPEN, **dict.fromkeys(SIGNERS, OPEN.replace("approve", "ask"))}


def make_pool(cluster, signer):
    """Return the pool words."""
    there, back = (cluster.root / name for name in ("there.bundle", "back.bundle"))
    cluster.run("home", "offline", "export", "--to", signer, "--out", str(there)).need()
    words = cluster.words(signer, "offline", "sign", str(there), "--pool", "8", passphrase=True)
    terminal = Terminal(*words[len(cluster.program(signer)) :], "--out", str(back), is_warm=True)
    assert terminal.end() == 0, terminal.screen
    cluster.run("home", "offline", "import", str(back)).need()
    there.unlink()
    back.unlink()
    return re.search(r"and write: (\w+ \w+)", terminal.screen)[1]


def main():
    endpoint = f"tcp://127.0.0.1:{PORT}"
    with TemporaryDirectory(dir="/tmp") as scratch:
        root = Path(scratch) / "pools-15"
        with WarmCluster(root, PROFILES, 19, endpoint=endpoint) as cluster:
            cluster.create()
            cluster.accept_roster()
            cluster.start(COORDINATOR, *PROFILES)
            cluster.make_wallet("savings", 2)
            cluster.stop(*SIGNERS)
            pool_words = {signer: make_pool(cluster, signer) for signer in SIGNERS}
        wallet = read_backup((root / "home.savings.json").read_bytes())[1]
        (root / "payment.psbt").write_bytes(payment(wallet, script=STRANGER))
        pack(root, {"endpoint": endpoint, "pool_words": pool_words})


if __name__ == "__main__":
    main()
