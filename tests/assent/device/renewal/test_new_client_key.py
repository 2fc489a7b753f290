# tier: all
"""A client with a state store takes a new key, alone or with its node, also after the theft of a standby."""

import json
import os
import shutil
import threading
from contextlib import closing
from itertools import count

import pytest
from msgspec import structs
from worlds.members import DAY_MS
from worlds.renewing import PASSPHRASE, RenewingWorld, device_of, killed_at, quick_passphrase_hash  # noqa: F401
from worlds.seeded import seed_of
from worlds.stored_clients import Faults, copy_of, restart, standby_of, take_over, turn_on

from assent._client.datadir.held_programs import hold_of
from assent._client.datadir.records import wallets_of_client
from assent._client.deliveries.recorded import settle_webhooks
from assent._client.keeping import keep_all
from assent._client.payments.authority import Authority
from assent._client.settings.device_access import device_access
from assent._client.settings.service_config import service_file
from assent._client.stored_log.remote import Remote
from assent._client.stored_log.unsettled import read_acts
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._client.takeover import last_look, taking
from assent._client.takeover.choosing import leave_store
from assent._client.takeover.starting import begin
from assent._client.tokens.tokens import TokenOrder, create_token, read_tokens
from assent._device.directory.datadir import kdf_cost
from assent._device.keys.passphrase import change_passphrase
from assent._device.renewal import renewal
from assent._device.renewal.client_key import (
    StoreUnread,
    change_client_key,
    check_source,
    make_next_key,
    pass_on_everything,
)
from assent._device.renewal.client_plan import plan_seed, planning_client, read_plan
from assent._device.renewal.companions import due_companions, share_roster_store
from assent._device.renewal.retiring import advance, is_client_due
from assent._device.stores.logins import former_store_ids
from assent.cli.commands import run
from assent.events import ignore
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.device_connection import now
from cluster.process.party import opened, own_identity_beside, unseal_seed
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Edits
from cluster.protocol.records.client.own import LabelRecord
from cluster.protocol.records.client.payments import Origin, PaymentKind, PaymentRecord, QueuedRecord
from cluster.protocol.records.client.tokens import Scope
from cluster.protocol.records.client.writers import FormerStore
from cluster.protocol.records.journal import AddressRecord
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.table import read

NEXT = seed_of("new0").beside("client")
OLD, NEW = seed_of("client").keys("regtest"), NEXT.keys("regtest")
BILL = PaymentRecord(
    0, bytes(16), "rent", PaymentKind.PAY, (), b"", "May", Origin.TERMINAL, "", 0, False, b"", 0
)
WEBHOOK = f"webhooks:\n  - url: http://127.0.0.1:9/hook\n    secret: whsec_{'A' * 32}\n"
KEPT = {"labels": ["first"], "tokens": ["shop"], "webhooks": 1, "instructed": True, "hold": None}
AFTER_THEFT = {"labels": ["first"], "tokens": [], "webhooks": 0, "instructed": False, "hold": "key-stolen"}


def changed(edits_of, *voters):
    world = RenewingWorld()
    world.stop("client")
    world.vote(world.propose_members("node0", edits_of(world)), *voters)
    world.wait(3 * DAY_MS)
    assert world.epochs("node0") == {2}
    return world


@pytest.fixture(scope="module")
def alone():
    return changed(
        lambda world: Edits((world._heir("client", "client", ""),), (world.key("client"),)), "node1"
    )


@pytest.fixture(scope="module")
def together():
    return changed(RenewingWorld.renewal, "node1", "node2")


