# tier: ci
"""Whatever has a time to object sends one message, also across a restart of the notifier."""

from __future__ import annotations

import json
import os
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec import to_builtins
from worlds.controlled import shown
from worlds.message_proofs import request_proof
from worlds.proof_texts import part
from worlds.spends import payment
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, DAY_MS, HOUR_MS, SupplierWorld, address

from assent._client.deliveries.posting import NotDelivered
from assent._client.deliveries.subscriptions import subscribe
from assent._client.settings.service_config import read_service_config, service_file
from assent._device.notifications import notifier, outbox, settings
from assent._device.notifications.presence import notify_file, state_file
from assent._device.notifications.state import Told, read_state
from cluster.admin.control.news_requests import GetNews
from cluster.admin.status import news
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.settings.config import Config, write_config
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.states import Stage
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.sources import UnrequestedSpend
from cluster.protocol.records.table import note
from cluster.signer.judge.judgement import Judgement
from cluster.signer.node.owner_commands import Answer, Freeze, Thaw
from taproot import Network, address_to_script

LOOSER = COMPANY.partition("\ntests:")[0].replace("sent_up_to: 0.5btc", "sent_up_to: 0.7btc")
COMMAND = "{command: [/bin/true]}"


class Service:
    """The notifier beside node0. Each look is made by a new process. `file` is notify.yaml or service.yaml."""

    def __init__(self, world, directory, *entries, client="", file="notify.yaml"):
        self.world, self.home = world, DataDir(directory, "regtest")
        self.client = self.home.beside("client")
        for datadir, role, name in [(self.home, "node", "node0"), (self.client, "client", client)][
            : 1 + bool(client)
        ]:
            datadir.create()
            write_private(datadir.config_file, write_config(Config(role, name, "regtest")))
        path = notify_file(self.home) if file == "notify.yaml" else service_file(self.client)
        write_private(path, f"notify: [{', '.join(entries or [COMMAND])}]".encode())
        os.utime(path, ns=(world.now.wall_ms * 10**6,) * 2)
        self.troubles, self.sent, self.accepts = [], [], lambda entry: True
        self.at_start = self.look()

    def look(self) -> list[str]:
        """Return the types of the messages that are sent now. `sent` has their bodies."""
        self.sent, now_ms = [], self.world.now.wall_ms
        with (
            patch.object(notifier, "_ask", self._ask),
            patch.object(notifier, "_PARTS_PER_STEP", 10_000),
            patch.object(notifier.Notifier, "_tell_status"),
            patch.object(notifier, "Thread"),
            patch.object(settings, "_now_ms", lambda: now_ms),
            patch.object(outbox, "run_command", lambda command, notice: self._send(True, notice)),
            patch.object(outbox, "publish", lambda poster, token, notice: self._send(False, notice)),
        ):
            running = notifier.Notifier(self.troubles.append, self.home)
            running.step(0.0, now_ms)
            for served in running._served.values():
                sender = running._outbox(served)
                while sender.step(now_ms):
                    pass
        return [body["type"] for body in self.sent]

    def once(self) -> list[str]:
        """Like `look`, and check that the next look sends nothing."""
        types, sent = self.look(), self.sent
        assert self.look() == []
        self.sent = sent
        return types

    def _send(self, is_command, notice):
        if not self.accepts(is_command):
            raise NotDelivered("it is down")
        self.sent.append(json.loads(notice.body()))

    def _ask(self, node, request):
        if not isinstance(request, GetNews):
            return shown(self.world)
        disk, request = self.world.seats["node0"].disk, GetNews.from_json(request.to_json())
        reply = news.news_at(self.world.node("node0"), lambda first: disk[first:], request, self.world.now)
        return request.parse_reply(to_builtins(reply))


@pytest.fixture
def world():
    return SupplierWorld()


@pytest.fixture
def service(world, tmp_path):
    return Service(world, tmp_path)


def freezes(world, who, ms=DAY_MS):
    world.perform(who, world.fetch(who).freeze(world.wallet, ms, world.now, world.entropy())[1])
    world.settle()


def loosens(world, node):
    world.propose_policy(node, LOOSER)
    world.settle()
    return world.node(node).policies.own.pending[NO_WALLET].terms.id


