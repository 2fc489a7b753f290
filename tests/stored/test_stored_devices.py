"""What `assent start`, `assent join` and `assent pay` stored in any release opens today, and goes on working."""

from __future__ import annotations

import copy
import json
import time

import msgspec
import pytest
from stored.archives import releases
from stored.differences import differences
from stored.ended_changes import FIRST_WITH_BOARD, as_ended, assert_owner_is_told
from stored.sample_programs import as_service, books_receipt, client_keys, public_receipt
from stored.stored_devices import ONLINE, opened
from worlds.lnd import until
from worlds.paper_queue import submission
from worlds.repeats import FEW

from assent._client.members.known import known_members
from assent._client.payment_state.events.event_log import EventLog
from assent._client.payments.programs.accepting import accept
from assent._client.tokens.connections import Connections
from assent.demo.chain_server import ChainServer
from assent.demo.regtest import RegtestChain
from cluster.errors import AuthenticationError
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.wallets.backup import read_backup
from curve import SecretScalar

pytestmark = pytest.mark.ordered

HOUR_MS = 3_600_000
STATUS = {"do": "status"}

SAMPLES = sorted(releases("devices-{}.tar.gz"), key=lambda sample: int(sample.id.removeprefix("devices-")))
if (
    FEW
):  # the oldest, the last release's and this version's; other files open every sample without starting it
    SAMPLES = [SAMPLES[0], *SAMPLES[-2:]]


@pytest.fixture(scope="module", params=SAMPLES)
def stored(request, tmp_path_factory):
    """The tests of this file run in their order on one copy of each sample; those that change it come last."""
    with opened(request.param, tmp_path_factory.mktemp("d")) as (devices, facts):
        # Until a peer vouches for its records, a restarted node may take back its question to the owner.
        for name in ONLINE:
            until(f"{name} is vouched for", lambda name=name: devices.ask(name, STATUS)["heads"]["settled"])
            until(f"{name} asks about the stored payment", lambda name=name: devices.pending(name))
        yield devices, facts | {"release": int(request.param.name.removeprefix("devices-").partition(".")[0])}


def changed_answers(devices, facts, ignored=()):
    assert set(facts["said"]) >= {"balance", "coins", "history", "labels", "wallets", "descriptor"}
    return [
        difference
        for command, said in facts["said"].items()
        for difference in differences(
            {name: value for name, value in said.items() if name not in ignored},
            devices.told("home", *command.split()),
            command,
        )
    ]


def test_the_wallet_answers_the_same_without_a_chain_backend(stored):
    """Nothing can have been fetched again."""
    assert changed_answers(*stored, ignored=("online", "trouble", "tip_time")) == []


def test_tokens_keys_queued_payments_and_events_are_kept(stored):
    devices, facts = stored
    if (programs := facts.get("programs")) is None:
        assert devices.told("home", "token", "list")["tokens"] == []
        return
    with as_service(devices) as (wallet, authority, tokens):
        till = tokens.authenticate(programs["tokens"]["till"])
        with pytest.raises(AuthenticationError):
            tokens.authenticate(programs["tokens"]["old"])
        repeats = accept(wallet, authority, [submission(number, till, batch=True) for number in (1, 3)])
        assert [(r.is_new, r.payment.status) for r in repeats] == [(False, "withdrawn"), (False, "queued")]
        waiting = wallet.ledger.index.load(bytes.fromhex(repeats[1].payment.id))
        assert authority.has_signed(waiting.record, waiting.queued.record)
        events = json.loads(msgspec.json.encode(EventLog(wallet.book).after(None, len(programs["events"]))))
    assert len(events) > 10
    assert differences(programs["events"], events) == []
    again = devices.told("home", "receive", "--key", "order-1", "--no-sync")
    assert again["address"] == facts["received"]["address"]


