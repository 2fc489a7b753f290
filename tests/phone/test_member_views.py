"""The phone's screens for members. The test of the built page runs only with ASSENT_PHONE_NEWCOMER=1."""

import json
import os
from contextlib import ExitStack, closing

import pytest
from e2e.terminals import Terminal
from e2e.test_newcomers import NODES, TREASURERS, Office, invitation_on
from e2e.tour import free_port
from e2e.warm import WarmCluster
from handset.holding import create_key, exchange_codes, listed_words, skip_paper, unlock
from handset.standin import encode_json
from handset.viewer import SOLO
from worlds.forging import Forger
from worlds.members import DAY_MS
from worlds.rivals import rival_links
from worlds.waiting import eventually

from assent.demo.local_cluster import COORDINATOR
from cluster.io.storage.datadir import DataDir
from cluster.protocol.members.node_edits import node_edits
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.statements import NO_EDITS
from cluster.protocol.wallets.origin import origin_of


class ColdOffice(Office):
    """Starts real processes, since a warm one computes cheaper fingerprints than the page does."""

    def types(self, name, *words):
        at = Terminal(*words, "--datadir", str(self.cluster.datadir(name)))
        self._stack.callback(at.kill)
        return at


def test_an_owner_who_has_not_answered_is_not_sent_to_another_device(handler):
    at = handler()
    world, ask = at.world, at.worker.ask

    def naming_another(request, **how):
        reply = ask(request, **how)
        for change in reply["changes"] if request["do"] == "members" else ():
            change["end"] |= {"until_ms": None, "acts": [{"do": "approve", "who": "laptop", "wait_ms": 0}]}
        return reply

    at.worker.ask = naming_another
    edits = world.edits(world.newcomer("ann", "person", roles=("treasurer",)))
    at.worker.goes_on(lambda: world.propose_members("home", edits))
    at.phone.press("home wants to change the members")
    at.phone.reads("Compare these words")
    assert "Approve it on" not in at.phone.text
    at.phone.press("Approve")
    at.phone.reads("Approve it on “laptop”")


def test_a_change_is_approved_twice_and_a_member_is_suspended(handler, looked):
    at = handler()
    world, phone = at.world, at.phone
    world.node("phone").members.counts_delays = False
    edits = world.edits(world.newcomer("ann", "person", roles=("treasurer",)), spares=["offline"])
    at.worker.goes_on(lambda: world.propose_members("home", edits))
    phone.reads("home wants to change the members")
    looked(phone, "members-banner")
    phone.press("home wants to change the members")
    phone.reads("Compare these words")
    phone.reads("Treasurer: approves payments")
    looked(phone, "members-change")
    phone.press("Approve")
    phone.reads("Approve it once more when the wait is over")
    phone.reads("It waits until")
    phone.reads("Keep “home” on until then")
    looked(phone, "members-date")
    at.worker.goes_on(lambda: world.wait(2 * DAY_MS))
    phone.reads("Approving signs it")
    looked(phone, "members-due")
    phone.press("Approve")
    phone.sees("This has ended")
    phone.press("See the members")
    phone.reads("Treasurer: approves payments")
    phone.press("Suspend ann")
    phone.sees("Suspend ann?")
    looked(phone, "members-suspend")
    phone.press("Suspend ann")
    phone.reads("Suspended here")
    looked(phone, "members")


def test_a_change_that_drops_this_devices_client_says_so(handler, looked, monkeypatch):
    def with_client(encoded):
        shown = json.loads(encode_json(encoded))
        return json.dumps(shown | {"dropped_client": "home-client"} if "harm" in shown else shown).encode()

    at = handler()
    monkeypatch.setattr("handset.standin.encode_json", with_client)
    edits = at.world.edits(at.world.newcomer("ann", "person", roles=("treasurer",)), spares=["offline"])
    at.worker.goes_on(lambda: at.world.propose_members("home", edits))
    at.phone.reads("home wants to change the members")
    at.phone.press("home wants to change the members")
    at.phone.reads("This removes home-client without its history")
    looked(at.phone, "members-dropped-client")


def test_a_phone_that_confirmed_a_losing_change_offers_to_confirm_the_winner(handler):
    at = handler()
    world, phone = at.world, at.phone
    links = rival_links(world, ["home", "offline"])
    at.worker.goes_on(lambda: [Forger(world, []).deliver("phone", [link]) for link in links])
    phone.press("Settings")
    phone.press("Members")
    phone.reads("confirmed the one that lost")
    phone.press("Confirm this list")
    eventually(lambda: "confirmed the one that lost" not in phone.text)
    assert world.key("phone") not in world.roster_store("phone").history.unacknowledged()


@pytest.mark.parametrize("known", [{"split": True}, {"split": True, "removed": True}, {}])
def test_home_explains_a_split_once_whichever_device_has_seen_it(handler, looked, monkeypatch, known):
    monkeypatch.setattr("handset.standin.named", lambda found: found | known if "split" in found else found)
    at = handler()
    at.worker.acts["node-alarms"] = lambda **_: {"alarms": [{"code": "roster-split", "about": "home"}]}
    at.phone.reload()
    at.phone.reads("Your devices disagree for good")
    looked(at.phone, f"members-split-{len(known)}")
    assert at.phone.text.count("disagree for good") == 1
    assert "roster-split" not in at.phone.text


