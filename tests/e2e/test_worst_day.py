"""Disaster recovery with real processes: a lost disk, a freeze, and a rescue from two seed phrases."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path

from e2e.seed_phrases import seed_phrase
from e2e.tour import free_port
from e2e.warm import WarmCluster
from worlds.bitcoin_rules import core_accepts
from worlds.spends import STRANGER, payment, scanned
from worlds.waiting import polls

from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK, Done, LocalCluster
from cluster.io.storage.anchor import Anchor
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from cluster.protocol.wallets.backup import read_backup
from cluster.protocol.wallets.backup_paper import qr_parts
from taproot import Network, OutPoint, WalletPath, address_to_script

PLACE = "bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2"
POLICY = f"""\
schema: 1
name: home
network: regtest
lists:
  payees: ["script:{STRANGER.hex()}"]
limits:
  amount: {{sent: 90_000sat}}
  velocity: [{{window: 24h, sum: 100_000sat}}]
  fee: {{max: 5_000sat, max_share: unlimited}}
tiers:
  - name: small
    when: {{pays_only: [payees, own]}}
    then: approve
rescue: {{to: {PLACE}, fee: 50_000sat}}
"""
NODES = ("home", "phone", "offline")


def read_anchor(cluster: LocalCluster, name: str, file: Path) -> tuple[int, int]:
    """Return the height and lineage that a node's anchor vouches for."""
    seed = unseal_seed(DataDir(cluster.datadir(name), NETWORK), f"the passphrase of {name}".encode())
    found = Anchor(file, seed.keys(NETWORK).anchor_key()).read()
    assert found.head is not None, found.fault
    return found.head.height, found.lineage


def scan(wallet_json: Path, file: Path) -> list[tuple[bytes, int]]:
    """Build `scantxoutset` output for two UTXOs of the wallet, and return it with the UTXOs."""
    _, wallet = read_backup(wallet_json.read_bytes())
    coins = [
        (wallet.public.script(WalletPath(0, 3)), 250_000),
        (wallet.public.script(WalletPath(1, 0)), 50_000),
    ]
    outpoints = (OutPoint(bytes([i + 1]) * 32, i) for i in range(len(coins)))
    file.write_text(scanned((outpoint, *coin) for outpoint, coin in zip(outpoints, coins, strict=True)))
    return coins


def frozen(cluster: LocalCluster, name: str) -> str:
    wallets = cluster.ask(name, {"do": "status"})["wallets"]
    assert isinstance(wallets, list)
    return str(wallets[0]["frozen"])


def approve_rescue(cluster: LocalCluster, *names: str, code: int = 0) -> None:
    """Make each owner review and approve the pending rescue, expecting this exit code."""
    for name in names:
        for _ in polls((cluster.root / f"{name}.log").read_text):
            found = [entry for entry in cluster.pending(name) if entry["kind"] == "request"]
            if found:
                break
        assert found[0]["sent_sats"] == 300_000 - int(str(found[0]["fee_sats"]))
        done = cluster.run(name, "approve", str(found[0]["id"]), "--yes", passphrase=True)
        assert done.code == code, done


def test_a_person_freezes_every_disk_burns_and_two_seed_phrases_rescue_everything(tmp_path: Path) -> None:
    cluster = WarmCluster(
        tmp_path / "c", dict.fromkeys(NODES, POLICY), kdf_memory_mib=19, people={"eva": ("security",)}
    )
    with cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        cluster.make_wallet("vault", 2)
        backup_file = tmp_path / "printed.txt"
        backup, wallet = read_backup((cluster.root / "home.vault.json").read_bytes())
        backup_file.write_text("\n".join(qr_parts(backup)), encoding="utf-8")
        coins = scan(cluster.root / "home.vault.json", tmp_path / "scan.json")
        drilled(cluster, backup_file)
        person_freezes(cluster, tmp_path, payment(wallet, script=STRANGER))
        rescued_by_a_client(cluster, tmp_path)
        seed_phrases = {name: seed_phrase(cluster, name).read_text() for name in ("home", "offline")}
    shutil.rmtree(cluster.root)
    transaction = rescued(tmp_path, seed_phrases, backup_file)
    assert core_accepts(transaction, coins)
    assert address_to_script(PLACE, Network.REGTEST) in transaction