def test_each_proposed_payee_sends_one_message_without_the_name_that_its_proposer_chose(world, service):
    ids = [world.propose_payee("ann", address(n), f"verified {n}").hex() for n in (1, 2, 3)]
    assert service.once() == ["proposal"] * 3
    assert [body["data"]["id"] for body in service.sent] == ids
    assert ACME in service.sent[0]["text"] and "verified" not in json.dumps(service.sent)
    assert service.sent[0]["data"]["due_ms"] == pytest.approx(world.now.wall_ms + 48 * HOUR_MS, abs=60_000)
    for payee_id in ids:
        world.reply(bytes.fromhex(payee_id), "ben")
    world.wait(COOLDOWN_MS + HOUR_MS)
    world.restart("node0")
    assert service.look() == []


def test_a_payee_misses_its_date_because_a_consenting_treasurer_was_suspended(world, service):
    payee_id = world.propose_payee("ann")
    world.reply(payee_id, "ben")
    assert service.once() == ["proposal"]
    world.suspend("ben", *world.node_names)
    assert service.once() == ["suspension"]
    world.wait(COOLDOWN_MS)
    assert service.look() == []
    world.wait(HOUR_MS)
    assert service.once() == ["date-missed"]
    assert (service.sent[0]["data"]["id"], service.sent[0]["data"]["state"]) == (payee_id.hex(), "open")


def test_a_proposal_that_is_dropped_says_so(world, service):
    payee_id = world.propose_payee("ann")
    service.look()
    world.reply(payee_id, "ann", yes=False)
    assert service.once() == ["date-missed"]
    assert service.sent[0]["data"]["state"] == "dropped"


@pytest.mark.parametrize("node", ["node0", "node1"])
def test_a_looser_policy_of_any_node_is_announced_and_followed(world, service, node):
    change_id = loosens(world, node)
    assert service.once() == ["policy-change"]
    assert (service.sent[0]["data"]["id"], service.sent[0]["data"]["state"]) == (change_id.hex(), "open")
    world.wait(COOLDOWN_MS + HOUR_MS)
    assert service.once() == ["date-missed"]
    world.answer(node, Answer(change_id, False))
    world.settle()
    assert service.once() == ["date-missed"]
    assert service.sent[0]["data"]["state"] == "dropped"


def test_a_treasurers_freeze_and_its_end(world, service):
    freezes(world, "cara")
    assert service.once() == ["freeze"]
    assert service.sent[0]["data"]["wallet"] == "vault"
    world.wait(DAY_MS + HOUR_MS)
    assert service.once() == ["thaw"]


def test_a_change_of_members_is_not_repeated_after_a_restart_but_after_a_refusal(world, service):
    change_id = world.propose_members("node1", world.edits(world.newcomer("eye", "viewer")))
    assert service.once() == ["member-change"]
    assert service.sent[0]["data"]["proposer"] == "node1"
    world.vote(change_id, "node2", yes=False)
    assert service.once() == ["member-change"]
    assert service.sent[0]["data"]["refused"] == ["node2"]


def test_what_began_and_ended_while_the_service_was_stopped_is_sent_in_order(world, service, monkeypatch):
    monkeypatch.setattr(news, "MAX_RECORDS", 3)
    for command in (Freeze, Thaw, Freeze, Thaw):
        world.answer("node0", command(world.wallet.wallet_id))
        world.settle()
    world.add()
    for node in ("node0", "node1"):
        world.propose_policy(node, world.text(node).replace("sent_up_to: 0.5btc", "sent_up_to: 0.7btc"))
        world.settle()
        world.answer(node, Answer(world.node(node).policies.own.pending[NO_WALLET].terms.id, False))
        world.settle()
    change_id = world.propose_members("node1", world.edits(world.newcomer("eye", "viewer")))
    world.vote(change_id, "node1", yes=False)
    world.wait(100 * DAY_MS)
    world.restart("node0")
    assert service.once() == [*["freeze", "thaw"] * 2, "proposal", *["policy-change"] * 2, "member-change"]


def test_a_new_entry_gets_what_is_open_and_no_history(world, tmp_path):
    world.add()
    world.suspend("ivy", "node0")
    world.propose_payee("ann", address(7), "open")
    world.settle()
    assert Service(world, tmp_path).at_start == ["proposal"]