class Site:
    """A writer beside its node, with one of everything in its log, and a standby."""

    def __init__(self, world, device, root):
        self.world, self.device, self.root = world, device, root
        self.client, self.wallet_id = device.beside("client"), world.wallet.wallet_id
        write_private(service_file(self.client), WEBHOOK.encode())
        with opened(self.client) as party:
            create_token(party, OLD, TokenOrder("shop", [Scope.PAY]))
            queued = self.authority(OLD).sign(BILL, QueuedRecord(0, BILL.id, b"", 6, False, (), None))
            party.append_records(BILL, queued, AddressRecord(0, 7), wallet_id=self.wallet_id)
        turn_on(self.client, OLD, world.roster.cluster_id, root / "log")
        self.label(self.client, "first")
        self.standby = standby_of(self.client, OLD, root / "standby")

    def authority(self, keys):
        return Authority(keys.identity(), self.world.roster.cluster_id, self.wallet_id)

    def label(self, datadir, text):
        with opened(datadir) as party:
            party.append_records(LabelRecord(0, "addr", text, text, None), wallet_id=self.wallet_id)
        keep_all(datadir)

    def other_writes(self, text):
        take_over(self.standby, OLD)
        self.label(self.standby, text)

    def run(self, *words, at=None):
        write_private(file := self.root / "pass", PASSPHRASE)
        return run([*words, "--datadir", str((at or self.device).root), "--passphrase-file", str(file)])

    def plan(self, stolen_ms=None):
        plan_seed(self.client, NEXT, PASSPHRASE, stolen_ms)

    def change(self):
        events = []
        advance(events.append, self.device, PASSPHRASE)
        assert planning_client(self.device) is None, events
        restart(self.client, NEW)
        return events

    def survives(self):
        """Return what a new standby has once it has taken over from the successor."""
        begin(self.client)
        shutil.rmtree(self.root / "heir", ignore_errors=True)
        take_over(heir := standby_of(self.client, NEW, self.root / "heir"), NEW)
        with open_wallet(ignore, heir, KnownWallet(self.world.wallet, (0, 0))) as wallet:
            payment = wallet.ledger.index.load(BILL.id)
        with opened(heir) as party:
            wallets = wallets_of_client(party)
            assert payment.record == BILL and wallets.of_wallet(self.wallet_id).next_address == 8
            assert party.keys(unseal_seed(heir, PASSPHRASE)) and device_access(party).may_act
            assert wallets.predecessors == {OLD.identity().public}
            return {
                "labels": labels(party),
                "tokens": [token.record.name for token in read_tokens(party) if token.revoked_ms is None],
                "webhooks": len(settle_webhooks(ignore, party, NEW).webhooks),
                "instructed": self.authority(NEW).has_signed(BILL, payment.queued.record),
                "hold": (hold := hold_of(wallets, self.wallet_id)) and hold.reason,
            }


def labels(party):
    return [read(record).label for record in party.records if record.kind == "label"]


def code_of(act, *given):
    with pytest.raises(ClusterError) as error:
        act(*given)
    return error.value.code


@pytest.fixture
def faults(monkeypatch):
    return Faults().install(monkeypatch)


@pytest.fixture
def site(alone, tmp_path, faults):
    return Site(alone, alone.write_device(tmp_path / "device"), tmp_path)


@pytest.fixture
def renewed(together, tmp_path, faults):
    return Site(together, device_of(together, tmp_path), tmp_path)


def test_the_successor_has_everything_and_no_old_copy_goes_on(site):
    old_writer = copy_of(site.client, OLD, site.root / "copy")
    site.plan()
    assert is_client_due(site.device)
    site.change()
    site.label(site.client, "secret")
    assert code_of(begin, old_writer) == "not-writer"
    assert code_of(take_over, site.standby, OLD) == "store-left"
    with closing(Remote.open(site.standby, OLD)) as remote:
        taking.take_over(remote, ignore, accepts_loss=True)
    restart(site.standby, OLD)
    site.label(site.standby, "forged")
    with opened(site.standby) as party:
        assert (
            labels(party) == ["first", "forged"] and party.part.identity in party.roster_store.history.removed
        )
    assert site.survives() == KEPT | {"labels": ["first", "secret"]}