def drilled(cluster: LocalCluster, backup_file: Path) -> None:
    """Check that a drill passes with all shares and the printed backup, and that it names a stopped node."""
    before = cluster.run(CLIENT, "status", passphrase=True).need()["wallets"]
    assert isinstance(before, list)
    assert before[0]["drill_due"]
    done = cluster.run(CLIENT, "drill", "--backup", str(backup_file), passphrase=True)
    assert done.code == 0, done
    assert done.facts["nodes"] == dict.fromkeys(NODES, "signs")
    after = cluster.run(CLIENT, "status", passphrase=True).need()["wallets"]
    assert isinstance(after, list)
    assert not after[0]["drill_due"]
    node = cluster.ask("offline", {"do": "status"})["wallets"]
    assert isinstance(node, list)
    assert not node[0]["drill_due"]
    cluster.stop("phone")
    short = cluster.run(CLIENT, "drill", passphrase=True)
    assert short.code == 6
    assert "phone: NO ANSWER" in short.talk
    cluster.start("phone")


def person_freezes(cluster: LocalCluster, tmp_path: Path, psbt: bytes) -> None:
    done = cluster.run("eva", "freeze", "--for", "2d", passphrase=True)
    assert done.code == 0, done
    assert "home: frozen, about 2 days left" in done.talk
    assert "eva froze it" in frozen(cluster, "phone")
    file = tmp_path / "wages.psbt"
    file.write_bytes(psbt)
    refused = cluster.run(CLIENT, "sign", str(file), "--timeout", "30s", passphrase=True)
    assert refused.code == 4
    assert "policy-frozen" in refused.talk
    thaw = cluster.run("home", "thaw", "--yes", passphrase=True)
    assert thaw.code == 3
    assert "cannot be ended early" in thaw.talk + str(thaw.facts)
    everywhere = cluster.run("phone", "freeze", "--everywhere", passphrase=True)
    assert everywhere.code == 0, everywhere
    assert "offline: frozen, about 3 days left" in everywhere.talk


def rescued_by_a_client(cluster: LocalCluster, tmp_path: Path) -> None:
    """Check that during a freeze the client and two owners can sweep to the rescue address, and nowhere else."""
    words = ("rescue", "--coins", str(tmp_path / "scan.json"), "--fee-rate", "2sat/vB")
    nowhere = cluster.run(CLIENT, *words, passphrase=True)
    assert nowhere.code == 2
    assert "--to" in str(nowhere.facts)
    other = cluster.run(
        CLIENT, *words, "--to", f"script:{STRANGER.hex()}", "--timeout", "20s", passphrase=True
    )
    assert other.code == 4, other
    asking = cluster.begin(CLIENT, *words, "--to", PLACE, "--timeout", "60s")
    approve_rescue(cluster, "home", "offline")
    done = cluster.finish(asking)
    assert done.code == 0, done


def rescued(tmp_path: Path, seed_phrases: Mapping[str, str], backup_file: Path) -> bytes:
    """Restore two nodes from seed phrases and the printed backup, and return the signed rescue transaction."""
    names = tuple(seed_phrases)
    new = WarmCluster(tmp_path / "new", dict.fromkeys(names, POLICY), kdf_memory_mib=19)
    new.root.mkdir()
    with new:
        for name in names:
            (new.root / f"{name}.passphrase").write_text("another\n", encoding="utf-8")
            words = new.root / f"{name}.words"
            words.write_text(seed_phrases[name], encoding="utf-8")
            for private in (words, new.root / f"{name}.passphrase"):
                private.chmod(0o600)
            new.run(
                name, "recover", "--network", NETWORK, "--backup", str(backup_file), "--name", name, "--yes",
                "--words-file", str(words), "--kdf-memory", "19", passphrase=True,
            ).need()  # fmt: skip
        where = f"tcp://127.0.0.1:{free_port()}"
        new.start(*names, more=("--rescue", f"home={where}"))
        for name in names:
            profile = new.root / f"{name}.yaml"
            profile.write_text(POLICY, encoding="utf-8")
            new.run(name, "policy", "set", str(profile), passphrase=True).need()
            # Two peers would have to vouch for the lost records and only one is left, so the owner ends the
            # quarantine.
            ended = new.run(name, "quarantine", "end", "--yes", passphrase=True)
            # On a slow machine the quarantine may have ended by itself.
            assert ended.code == 0 or "not in quarantine" in str(ended.facts)
        asking = new.begin(
            "home", "rescue", "--coins", str(tmp_path / "scan.json"), "--fee-rate", "5sat/vB",
            "--listen", where, "--timeout", "90s",
        )  # fmt: skip
        approve_rescue(new, *names)
        done = new.finish(asking)
        assert done.code == 0, done
        assert (done.facts["coins"], done.facts["left"]) == (2, 0)
        return bytes.fromhex(str(done.facts["transaction"]))