def test_a_connection_and_a_public_receipt_are_kept(stored, request):
    devices, facts = stored
    keys = client_keys(devices)
    connections = Connections(devices.place("home").beside("client"), keys).live().values()
    if int(request.node.callspec.id.removeprefix("devices-")) < 14:
        assert not connections
        return
    public, [app] = facts["programs"]["public"], connections
    assert app.wallet_public.hex() in public["link"] and app.ticket in public["link"]
    assert SecretScalar.from_bytes(bytes.fromhex(public["link"][-64:])).point().xonly() == app.app_key
    listed = devices.told("home", "token", "list")["tokens"][-1]
    assert (listed["left_today_sats"], listed["max_fee_sats"]) == (5_000, 20)
    with as_service(devices) as (wallet, _, _):
        receipt = public_receipt(keys, wallet)
        assert receipt.metadata.hex() == public["metadata"] and not books_receipt(keys, wallet)
        booked = wallet.ledger.index.invoices.with_hash(receipt.payment_hash)
    assert (booked.record.route, booked.paid.preimage) == ("l402:/paid", receipt.preimage)


def test_the_budgets_are_the_same(stored):
    devices, facts = stored
    for name in ONLINE:
        [before] = facts["budgets"][name]["wallets"]
        [today] = devices.told(name, "policy", "show", "--budgets")["wallets"]
        assert before["budgets"][0]["used"] > 0
        # After a restart two peers must confirm the clock, and only one is online.
        assert differences(before | {"clock_in_doubt": True}, today) == []


def test_the_payment_still_waits_for_both_owners(stored):
    devices, facts = stored
    for name in ONLINE:
        waiting = facts["pending"][name]
        if facts["release"] < FIRST_WITH_BOARD:  # the policy change has ended
            others = [matter for matter in waiting.get("others", ()) if matter["kind"] != "policy-change"]
            waiting = waiting | {"others": others}
        if facts["release"] < FIRST_WITH_BOARD:
            waiting = with_names_in_notes(waiting)
        assert differences(waiting, devices.told(name, "pending")) == []


def with_names_in_notes(waiting):
    """An open request of 0.15 shows its names in its note. A payment that asked nobody is no precedent now."""
    waiting = copy.deepcopy(waiting)
    for request in waiting.get("pending", ()):
        if "requester_says" in request:
            request["requester_says"] = {"note": request["note"].partition(" | from: ")[0]}
        for payment in request.get("payments", ()):
            payment.pop("unverified_name", None)
            payment.pop("is_first", None)
    return waiting


def test_the_policy_change_still_waits_or_has_ended_as_upgraded(stored):
    devices, facts = stored
    stored_text = json.dumps(facts["allowed"]["change"])
    change = json.loads(stored_text.replace("1 place more", "1 more destination"))  # reworded in release 6
    if facts["release"] < FIRST_WITH_BOARD:
        assert_owner_is_told(devices, change)
        [heard] = devices.told("phone", "status")["policy_changes"]
        assert differences(as_ended(change) | {"own": False}, heard) == []
        return
    [today] = devices.told("home", "status")["policy_changes"]
    assert differences(change, today) == []
    assert today["wait_ms"] == pytest.approx(change["wait_ms"], abs=HOUR_MS)


def test_every_device_is_offered_todays_policy(stored):
    devices, facts = stored
    for name, earlier in (("home", "solo"), ("phone", "solo"), ("offline", "drawer")):
        words = ("--set-up", "solo") if name == "offline" else ()
        said = devices.told(name, "policy", "upgrade", "--dry-run", *words)
        assert (said["recognised"], said["dropped"]) == (earlier, [])
        assert "max_rate: 2_000sat/vB" in said["text"]
        has_pending_change = name == "home" and facts["release"] >= FIRST_WITH_BOARD
        assert (facts["allowed"]["payee"] in said["text"]) == has_pending_change


def test_every_device_knows_the_first_address(stored):
    devices, facts = stored
    answers = [devices.told(name, "address", "--index", "0") for name in ONLINE]
    answers.append(devices.told("offline", "offline", "address", "--index", "0", passphrase=True))
    assert {answer["address"] for answer in answers} == {facts["first_address"]}
    for name in (*ONLINE, "offline"):
        assert devices.told(name, "address", facts["first_address"], passphrase=True)["index"] == 0


def test_every_device_has_completed_the_backup_that_set_up_named(stored):
    """Releases 2 and 3 left it without acknowledgements everywhere, and 4 and 5 on the air-gapped signer."""
    devices, _ = stored
    for name in (*ONLINE, "offline"):
        assert read_backup(devices.place(name).backup_file("savings").read_bytes())[1].may_receive, name


