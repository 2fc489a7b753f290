"""Makes the content of `release-N.tar.gz`: a cluster that was set up one command at a time, and then used."""

from __future__ import annotations

from collections.abc import Callable
from datetime import date, timedelta
from pathlib import Path
from typing import Any

from e2e.warm import WarmCluster
from worlds.lnd import until
from worlds.spends import STRANGER

from assent.demo.local_cluster import CLIENT, COORDINATOR, Done
from assent.node import Node
from cluster.errors import NoQuorum, Refused, Waiting
from cluster.process.party import unseal_seed
from cluster.protocol.members.statements import Edits, Member
from cluster.protocol.wallets.backup import read_backup
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt

FRIEND = "bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d"
PROVEN_TEXT = "Prüfung 5f1c\nsecond line"
WALLETS = {"savings": (), "tree": ("--scheme", "musig2")}

PROFILE = """\
schema: 1
name: {name}
network: regtest
lists:
  friends: [{friend}]
limits:
  amount: {{sent: 0.5btc}}
  fee: {{max: 50_000sat, max_rate: 100sat/vB, max_share: 10%}}
  velocity: [{{window: 24h, sum: 0.2btc, count: 40}}]
tiers:
{tiers}  - {{name: larger, when: {{pays_only: [friends, own], sent_up_to: 10_000_000sat}}, then: ask}}
change:
  nodes: [{peer}]
  cooldown: 24h
"""
EVERYDAY = (
    "  - {name: everyday, when: {pays_only: [friends, own], sent_up_to: 1_000_000sat}, then: approve}\n"
)
PROFILES = {
    "home": PROFILE.format(name="home", friend=FRIEND, tiers=EVERYDAY, peer="phone"),
    "phone": PROFILE.format(name="phone", friend=FRIEND, tiers=EVERYDAY, peer="home"),
    "offline": PROFILE.format(name="offline", friend=FRIEND, tiers="", peer="home"),
}


def make_cluster(root: Path, port: int) -> dict[str, Any]:
    """Leave a stopped cluster below `root`, and return its facts."""
    endpoint = f"tcp://127.0.0.1:{port}"
    people = {"ann": ["treasurer"]}
    with WarmCluster(root, PROFILES, kdf_memory_mib=19, people=people, endpoint=endpoint) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        for name, scheme in WALLETS.items():
            cluster.make_wallet(name, 2, *scheme)
        _change_members(cluster)
        for node in cluster.nodes:
            until(f"{node} knows the time", lambda node=node: not _status(cluster, node)["clock_in_doubt"])
        facts = {
            "endpoint": endpoint,
            "wallets": {name: _wallet(cluster, name) for name in WALLETS},
            "proof": _proof(cluster),
            "requests": _requests(cluster),
            **_decisions(cluster),
        }
        until("every node has heard of the freeze and the policy change", lambda: _have_heard(cluster))
        facts["budgets"] = {
            node: cluster.run(node, "policy", "show", "--budgets").need() for node in PROFILES
        }
        facts["status"] = {node: cluster.run(node, "status").need() for node in PROFILES}
        facts["members"] = {node: cluster.run(node, "member", "list").need() for node in PROFILES}
        for status in facts["status"].values():
            del status["verdicts"]  # they are counted from the node's start
    return facts


def _change_members(cluster: WarmCluster) -> None:
    """A final epoch with a viewer, its backup, and the viewer's removal, which one node signed and one refused."""
    home, phone, offline = nodes = [cluster.node(name) for name in PROFILES]

    def signer(node: Node, name: str) -> Callable[[bytes], bytes]:
        passphrase = (cluster.root / f"{name}.passphrase").read_bytes().strip()
        return unseal_seed(node.datadir, passphrase).keys("regtest").identity().sign

    till = Member("viewer", "till", b"\1" * 32, b"\2" * 32)
    change = home.propose_members(Edits((till,)), signer(home, "home")).id
    until("the phone has the proposal", lambda: phone.members().changes)
    phone.approve_members(change, signer(phone, "phone"))
    until("epoch 2 is final", lambda: all(n.members().epoch == 2 and n.members().final for n in nodes))
    backup = cluster.root / "epoch-2.json"
    cluster.run("home", "backup", "show", "--wallet", "savings", "--out", str(backup)).need()
    change = home.propose_members(Edits(removed=(till.identity,)), signer(home, "home")).id
    until("every node has the proposal", lambda: all(node.members().changes for node in nodes))
    offline.refuse_members(change)
    until("every node has the refusal", lambda: all(node.members().changes[0].refused for node in nodes))