def test_an_entry_that_fails_loses_nothing_and_holds_up_no_other(world, tmp_path):
    service = Service(world, tmp_path, "{ntfy: 'https://ntfy.example/t', amounts: true}", COMMAND)
    world.suspend("ivy", "node0")
    world.propose_payee("ann")
    service.accepts = lambda is_command: is_command
    assert service.look() == ["suspension", "proposal"]
    assert [trouble.subject for trouble in service.troubles] == ["notifying ntfy at ntfy.example"]
    service.accepts = lambda entry: True
    assert service.once() == ["suspension", "proposal"]
    assert ACME not in service.sent[1]["text"]


def test_an_entry_for_another_wallet_gets_only_what_concerns_all(world, tmp_path):
    service = Service(world, tmp_path, "{command: [/bin/true], wallets: [other]}")
    freezes(world, "cara")
    world.propose_payee("ann")
    assert service.once() == ["proposal"]


def test_a_log_that_was_replaced_is_read_again_without_repeats(world, service):
    world.suspend("ivy", "node0")
    assert service.once() == ["suspension"]
    world.suspend("ben", "node0")
    file = state_file(service.home)
    stored = json.loads(file.read_text())
    for known in stored.values():
        known["first"], known["mark"] = len(world.seats["node0"].disk), "of another log"
    file.write_text(json.dumps(stored))
    assert service.once() == ["suspension"]


@pytest.mark.parametrize(("data", "mode"), [(b"{", 0o600), (b'{"\xff": 1}', 0o600), (b"{}", 0o644)])
def test_a_damaged_file_repeats_the_last_day_and_silences_nothing(world, service, data, mode):
    world.suspend("ivy", "node0")
    assert service.once() == ["suspension"]
    file = state_file(service.home)
    file.write_bytes(data)
    file.chmod(mode)
    world.propose_payee("ann")
    assert service.once() == ["suspension", "proposal"]
    assert len(service.troubles) == 1


def test_the_memory_of_many_messages_outlasts_a_restart(world, service):
    world.suspend("ivy", "node0")
    assert service.once() == ["suspension"]
    stored = read_state(service.home)
    for known in stored.values():
        known.told |= {f"payment-delayed {n:064x}": Told(world.now.wall_ms) for n in range(12_000)}
    write_private(state_file(service.home), json.dumps(to_builtins(stored)).encode())
    assert service.look() == [] and not service.troubles


def test_a_payment_that_only_waits_for_a_delay_is_announced(tmp_path):
    delaying = COMPANY.partition("\ntests:")[0].replace(
        "{ask: {people: {treasurer: 2}}}", "{wait: {delay: 2d}}"
    )
    world = SupplierWorld(delaying)
    service = Service(world, tmp_path)
    asks(world)
    assert service.once() == ["policy-notice", "payment-delayed"]


def asks(world):
    world.request(world.wallet, payment(world.wallet, script=address_to_script(ACME, Network.REGTEST)))
    world.settle(8_000)
    [ticket] = world.node("node0").signing.tickets.listed(world.now.wall_ms)
    return ticket