def test_the_offline_device_signs_a_drill_and_has_no_pool_left(stored):
    devices, facts = stored
    there, back = str(devices.root / "there.bundle"), str(devices.root / "back.bundle")

    def unanswered():
        return [name for name in ONLINE if known_members(devices.place(name)).unanswered_signers]

    if facts["release"] < RELEASE:
        until("the signer is named", lambda: unanswered() == list(ONLINE))
    devices.told("phone", "offline", "export", "--drill", "--out", there)
    devices.told("offline", "offline", "sign", there, "--out", back, passphrase=True)
    assert devices.told("phone", "offline", "import", back)["drill"] == {"savings": True}
    until("the signer has answered", lambda: not unanswered())
    assert not list(devices.place("offline").path.glob("pool-*"))


def test_the_waiting_payment_is_finished_on_the_stored_chain(stored):
    devices, facts = stored
    if time.time() * 1000 < facts["left_at_ms"]:
        pytest.skip(
            "this clock is behind the sample's, and Bitcoin Core's kernel refuses blocks of the future"
        )
    [request] = facts["pending"]["home"]["pending"]
    [payment] = request["payments"]
    [unfinished] = facts["said"]["history"]["unfinished"]
    folder = devices.place("home").beside("client").path / "chain-for-trying"
    with (
        RegtestChain(folder / "chain", int((folder / "begun").read_text())) as chain,
        ChainServer(chain, facts["chain_port"]) as server,
    ):
        assert changed_answers(devices, facts) == []
        for name in ONLINE:
            devices.told(name, "approve", request["id"], "--yes", passphrase=True)
        words = ("pay", payment["to"], f"{payment['amount_sats']}sat", "--fee", "2sat/vB", "--wait", "1s")
        words = facts.get("waiting", words)  # from release 4 on, the payment has a key
        # The command waits only briefly, and the devices have just started.
        until("the payment is signed", lambda: devices.run("home", *words, passphrase=True).code == 0)
        assert devices.told("home", *words, passphrase=True)["txid"] == unfinished["txid"]
        with server.turn:
            chain.mine([server.sent[unfinished["txid"]]])
        assert devices.told("home", "balance")["ready_sats"] == request["change_sats"]
        clients = len(devices.told("home", "roster", "show")["clients"])
        # Before release 16, clients that are not enabled took their turn at the indexes.
        step = clients if int(devices.root.name.partition("-")[2]) < 16 else 1
        assert devices.told("home", "receive")["index"] == facts["received"]["index"] + step


def let_pass(devices, gap_ms):
    devices.restart_all_online(gap_ms)
    until("home's clock is confirmed", lambda: not devices.ask("home", STATUS)["clock_in_doubt"])


def test_an_ended_change_loosens_nothing_and_is_proposed_again(stored):
    devices, facts = stored
    if facts["release"] >= FIRST_WITH_BOARD:
        pytest.skip("this release's change still waits")
    ended, payee = facts["allowed"]["change"], facts["allowed"]["payee"]
    for gap_ms in (HOUR_MS, ended["wait_ms"] + HOUR_MS):
        let_pass(devices, gap_ms)
    assert_owner_is_told(devices, ended)
    [policy] = devices.told("home", "status")["policies"]
    assert policy["digest"] == ended["base_digest"] and payee not in policy["text"]
    words = ("policy", "allow", payee, "--here", "--yes", "--timeout", "1s")
    again = devices.run("home", *words, passphrase=True).facts["change"]
    assert again["state"] == "pending" and again["id"] != ended["id"]
    assert again["wait_ms"] == pytest.approx(ended["wait_ms"], abs=HOUR_MS), "its cooldown starts again"
    assert "upgraded" not in devices.told("home", "policy", "changes")


def test_the_policy_change_takes_force_after_its_cooldown(stored):
    """Before the board, it is the change that the previous test has proposed again."""
    devices, facts = stored
    change = facts["allowed"]["change"]
    # A stored cooldown began by a clock that only the owner had confirmed, so the first gap does not count.
    for gap_ms in (HOUR_MS, change["wait_ms"] + HOUR_MS):
        assert devices.told("home", "status")["policy_changes"]
        let_pass(devices, gap_ms)
    until("the change ends", lambda: not devices.ask("home", STATUS)["policy_changes"])
    [policy] = devices.told("home", "status")["policies"]
    assert (policy["digest"], policy["version"]) == (change["digest"], change["version"])
    assert facts["allowed"]["payee"] in policy["text"]