def test_a_store_that_hangs_delays_only_the_acts(site, faults, monkeypatch):
    site.plan()
    over, real = threading.Event(), Remote.look
    with monkeypatch.context() as patch:
        patch.setattr(last_look, "LOOK_S", 0)
        patch.setattr(Remote, "look", lambda *given: over.wait() and real(*given))
        site.change()
    over.set()
    faults.is_down = True
    assert code_of(keep_all, site.client) == "store-pending"
    faults.is_down, faults.lost_answers = False, 1
    assert code_of(keep_all, site.client) == "store-pending"
    assert site.survives() == KEPT


def test_a_writer_that_could_not_know_of_a_takeover_is_held_before_its_first_act(site, faults):
    site.other_writes("missed")
    site.plan()
    faults.is_down = True
    site.change()
    faults.is_down = False
    assert code_of(keep_all, site.client) == "log-replaced"
    assert site.survives() == KEPT | {"hold": "store-left"}
    assert code_of(begin, site.standby) == "not-writer"


@pytest.mark.parametrize("is_stolen", [False, True])
def test_a_backup_from_before_the_change_does_not_overwrite_the_successor(site, is_stolen):
    site.plan(now().wall_ms if is_stolen else None)
    backup = DataDir(shutil.copytree(site.device.root, site.root / "backup"), "regtest")
    site.change()
    site.label(site.client, "later")
    advance(ignore, backup, PASSPHRASE)
    restart(old := backup.beside("client"), unseal_seed(old, PASSPHRASE).keys("regtest"))
    assert code_of(begin, old) == "not-writer"
    assert site.survives()["labels"] == ["first", "later"]


@pytest.mark.parametrize("attack", ["unseen", "taken", "unreadable", "rewritten", "deleted"])
def test_after_a_theft_nothing_forged_is_taken_whatever_its_time(site, attack):
    stolen_ms = now().wall_ms
    site.label(site.client, "own")
    if attack == "rewritten":
        shutil.rmtree(site.root / "log")
        turn_on(site.standby, OLD, site.world.roster.cluster_id, site.root / "log")
    site.other_writes("forged")
    if attack == "unreadable":
        with opened(site.standby) as party:
            party.append([Record("roster", NO_WALLET, b"nonsense")])
        keep_all(site.standby)
    if attack in {"taken", "unreadable"}:
        code_of(begin, site.client)
    if attack == "rewritten":
        with closing(Remote.open(site.client, OLD)) as remote:
            taking.take_over(remote, ignore, accepts_loss=True)
    if attack == "deleted":
        shutil.rmtree(site.root / "log")
        (site.root / "log").mkdir(0o700)
    site.plan(stolen_ms)
    site.change()
    assert site.survives() == AFTER_THEFT | {"labels": ["first", "own"]}


@pytest.mark.parametrize("is_downloaded", [False, True])
def test_what_another_writer_did_since_the_theft_is_listed(site, is_downloaded, capsys):
    site.plan(now().wall_ms)
    take_over(site.standby, OLD)
    late = structs.replace(BILL, id=b"l" * 16, key="wages", at_ms=2**53)
    batch = QueuedRecord(0, late.id, b"", 6, False, (BILL.id,), None)
    with opened(site.standby) as party:
        party.append_records(late, batch, AddressRecord(0, 12), AddressRecord(0, 9), wallet_id=site.wallet_id)
        party.append_records(FormerStore(0, "earlier"))
        if not is_downloaded:
            party.append([Record(kind, site.wallet_id, b"nonsense") for kind in ("payment", "unknown")])
    keep_all(site.standby)
    if is_downloaded:
        code_of(begin, site.client)
    assert StoreUnread() not in site.change()
    assert run(["store", "unsettled", "--datadir", str(site.device.root)]) == 0
    wages, rent, address = capsys.readouterr().out.splitlines()
    assert "key wages" in wages and "key rent" in rent and "index 12" in address
    assert f"wallet {site.world.wallet.charter.name} " in address
    assert ("earlier" in former_store_ids(site.client)) == is_downloaded
    assert site.survives() == AFTER_THEFT