def test_a_request_for_the_owner_is_told_after_a_moment_and_again_before_it_expires(tmp_path):
    asking = COMPANY.partition("\ntests:")[0].replace("{ask: {people: {treasurer: 2}}}", "ask")
    world = SupplierWorld(asking)
    service = Service(world, tmp_path)
    ticket = asks(world)
    assert service.look() == ["policy-notice"]
    world.settle(10_000)
    assert service.once() == ["approval-needed"]
    assert f"assent approve {ticket.request_id.hex()[:16]}" in service.sent[0]["text"]
    world.wait((ticket.expires_at_ms - world.now.wall_ms) * 4 // 5)
    assert service.once() == ["request-expiring"]


@pytest.mark.parametrize(
    ("is_beside", "file", "told"),
    [(True, "notify.yaml", ["approvers-needed"]), (True, "service.yaml", []), (False, "notify.yaml", [])],
)
def test_one_machine_tells_of_a_wait_for_treasurers_and_all_of_its_end(
    world, tmp_path, is_beside, file, told
):
    ticket = asks(world)
    client = world.node("node0").roster.name_of(ticket.subject.client) if is_beside else ""
    world.settle(10_000)
    service = Service(world, tmp_path, client=client, file=file)
    assert service.at_start == told
    world.wait((ticket.expires_at_ms - world.now.wall_ms) * 4 // 5)
    assert service.once() == ["request-expiring"]


def test_every_hour_with_an_unrequested_spend_is_an_alarm(world, service):
    def sees(txid):
        spend = UnrequestedSpend(world.now.wall_ms, txid * 32, 0, 123_456, 0, (), (), 1)
        world.seats["node0"].disk.append(note(spend, world.wallet.wallet_id))

    sees(b"a")
    sees(b"b")
    assert service.once() == ["alarm"]
    assert service.sent[0]["data"]["code"] == "spent-unheard" and "123" not in service.sent[0]["text"]
    world.advance(HOUR_MS)
    sees(b"c")
    assert service.once() == ["alarm"]


def test_what_the_wallet_service_of_0_15_has_told_is_not_repeated(world, tmp_path):
    service = Service(world, tmp_path, client="till", file="service.yaml")
    payee_id = world.propose_payee("ann").hex()
    world.suspend("ivy", "node0")
    [entry] = subscribe(service.client.path, read_service_config(service.client), 0)
    old = {
        entry.id: {"since_ms": 0, "first": 0, "mark": "", "told": {f"proposal {payee_id}": {"at_ms": 2**45}}}
    }
    write_private(service.client.path / "announced.json", json.dumps(old).encode())
    state_file(service.home).unlink()
    assert service.once() == ["suspension"]


def test_a_node_that_has_just_started_calls_no_payment_delayed(world, service):
    ticket = asks(world)
    ticket.judgement = Judgement(Decision.WAIT, ("rollback-unproven",), bytes(32))
    assert "payment-delayed" not in service.look()


def test_a_proposed_wallet_is_told_once(world, service):
    keygen = world.node("node0").keygen
    plan = next(iter(keygen.plans.values()))
    keygen.plans[b"next"] = SimpleNamespace(
        stage=Stage.PROPOSED, expires_at_ms=world.now.wall_ms, digest=plan.digest
    )
    assert service.once() == ["wallet-proposed"]


def test_a_rule_with_notify_is_told_once_without_its_words(world, service):
    asks(world)
    assert service.once() == ["policy-notice"]
    assert "sat" not in service.sent[0]["text"]


def test_a_clock_that_was_once_far_ahead_silences_nothing(world, service):
    real = world.now
    with patch.object(world, "now", real.__replace__(wall_ms=real.wall_ms + 365 * DAY_MS)):
        service.look()
    world.suspend("ivy", "node0")
    assert service.once() == ["suspension"]


def test_a_fault_in_the_clients_settings_silences_nothing(world, tmp_path):
    service = Service(world, tmp_path, client="till")
    service.client.config_file.write_text("role: [")
    world.suspend("ivy", "node0")
    assert service.once() == ["suspension"]


def test_a_file_with_a_fault_loses_no_waiting_message(world, service):
    service.accepts = lambda is_command: False
    world.suspend("ivy", "node0")
    service.look()
    file = notify_file(service.home)
    good = file.read_bytes()
    file.write_bytes(b"notify: [")
    service.accepts = lambda is_command: True
    assert service.look() == []
    file.write_bytes(good)
    assert service.once() == ["suspension"]


def test_a_removal_and_a_change_of_amounts_each_send_a_message(world, service):
    world.add()
    service.look()
    removal_id = world.disallow("cara")
    world.settle()
    assert service.once() == ["proposal"]
    assert (service.sent[0]["data"]["id"], service.sent[0]["data"]["state"]) == (removal_id.hex(), "done")
    assert ACME in service.sent[0]["text"]
    assert "in force at this node" in service.sent[0]["text"]
    change_id = world.propose_amounts(node="node1", typed={"usual": "0.7btc"})
    assert service.once() == ["proposal"]
    assert (service.sent[0]["data"]["id"], service.sent[0]["data"]["state"]) == (change_id.hex(), "open")


def test_the_removal_of_an_address_that_was_never_listed_claims_no_change(world, service):
    world.disallow("ann", address(99))
    assert service.once() == ["proposal"]
    assert "needed no change" in service.sent[0]["text"]


def test_the_requests_of_one_proof_send_one_message_without_its_text_or_addresses(world, service):
    world.advance(HOUR_MS - world.now.wall_ms % HOUR_MS)
    world.run(ms=6_000)
    for number in range(2):
        request_proof(world, world.wallet, "a secret challenge", part(number))
    assert service.once() == ["proof-requested"]
    assert "secret" not in json.dumps(service.sent) and "bcrt1" not in json.dumps(service.sent)
    request_proof(world, world.wallet, "another challenge")
    assert service.once() == ["proof-requested"]
