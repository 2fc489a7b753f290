"""A member is replaced at real terminals, under an open channel with stock lnd. It needs ASSENT_LND_RECOVERY=all."""

import os
import re
import shutil
from hashlib import sha256

import pytest
from e2e.joined import ASKED, COMMON, OWN, QUICK
from e2e.terminals import Person, Terminal
from worlds.channel_cluster import DEPTH, channel_cluster
from worlds.lnd import Lnd, confirm
from worlds.nodes import OPEN
from worlds.ports import free_port

from assent.demo.local_cluster import CLIENT, NETWORK
from assent.node import Node
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir

IS_ON = os.environ.get("ASSENT_LND_RECOVERY") == "all"
pytestmark = [
    pytest.mark.lnd,
    pytest.mark.skipif(not IS_ON, reason="set ASSENT_LND_RECOVERY=all"),
]

SATS, PUSH_SATS, NEW = 1_000_000, 300_000, "attic"
POLICY = OPEN.replace("cooldown: 48h", "cooldown: 1s")


def at(cluster, name, *words):
    return Terminal(*words, "--datadir", str(cluster.datadir(name)))


def unlock(terminal, name):
    terminal.answer("Passphrase[^\n]*: ", f"the passphrase of {name}")


def past_spares(terminal, pattern):
    while (found := terminal.see(f"{pattern}|Is it a spare"))[0] == "Is it a spare":
        terminal.type("n")
    return found


def invite(cluster, old):
    """Let `home` invite the successor of a node, and return the successor's screen."""
    inviter = at(cluster, "home", "member", "replace", old, "--retire", "--with", NEW)
    newcomer = at(cluster, NEW, "join", past_spares(inviter, r"assent join (\S+)\n")[1], *QUICK)
    assert "wallet channels will be held by" in inviter.screen
    Person(cluster.root, NEW).sets_up(newcomer)
    assert inviter.see(COMMON)[1] == newcomer.see(COMMON)[1]
    inviter_code, newcomer_code = inviter.see(OWN)[1], newcomer.see(OWN)[1]
    newcomer.answer(ASKED, inviter_code)
    inviter.answer(ASKED, newcomer_code)
    newcomer.answer("Join with this policy.*: ", "y")
    unlock(inviter, "home")
    assert (newcomer.end(), inviter.end()) == (0, 0), inviter.screen + newcomer.screen
    return newcomer.screen


def approve(world, name, screen):
    words = dict(re.findall(r"(\d+)\. ([a-z]+)", screen))
    [change] = world.until(f"{name} knows the change", lambda: world.cluster.node(name).members().changes)
    terminal = at(world.cluster, name, "member", "approve", change.id[:16])
    for _ in range(2):
        terminal.type(words[terminal.see(r"Word (\d+) of the newcomer's fingerprint: ")[1]])
    terminal.answer("Approve this change.*: ", "y")
    unlock(terminal, name)
    assert terminal.end() == 0, terminal.screen


def quietly(look):
    """Return what `look` finds, or None while a process is being rebuilt."""
    try:
        return look()
    except ClusterError:
        return None


def awake(world):
    listed = world.run("list")
    return listed.code == 0 and {each["name"] for each in listed.need()["members"] if each["is_awake"]}


@pytest.fixture
def world(btcd, tmp_path):
    with channel_cluster(
        tmp_path / "cluster", btcd, 3, 4, policy=POLICY, listeners=("home", "office")
    ) as world:
        try:
            yield world
        finally:
            world.cluster.run(NEW, "stop")


def test_the_newcomer_is_needed_for_a_payment_and_for_the_close(world, btcd, tmp_path):
    cluster, newcomer = world.cluster, Node(DataDir(world.cluster.datadir(NEW), NETWORK))
    with Lnd(tmp_path, btcd) as lnd:
        world.deal(1)
        lnd.fund(2 * SATS)
        channel = world.accept_from(lnd, SATS, PUSH_SATS)
        assert world.pay(lnd.invoice(10_000)).code == 0
        before_sats = world.balance_sats()

        screen = invite(cluster, "cellar")
        for name in ("office", "cloud"):
            approve(world, name, screen)
        world.until("the newcomer is admitted", lambda: quietly(newcomer.status))
        for words in (
            ("chain", "use", btcd.where, "--node"),
            ("channel", "listen", f"127.0.0.1:{free_port()}"),
        ):
            unlock(terminal := at(cluster, NEW, *words, "--now"), NEW)
            assert terminal.end() == 0, terminal.screen
        cluster._passphrase_file(NEW).touch(0o600)
        cluster._passphrase_file(NEW).write_text(f"the passphrase of {NEW}\n")
        world.until("the new members answer", lambda: awake(world) == {"home", "office", "cloud", NEW}, 1)
        world.until(
            "the log goes on", lambda: world.run("list").code == 0 and not world.show(channel)["trouble"], 1
        )

        cluster.stop("cellar", "cloud", kill=True)
        shutil.rmtree(cluster.datadir("cellar"))
        world.returns_to(lnd, channel)
        paying = cluster.begin(CLIENT, "pay", lnd.invoice(20_000), "--yes", "--wait", "90s")
        # A new node's budgets start out used up, so it asks its owner.
        [asked] = world.until("the newcomer asks its owner", lambda: quietly(newcomer.pending))
        cluster.run(NEW, "approve", asked.id, "--yes", passphrase=True).need()
        paid = cluster.finish(paying).need()
        assert sha256(bytes.fromhex(paid["preimage"])).hexdigest() == paid["payment_hash"]

        world.close(channel)
        closing = world.spender(channel["funding_txid"], channel["funding_vout"])
        confirm(btcd, closing, DEPTH)
        world.reaches(channel, phase="closed")
        assert PUSH_SATS - 30_000 - 2_000 < world.balance_sats() - before_sats <= PUSH_SATS - 30_000