def test_a_theft_is_answered_while_the_store_is_down(site, faults):
    site.plan(now().wall_ms)
    faults.is_down = True
    assert StoreUnread() in site.change() and not read_acts(site.client)
    faults.is_down = False
    assert site.survives() == AFTER_THEFT


def test_a_theft_ends_the_tokens_that_an_interrupted_change_has_signed(site):
    with opened(site.client) as party:
        pass_on_everything(party, OLD, NEW)
    site.plan(now().wall_ms)
    site.change()
    kept = site.survives()
    assert (kept["tokens"], kept["webhooks"], kept["hold"]) == ([], 0, "key-stolen")


def test_a_copy_that_has_missed_a_key_goes_on_only_held(tmp_path):
    world = RenewingWorld()
    world.stop("client")
    heir, between = world._heir("client", "client", ""), seed_of("between").keys("regtest")
    first = structs.replace(heir, identity=between.identity().public, transport=between.transport().public)
    for member in (first, structs.replace(heir, replaces=first.identity)):
        world.vote(world.propose_members("node0", Edits((member,), (member.replaces,))), "node1")
        world.wait(DAY_MS)
    site = Site(world, world.write_device(tmp_path / "device"), tmp_path)
    site.plan()
    assert code_of(change_client_key, site.client, PASSPHRASE, ignore) == "member-removed"
    site.plan(now().wall_ms)
    site.change()
    assert site.survives() == AFTER_THEFT


def test_a_standby_without_a_node_succeeds_a_stolen_writer_with_what_it_had_before(site):
    assert code_of(check_source, site.standby, None) == "not-writer"
    assert code_of(check_source, site.standby, 0) == "no-trusted-log"
    stolen_ms = now().wall_ms
    site.label(site.client, "forged")
    take_over(site.standby, OLD)
    site.device = site.client = site.standby
    with opened(site.client) as party:
        share_roster_store(site.world.roster_store("node0"), party)
    site.plan(stolen_ms)
    site.change()
    assert site.survives() == AFTER_THEFT


@pytest.mark.parametrize("is_stolen", [False, True])
def test_a_crash_at_any_step_loses_nothing(site, is_stolen, tmp_path_factory):
    site.plan(now().wall_ms if is_stolen else None)
    if is_stolen:
        site.other_writes("forged")
        code_of(begin, site.client)
    saved = shutil.copytree(site.root, tmp_path_factory.mktemp("saved") / "site")
    for step in count():
        if not killed_at(step, lambda: (site.change(), begin(site.client))):
            break
        site.change()
        assert site.survives() == (AFTER_THEFT if is_stolen else KEPT), step
        shutil.rmtree(site.root)
        shutil.copytree(saved, site.root)
    assert step > 15


def test_a_standby_succeeds_a_stolen_writer_from_a_backup_of_the_store(site):
    site.label(site.client, "later")
    restored = shutil.copytree(site.root / "log", site.root / "restored")
    site.label(site.client, "forged")
    site.device = site.client = site.standby
    assert site.run("store", "use", str(restored), "--only", "client") == 0
    with opened(site.client) as party:
        share_roster_store(site.world.roster_store("node0"), party)
    site.plan(now().wall_ms)
    site.change()
    assert site.survives() == AFTER_THEFT | {"labels": ["first", "later"]}


def test_the_successor_is_recovered_beside_its_node_from_its_own_phrase(site):
    site.plan()
    site.change()
    begin(site.client)
    shutil.rmtree(site.client.root)
    write_private(words := site.root / "words", " ".join(NEXT.words()).encode())
    source = "--from-store", str(site.root / "log"), "--words-file", str(words), "--network", "regtest"
    assert site.run("recover", "--role", "client", *source, "--yes", at=site.client) == 0
    assert site.run("client", "take-over", "--yes") == 0
    restart(site.client, NEW)
    assert site.survives() == KEPT


def test_the_successors_log_needs_no_file_for_its_webhooks(site):
    site.plan()
    site.change()
    service_file(site.client).unlink()
    assert site.survives() == KEPT