def test_a_person_says_yes_to_a_rescue_that_a_node_gathers(tmp_path: Path) -> None:
    asks = POLICY.replace("50_000sat}", "50_000sat, then: {ask: {owner: true, people: {treasurer: 1}}}}")
    people = {"ann": ("treasurer",)}
    with WarmCluster(tmp_path / "c", dict.fromkeys(NODES, asks), kdf_memory_mib=19, people=people) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        cluster.make_wallet("vault", 2)
        coins = scan(cluster.root / "home.vault.json", tmp_path / "scan.json")
        cluster.run("ann", "requests", passphrase=True).need()  # from here on her device knows the wallet
        for name in (COORDINATOR, *NODES):
            cluster.stop(name)
        where = f"tcp://127.0.0.1:{free_port()}"
        cluster.start(*NODES, more=("--rescue", f"home={where}"))
        asking = cluster.begin(
            "home", "rescue", "--coins", str(tmp_path / "scan.json"), "--fee-rate", "5sat/vB",
            "--listen", where, "--timeout", "90s",
        )  # fmt: skip
        # their approval is stored, and a treasurer must still approve
        approve_rescue(cluster, "home", "offline", code=5)
        there = ("--rescue", f"home={where}")
        listed = cluster.run("ann", "requests", *there, passphrase=True).need()["requests"]
        assert isinstance(listed, list)
        said = cluster.run("ann", "approve", str(listed[0]["id"]), "--yes", *there, passphrase=True)
        assert said.code == 0, said
        done = cluster.finish(asking)
        assert done.code == 0, done
        assert core_accepts(bytes.fromhex(str(done.facts["transaction"])), coins)


def sign(cluster: LocalCluster, tmp_path: Path, psbt: bytes, name: str) -> Done:
    file = tmp_path / f"{name}.psbt"
    file.write_bytes(psbt)
    return cluster.run(CLIENT, "sign", str(file), "--timeout", "40s", passphrase=True)


def test_a_disk_dies_the_rest_signs_and_words_with_a_peers_copy_bring_the_node_back(tmp_path: Path) -> None:
    with WarmCluster(tmp_path / "c", dict.fromkeys(NODES, POLICY), kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        cluster.make_wallet("vault", 2)
        _, wallet = read_backup((cluster.root / "home.vault.json").read_bytes())
        words = seed_phrase(cluster, "phone")
        cluster.stop("phone", kill=True)
        shutil.rmtree(cluster.datadir("phone"))
        alone = sign(cluster, tmp_path, payment(wallet, script=STRANGER, label="alone"), "alone")
        assert alone.code == 0, alone
        # Its owner asks a peer for the backup, and rebuilds it.
        copy, anchor = tmp_path / "copy.json", tmp_path / "key" / "phone.anchor"
        anchor.parent.mkdir(mode=0o700)
        cluster.run("home", "backup", "show", "--wallet", "vault", "--out", str(copy)).need()
        cluster.run(
            "phone", "recover", "--network", NETWORK, "--backup", str(copy), "--name", "phone", "--yes",
            "--words-file", str(words), "--kdf-memory", "19", "--anchor", str(anchor), passphrase=True,
        ).need()  # fmt: skip
        assert read_anchor(cluster, "phone", anchor) == (0, 0), "it vouches for nothing before the peers have"
        cluster.start("phone")
        profile = cluster.root / "phone.policy.yaml"
        cluster.run("phone", "policy", "set", str(profile), passphrase=True).need()
        for _ in polls(pause_s=1):  # its peers vouch for it first
            drill = cluster.run(CLIENT, "drill", "--backup", str(copy), passphrase=True)
            if "rollback-unproven" not in str(drill.facts):
                break
        assert drill.facts["nodes"] == dict.fromkeys(NODES, "signs"), drill  # the same share
        height, lineage = read_anchor(cluster, "phone", anchor)
        assert (height > 5, lineage > 0) == (True, True), "another lineage, and the anchor follows it"
        cluster.stop("offline")
        refused = sign(cluster, tmp_path, payment(wallet, script=STRANGER, label="later"), "later")
        assert refused.code in {4, 6}, refused
        assert "policy-velocity" in refused.talk, (
            "what it signed before it cannot know, so its budget is used up"
        )