def _wallet(cluster: WarmCluster, name: str) -> dict[str, Any]:
    addresses = (cluster.run(CLIENT, "address", "--wallet", name, "--index", index) for index in "012")
    return {
        "descriptor": cluster.run(CLIENT, "descriptor", "--wallet", name).need()["descriptor"],
        "addresses": [answer.need()["address"] for answer in addresses],
    }


def _left_waiting(ask: Callable[[], Done]) -> Done:
    """Resume a request until the nodes' verdicts arrive within its short timeout, and return that run."""
    asked = until("the nodes answer", lambda: (done := ask()).code != NoQuorum.exit_code and done)
    assert asked.code == Waiting.exit_code, asked
    return asked


def _proof(cluster: WarmCluster) -> dict[str, Any]:
    """A text that two owners approved, and the wallet signed."""
    address = cluster.run(CLIENT, "address", "--wallet", "savings", "--index", "0").need()["address"]
    words = ("prove", address, "--message", PROVEN_TEXT)
    _left_waiting(lambda: cluster.run(CLIENT, *words, "--timeout", "2s", passphrase=True))
    for node in ("home", "phone"):
        until(f"{node} asks its owner", lambda node=node: cluster.pending(node))
        [request] = cluster.pending(node)
        cluster.run(node, "approve", request["id"], "--message", PROVEN_TEXT, passphrase=True).need()
    proof = cluster.run(CLIENT, *words, passphrase=True).need()
    until("no owner is asked any more", lambda: not any(map(cluster.pending, cluster.nodes)))
    return proof


def _requests(cluster: WarmCluster) -> dict[str, Any]:
    """One signed payment from each wallet, one that is refused, and one that waits for the owners."""

    def sign(note: str, wallet: str, script: bytes, sats: int, timeout: str = "60s") -> Done:
        public = read_backup((cluster.root / f"home.{wallet}.json").read_bytes())[1].public
        coin = Coin(OutPoint(note.encode().ljust(32), 0), 50_000_000, WalletPath(0, 0))
        file = cluster.root / f"{note}.psbt"
        payments = [Payment(script, sats)]
        file.write_bytes(
            build_psbt(public, coins=[coin], payments=payments, fee_sats=1_000, change=WalletPath(1, 0))
        )
        words = ("--wallet", wallet, "--note", note, "--tx", "--timeout", timeout)
        return cluster.run(CLIENT, "sign", str(file), *words, passphrase=True)

    friend = address_to_script(FRIEND, Network.REGTEST)
    signed = {
        "signed": sign("rent", "savings", friend, 800_000).need(),
        "signed_tree": sign("bread", "tree", friend, 50_000).need(),
    }
    refused = sign("theft", "savings", STRANGER, 40_000_000)
    assert refused.code == Refused.exit_code, refused
    asked = _left_waiting(lambda: sign("car", "savings", friend, 5_000_000, timeout="5s"))
    for node in cluster.nodes:
        until(f"{node} asks its owner", lambda node=node: cluster.pending(node))
    return signed | {"refused": {"exit": refused.code}, "asked": {"exit": asked.code}}


def _decisions(cluster: WarmCluster) -> dict[str, Any]:
    """A drill, a grant, a looser policy that waits, and a freeze at one node."""
    drill = cluster.run(CLIENT, "drill", "--wallet", "savings", passphrase=True).need()
    last_day = (date.today() + timedelta(days=365)).isoformat()
    terms = ("--to", FRIEND, "--sum", "1_000_000sat", "--payments", "4", "--until", last_day)
    grant = cluster.run("home", "grant", "make", "--wallet", "savings", *terms, passphrase=True).need()
    looser = cluster.root / "home.looser.yaml"
    looser.write_text(PROFILES["home"].replace("sum: 0.2btc", "sum: 0.4btc"))
    change = cluster.run("home", "policy", "set", str(looser), passphrase=True)
    assert change.code == Waiting.exit_code, change
    freeze = cluster.run("offline", "freeze", "--wallet", "tree").need()
    return {"drill": drill, "grant": {"facts": grant}, "policy_change": change.facts, "freeze": freeze}


def _status(cluster: WarmCluster, node: str) -> dict[str, Any]:
    return dict(cluster.ask(node, {"do": "status"}))


def _have_heard(cluster: WarmCluster) -> bool:
    """Return True once heartbeats have nothing left to change in the answers of `status`."""
    statuses = [_status(cluster, node) for node in cluster.nodes]
    peers = [peer for status in statuses for peer in status["heads"]["peers"]]
    return (
        all(set(peer.get("policies", ())) == set(WALLETS) for peer in peers)
        and all(peer["frozen"] == ["tree"] for peer in peers if peer["name"] == "offline")
        and bool(_status(cluster, "phone")["policy_changes"])
    )