def test_a_repeat_and_a_new_passphrase_keep_the_seed_and_the_theft(site):
    shown = []
    first = make_next_key(site.client, PASSPHRASE, 5, lambda name, words: shown.append(words))
    change_passphrase(site.device, seed_of("node0").copy(), PASSPHRASE, b"other", kdf_cost(19))
    assert make_next_key(site.client, b"other", None, lambda *_: shown.clear()) == first and shown
    advance(ignore, site.device, b"other")
    assert own_identity_beside(site.client.database) == OLD.identity().public and not is_client_due(
        site.device
    )


def test_a_nodes_new_words_take_the_records_of_a_writer_elsewhere(renewed):
    renewed.other_writes("later")
    renewed.change()
    assert renewed.survives() == KEPT | {"labels": ["first", "later"]}
    assert code_of(begin, renewed.standby) == "not-writer"


@pytest.mark.parametrize("leaves", [False, True])
def test_a_node_changes_over_while_its_standby_cannot_read_the_store(renewed, faults, leaves):
    renewed.other_writes("later")
    code_of(begin, renewed.client)
    renewed.label(renewed.standby, "last")
    faults.is_down = True
    advance(ignore, renewed.device, PASSPHRASE)
    assert own_identity_beside(renewed.device.database) == renewed.world.key("new0")
    assert not renewal.is_due(renewed.device) and not is_client_due(renewed.device)
    assert read_plan(renewed.client).obstacle
    if leaves:
        leave_store(renewed.client)
    faults.is_down = leaves
    renewed.change()
    assert leaves or renewed.survives() == KEPT | {"labels": ["first", "later", "last"]}


def test_a_nodes_new_words_leave_a_client_with_a_foreign_seed_alone(tmp_path):
    world = RenewingWorld()
    # The client's successor is another newcomer's, in the change that renews node1.
    heir = Edits((world._heir("client", "client", ""),), (world.key("client"),))
    edits = world.node_edits(
        "node1", world.new_node("new1", replaces="node1"), others=heir, node1=Exit.RENEWED
    )
    world.vote(world.propose_members("node1", edits), "node0", "node2")
    world.wait(3 * DAY_MS)
    roster_store = RosterStore.of(world.seats["node0"].disk, world.key("new1"))
    assert roster_store.history.current.number == 2
    assert not list(due_companions(world.write_device(tmp_path / "device"), roster_store))


def test_the_command_refuses_bad_input_and_then_finishes_the_change(site, capsys):
    def replace(*words):
        status = site.run("member", "replace", "node0-client", *words, "--json")
        return status, json.loads(capsys.readouterr().out)

    for words, code in {
        "--new-words --stolen": "invalid-date",
        "--new-words --stolen --since 2999-01-01": "invalid-date",
        "--new-words --since now": "conflicting-options",
        "--stolen --since now": "conflicting-options",
        "--new-words --with other": "conflicting-options",
        f"--keys {'00' * 68}": "invalid-member-change",
        "--keys 00 --stolen": "conflicting-options",
        "--new-words --stolen --since now": "no-terminal",
    }.items():
        status, result = replace(*words.split())
        assert (status, result["error"]["code"], read_plan(site.client)) == (2, code, None)
    assert replace("--new-words")[1]["error"]["code"] == "member-removed"
    site.plan(now().wall_ms)
    site.other_writes("forged before the repeat")
    code_of(begin, site.client)
    assert replace("--new-words", "--stolen", "--since", "now")[1]["changed"]
    restart(site.client, NEW)
    assert site.survives() == AFTER_THEFT


def test_a_repeat_of_the_command_keeps_payments_open_for_longer(site, monkeypatch):
    site.plan(None)
    os.utime(site.client.next_key_date_file, (0, 0))
    monkeypatch.setattr("assent.cli.member.client_key.admitting_roster_store", lambda *_: None)
    site.run("member", "replace", "node0-client", "--new-words")
    assert site.client.next_key_date_file.stat().st_mtime > 0