@pytest.mark.parametrize("is_whole", [True, False])
def test_a_devices_services_stand_under_its_name_and_are_suspended_with_it(
    handler, looked, monkeypatch, is_whole
):
    def named(found):
        for member in found.get("members", ()):
            member["name"] = f"home-{member['kind']}" if member["kind"] != "node" else member["name"]
        return found

    def beside(roster_store, node):
        return (
            (*roster_store.roster.clients, *roster_store.roster.coordinators)
            if node == roster_store.roster.nodes[0].identity
            else ()
        )

    monkeypatch.setattr("handset.standin.named", named)
    monkeypatch.setattr("cluster.protocol.members.device_members.beside", beside)
    at = handler()
    phone = at.phone
    phone.press("Settings")
    phone.press("Members")
    phone.at("members")
    assert "home-" not in phone.text
    looked(phone, "members-grouped")
    phone.press("Suspend home")
    phone.reads("Can ask for payments")
    if not is_whole:
        phone.tick("Holds a key share")
        phone.tick("Can ask for payments")
    looked(phone, "members-suspend-device" if is_whole else "members-suspend-part")
    phone.press("Suspend home")
    phone.reads("Suspended here")
    members = at.worker.ask({"do": "members"})["members"]
    expected = {"home", "home-client", "home-coordinator"} if is_whole else {"home-client"}
    assert {member["name"] for member in members if member["suspended"]} == expected


def test_a_change_of_nodes_shows_the_holders_and_is_done_only_when_final(handler, looked, monkeypatch):
    monkeypatch.setattr(
        "cluster.admin.members.node_changes.needs_acknowledgement", lambda roster_store, edits: True
    )
    at = handler()
    world, phone = at.world, at.phone
    world.node("phone").members.counts_delays = False
    edits = world.node_edits("home", world.new_node("spare", replaces="offline"), offline=Exit.LOST)
    at.worker.goes_on(lambda: (world.stop("offline"), world.propose_members("home", edits)))
    at.worker.goes_on(lambda: world.wait(15 * DAY_MS))
    phone.press("home wants to change who holds the key")
    phone.reads("offline is reported lost")
    phone.reads("Any 2 of these 3 can spend everything")
    phone.reads("Old seed phrases and an old backup give the old shares for ever")
    looked(phone, "nodes-change")
    phone.press("Approve")
    phone.reads("Tick the box")
    phone.tick("I accept that this protocol is unreviewed")

    # The stub worker has an ordinary node, which is made to wait for an unlock here.
    monkeypatch.setattr("cluster.signer.node.vault.Vault.is_open", False)
    phone.press("Approve")
    phone.sees("The new key shares wait for this phone")
    looked(phone, "nodes-locked")
    phone.run("document.querySelector('#back').click()")
    phone.at("home")
    looked(phone, "nodes-prompt")
    phone.press("The new key shares wait for this phone")
    phone.sees("The new key shares wait for this phone")
    monkeypatch.setattr("cluster.signer.node.vault.Vault.is_open", True)
    at.worker.goes_on(lambda: world.settle(6_000))
    phone.reads("waits for offline to receive")
    phone.sees("New key shares are not final yet")
    looked(phone, "nodes-progress")
    at.worker.goes_on(lambda: (world.admit_node("spare", SOLO), world.settle(12_000)))
    phone.sees("The change is done")
    assert "Old key shares keep working" not in phone.text
    looked(phone, "nodes-done")


def test_a_removed_phone_names_the_wallet_that_still_uses_its_share(handler, looked):
    at = handler()
    world, phone = at.world, at.phone

    def retire():
        world.make_wallet(1, "other")
        world.settle()
        joining, leaving = (world.new_node("new", replaces="phone"),), {world.key("phone"): Exit.RETIRED}
        roster_store, origins = world.roster_store("home"), [origin_of(at.wallet)]
        edits = node_edits(
            roster_store, world.now.wall_ms, origins, joining=joining, leaving=leaving, t=0, others=NO_EDITS
        )
        world.change_nodes(edits, SOLO, "home", "phone")

    at.worker.goes_on(retire)
    phone.reads("its key share of “other” is still in use")
    assert "no say" not in phone.text
    looked(phone, "nodes-removed")


@pytest.mark.patient
@pytest.mark.skipif(not os.environ.get("ASSENT_PHONE_NEWCOMER"), reason="set ASSENT_PHONE_NEWCOMER=1")
def test_a_newcomer_joins_in_the_built_page_and_votes_on_the_next_change(browser, host, tmp_path, looked):
    with (
        WarmCluster(tmp_path / "c", NODES, kdf_memory_mib=19, people=TREASURERS) as cluster,
        ExitStack() as stack,
    ):
        cluster.create()
        cluster.accept_roster()
        with DataDir(cluster.datadir(COORDINATOR), "regtest").config_file.open("a") as config:
            config.write(f'door:\n  listen: "127.0.0.1:{free_port()}"\n  page: "{host.url}"\n')
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("vault", 2)
        office, link = ColdOffice(cluster, stack), cluster.run(COORDINATOR, "phone", "link").need()["link"]
        inviter = office.types("home", "member", "replace", "ben", "--with", "cara", "--phone-link", link)
        phone = stack.enter_context(closing(browser.phone(invitation_on(inviter, r"\n    (http://\S+)\n"))))
        phone.sees("home invites this phone")
        looked(phone, "admission-offer")
        create_key(phone)
        skip_paper(phone)
        exchange_codes(phone, inviter)
        office.unlocks("home", inviter)
        phone.sees("Waiting for the others' approval")
        looked(phone, "admission-waiting")
        words = listed_words(phone)
        for name in ("ann", "eve", "office"):
            office.approves(name, {str(number): word for number, word in enumerate(words, 1)})
        unlock(phone)
        phone.reads("This device holds no key share")

        cluster.run("home", "member", "remove", "eve", "--yes", passphrase=True)
        phone.press("home wants to change the members")
        phone.press("Approve")
        phone.reads("You approved it")
        office.until(lambda: "cara" in office.shown().changes[0].approved)
