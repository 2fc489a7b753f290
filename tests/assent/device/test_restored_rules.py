# tier: all
"""A restored node is offered the policy that its own seed sealed or signed, and no other."""

from __future__ import annotations

import json
import re
from dataclasses import replace as with_fields
from hashlib import sha256
from types import SimpleNamespace

import pytest
from worlds.noting import ACME, AMOUNTS, BOLT, HOME, PHONE, SIGNER, THIEF, NotingWorld
from worlds.seeded import datadir_in, recovered, seed_of
from worlds.spends import STRANGER, payment
from worlds.started import RESCUE

from assent._client.backups.backups import _report_rules
from assent._client.backups.copies import store_copy
from assent._client.signing.phones import known_phones
from assent._device.checks import doctor
from assent._device.policies.checks import _hold_problems, policy_problems
from assent._device.policies.noted import unprintable_policies, warn_of_departures
from assent._device.policies.policies import active_texts
from assent._device.policies.profile_files import profile_of
from assent._device.policies.ready import built_in_policy_texts
from assent._device.policies.tiers import present_choices
from assent._device.recover.policies import PolicyNotRestored, PolicyOffered
from assent._device.recover.settings import AsksAsPhone, GatewayLeftOut
from assent.cli.commands import run
from assent.cli.status.status_rows import head_lines
from cluster.admin.status.node_facts import heads_facts
from cluster.errors import ConfigError, StateError
from cluster.features.pairing.protocol.tiers import Tiers
from cluster.features.phone.device.joining.recovering import again, papers_of
from cluster.io.settings.files import profile_of_texts
from cluster.io.storage.files import write_private
from cluster.process.settings.config import Config, read_config, write_config
from cluster.process.settings.gateway_config import GatewayConfig
from cluster.protocol.members.copies import open_backup
from cluster.protocol.messages.changes.device_notes import Device
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import read
from cluster.protocol.wallets.backup import write_backup
from cluster.protocol.wallets.backup_channels import Rules, rules_in
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Freeze
from taproot.checksum import with_checksum

LOWER = Tiers(20_000, 1_000_000, SIGNER)


@pytest.fixture(scope="module")
def tiers():
    return NotingWorld()


def printed(file):
    return "\n".join(qr_parts(open_backup(file)[0], rules_in(file).notes)).encode()


def with_notes(file, *notes):
    return write_backup(open_backup(file)[0], rules=Rules(notes=notes))


def restore(tmp_path, name, *files, with_policy=True):
    """Recover a node, and return its default policy's digest, or None, with the events by class."""
    events, paths = {}, [tmp_path / f"{number}.json" for number in range(len(files))]
    for path, file in zip(paths, files, strict=True):
        path.write_bytes(file)
    result = recovered(
        tmp_path,
        "node",
        name,
        *paths,
        with_policy=with_policy,
        progress=lambda it: events.update({type(it): it}),
    )
    if result.has_policy:
        return profile_of(active_texts(datadir_in(tmp_path), "")).digest, events
    with pytest.raises(StateError):
        active_texts(datadir_in(tmp_path), "")
    return None, events


def digest(text):
    return profile_of_texts(text, "").digest


def custom(world, name):
    return world.ready(name, "tiers").replace("or_after: 3d", "or_after: 9d")


@pytest.mark.parametrize("name", [HOME, SIGNER])
@pytest.mark.parametrize("form", [bytes, printed])
def test_any_backup_restores_a_ready_policy_with_its_amounts_and_rescue_address(tiers, tmp_path, name, form):
    restored, events = restore(tmp_path, name, form(tiers.backup(PHONE)))
    assert restored == digest(tiers.ready(name, "tiers" if name == HOME else "drawer"))
    assert RESCUE in events[PolicyOffered].describe() and AsksAsPhone not in events


def test_payees_are_listed_apart_and_come_back(tmp_path):
    world = NotingWorld("solo", [ACME, BOLT])
    restored, events = restore(tmp_path, HOME, printed(world.backup(PHONE)))
    assert restored == digest(world.ready(HOME, "solo", payees=[ACME, BOLT]))
    assert all(text in events[PolicyOffered].describe() for text in ("`solo`", ACME, BOLT))


def test_a_declined_policy_is_not_set_and_need_not_be_typed_again(tiers, tmp_path):
    restored, events = restore(tmp_path, HOME, tiers.backup(PHONE), with_policy=False)
    datadir = datadir_in(tmp_path)
    [command] = events[PolicyNotRestored].commands
    written = datadir.path / "restored-policy.yaml"
    assert restored is None and str(written) in command
    assert digest(written.read_text()) == digest(tiers.ready(HOME, "tiers"))
    assert present_choices(datadir) == (AMOUNTS, RESCUE)
    warnings = []
    warn_of_departures(datadir, profile_of(Texts(tiers.ready(HOME, "solo", rescue=THIEF))), warnings.append)
    assert ["DROPS THE AIR-GAPPED SIGNER" in it.text for it in warnings] == [True, False]
    assert THIEF in warnings[1].text and RESCUE in warnings[1].text


def test_an_edited_policy_returns_only_from_the_nodes_own_file_and_not_as_a_ready_one(tmp_path):
    world = NotingWorld()
    world.set(HOME, custom(world, HOME))
    assert unprintable_policies(world.backup(PHONE)) == [HOME]
    for folder in ("own", "other"):
        (tmp_path / folder).mkdir()
    restored, events = restore(tmp_path / "own", HOME, world.backup(HOME))
    assert restored == digest(custom(world, HOME)) and "your own" in events[PolicyOffered].describe()
    restored, events = restore(tmp_path / "other", HOME, world.backup(PHONE))
    assert restored is None and PolicyOffered not in events


def test_a_stolen_home_cannot_supply_the_phones_policy(tiers, tmp_path):
    forged = tiers.forged(PHONE, tiers.ready(PHONE, "tiers", rescue=THIEF), by=HOME)
    homes = tiers.backup(HOME)
    file = write_backup(open_backup(homes)[0], rules=Rules(rules_in(homes).policies, (forged,)))
    restored, events = restore(tmp_path, PHONE, file)
    assert restored is None and PolicyOffered not in events


@pytest.mark.parametrize("order", [1, -1])
def test_the_newest_of_several_backups_counts(tmp_path, order):
    world = NotingWorld()
    own_and_older = world.backup(HOME)
    world.set(HOME, newer := world.ready(HOME, "tiers", tiers=LOWER))
    assert restore(tmp_path, HOME, *[own_and_older, world.backup(PHONE)][::order])[0] == digest(newer)


def test_an_older_policy_is_not_set_if_a_note_proves_a_later_one(tmp_path):
    world = NotingWorld()
    own_and_older = world.backup(HOME)
    world.set(HOME, custom(world, HOME))
    restored, events = restore(tmp_path, HOME, own_and_older, world.backup(PHONE))
    assert restored is None and "another policy" in events[PolicyNotRestored].why


def test_a_wallets_own_policy_is_never_replaced_by_the_default_one(tmp_path):
    world = NotingWorld()
    world.propose_policy(HOME, stricter := world.ready(HOME, "tiers", tiers=LOWER), world.wallet.wallet_id)
    world.settle(6_000)
    for folder in ("own", "other"):
        (tmp_path / folder).mkdir()
    restored, events = restore(tmp_path / "other", HOME, world.backup(PHONE))
    assert restored is None and "vault" in events[PolicyNotRestored].why
    restore(tmp_path / "own", HOME, world.backup(HOME))
    world.take_disk(HOME, datadir_in(tmp_path / "own"))
    assert world.node(HOME).judge.profiles.digest_for(world.wallet.wallet_id) == digest(stricter)


def test_a_node_that_was_restored_with_an_outdated_policy_raises_an_alarm_until_one_is_set(tmp_path):
    world = NotingWorld()
    sheet = printed(world.backup(PHONE))
    world.set(HOME, newer := world.ready(HOME, "tiers", tiers=LOWER))
    restore(tmp_path, HOME, sheet)
    world.take_disk(HOME, datadir_in(tmp_path))
    world.settle(20_000)

    def alarms():
        return {alarm.code for alarm in heads_facts(world.node(HOME), world.now).alarms}

    world.restart(HOME)
    assert "policy-outdated" in alarms()
    heads = heads_facts(world.node(HOME), world.now)
    [problem] = _hold_problems(heads)
    assert (problem.code, problem.is_reminder) == ("policy-outdated", False) and digest(newer).hex()[
        :16
    ] in problem.text
    assert any("POLICY OUTDATED" in line and problem.do in line for line in head_lines(heads))
    assert world.notes(PHONE)[HOME].policy.digest == digest(world.ready(HOME, "tiers"))
    world.propose_policy(HOME, newer)
    assert "policy-outdated" not in alarms()


def test_status_and_doctor_name_a_freeze_that_was_applied_again_and_a_full_quota(tmp_path):
    world = NotingWorld()
    sheet = printed(world.backup(PHONE))
    world.answer(HOME, Freeze(NO_WALLET))
    world.settle(6_000)
    restore(tmp_path, HOME, sheet)
    world.take_disk(HOME, datadir_in(tmp_path))
    world.settle(20_000)
    world.node(HOME).holds.trouble = "the quota is full"
    heads = heads_facts(world.node(HOME), world.now)
    problems = [(problem.code, problem.is_reminder) for problem in _hold_problems(heads)]
    assert problems == [("hold-restored", True), ("holds-full", False)]
    lines = "\n".join(head_lines(heads))
    assert "assent thaw --wallet vault" in lines and "the quota is full" in lines


def test_a_restored_policy_starts_with_used_up_budgets(tmp_path):
    world = NotingWorld()
    restore(tmp_path, HOME, world.backup(HOME))
    world.take_disk(HOME, datadir_in(tmp_path))
    world.settle(20_000)
    world.stop(SIGNER)
    view = world.request(world.wallet, payment(world.wallet, script=STRANGER, amount_sats=20_000))
    assert not world.run(lambda: view.final is not None, ms=5_000)
    assert [question.subject for question in world.node(HOME).questions(world.now)] == [
        view.asked.subject.request_id
    ]


def test_a_phone_goes_on_asking_on_a_computer_and_home_knows_that_it_is_a_phone(tiers, tmp_path):
    for folder in (HOME, PHONE):
        (tmp_path / folder).mkdir()
    _, events = restore(tmp_path / PHONE, PHONE, printed(tiers.backup(HOME)), with_policy=False)
    assert events[AsksAsPhone].was_phone and read_config(datadir_in(tmp_path / PHONE)).always_ask
    restore(tmp_path / HOME, HOME, printed(tiers.backup(HOME)))
    home = datadir_in(tmp_path / HOME)
    assert not read_config(home).always_ask and known_phones(home.beside("client")) == [PHONE]


def test_without_a_note_the_owner_is_told_that_a_phone_stops_asking(tiers, tmp_path):
    restored, events = restore(tmp_path, PHONE, with_notes(tiers.backup(HOME)))
    assert restored is None and not events[AsksAsPhone].was_phone


@pytest.mark.parametrize("has_tls_files", [True, False])
def test_the_gateway_returns_from_another_nodes_sheet_unless_its_files_are_gone(tmp_path, has_tls_files):
    world, files = NotingWorld(), (tmp_path / "tls.crt", tmp_path / "tls.key")
    door = GatewayConfig("127.0.0.1:8443", "localhost:443", *files, page="http://localhost/", payers=(PHONE,))
    config = with_fields(Config("coordinator", "coord", "regtest"), door=door)
    world.node(HOME).settings.configs = (("coordinator", write_config(config).decode()),)
    world.settle(12_000)
    for file in files if has_tls_files else ():
        file.touch()
    _, events = restore(tmp_path, HOME, printed(world.backup(PHONE)))
    restored = read_config(datadir_in(tmp_path).beside("coordinator")).door
    assert restored == (door if has_tls_files else GatewayConfig(payers=(PHONE,)))
    assert (GatewayLeftOut in events) != has_tls_files


def test_a_missing_code_of_the_notes_is_named_and_the_shares_return_without_them(tmp_path):
    world = NotingWorld("solo", [f"script:0020{sha256(bytes(n)).hexdigest()}" for n in range(40)])
    codes = printed(world.backup(PHONE)).splitlines()
    assert sum(b"/NOTES/" in code for code in codes) > 1
    with pytest.raises(ConfigError, match="NOTES"):
        restore(tmp_path, HOME, b"\n".join(codes[:-1]))
    assert restore(tmp_path, HOME, b"\n".join(code for code in codes if b"/NOTES/" not in code))[0] is None


@pytest.mark.parametrize("field", ["signer", "name", "partners"])
def test_a_note_cannot_write_rules_into_a_ready_policy(tiers, tmp_path, field):
    injected = "node2], or_after: 1s}  #"
    value = (injected,) if field == "partners" else injected
    text = tiers.ready(HOME, "tiers").replace("or_after: 3d", "or_after: 1s")
    forged = tiers.forged(HOME, text, **{field: value})
    assert restore(tmp_path, HOME, with_notes(tiers.backup(PHONE), forged))[0] is None


def test_the_doctor_names_the_payees_on_which_nodes_differ(tmp_path):
    world = NotingWorld("solo", [ACME])
    sheet = printed(world.backup(PHONE))
    world.set(PHONE, world.ready(PHONE, "solo", payees=[BOLT]))
    restore(tmp_path, HOME, sheet, world.backup(PHONE))
    datadir = datadir_in(tmp_path)
    node = SimpleNamespace(datadir=datadir, payee_names=lambda wallet: {BOLT: "bolt"})
    status = SimpleNamespace(
        heads=SimpleNamespace(restored=(), holds_trouble=""),
        policies=[SimpleNamespace(wallet=None)],
        wallets=[SimpleNamespace(name="vault")],
    )
    more, fewer = policy_problems(node, status)
    assert more.code == fewer.code == "policies-differ" and more.code.is_reminder
    assert more.text.endswith(f"{PHONE}: {ACME}") and fewer.text.endswith(f"{PHONE}: bolt ({BOLT})")


@pytest.mark.parametrize(
    ("options", "is_terminal", "answer", "is_set"),
    [
        ([], True, True, True),
        ([], True, False, False),
        (["--yes"], False, None, False),
        (["--yes"], True, None, False),
        (["--yes", "--restore-policy"], False, None, True),
        (["--no-restore-policy"], True, None, False),
    ],
)
def test_the_command_sets_a_policy_only_if_its_owner_says_so(
    tiers, tmp_path, monkeypatch, capsys, options, is_terminal, answer, is_set
):
    files = {"backup": tiers.backup(PHONE), "words-file": " ".join(seed_of(HOME).words()).encode()}
    arguments = ["recover", "--datadir", str(tmp_path / "new"), "--kdf-memory", "19", "--json", *options]
    for option, content in (files | {"passphrase-file": b"a new passphrase"}).items():
        write_private(tmp_path / option, content)
        arguments += [f"--{option}", str(tmp_path / option)]
    monkeypatch.setattr("sys.stdin", SimpleNamespace(isatty=lambda: is_terminal))
    monkeypatch.setattr("click.prompt", lambda *args, **more: "yes")
    monkeypatch.setattr("click.confirm", lambda *args, **more: {True: True, False: False}[answer])
    assert run(arguments) == 0
    assert json.loads(capsys.readouterr().out)["has_policy"] == is_set


def test_a_copy_is_reported_once_it_lacks_a_present_policy(tmp_path):
    world, events = NotingWorld(), []
    sheet = printed(world.backup(PHONE))
    _report_rules(tmp_path, sheet, world.backup(PHONE), events.append)
    assert not events
    world.set(HOME, world.ready(HOME, "tiers", tiers=LOWER))
    _report_rules(tmp_path, sheet, world.backup(PHONE), events.append)
    assert [event.nodes for event in events] == [(HOME,)]


@pytest.mark.parametrize("writer", [HOME, PHONE])
def test_the_app_gets_its_policy_back_from_a_backup_file(tiers, writer):
    host = SimpleNamespace(now=lambda: tiers.now, random=bytes)
    papers = papers_of(tiers.backup(writer).decode())
    _, records = again(seed_of(PHONE), papers, b"passkey", bytes(32), "", host, built_in_policy_texts())
    restored = [read(record).digest for record in records if record.kind == "policy"]
    assert restored == [digest(tiers.ready(PHONE, "tiers"))]


@pytest.mark.parametrize("change", ["of a phone", "for one wallet"])
def test_an_outdated_policy_is_noticed_on_another_kind_of_device_and_for_one_wallet(tmp_path, change):
    world = NotingWorld()
    sheet, lower = printed(world.backup(SIGNER)), world.ready(PHONE, "tiers", tiers=LOWER)
    wallet_id = NO_WALLET if change == "of a phone" else world.wallet.wallet_id
    world.propose_policy(PHONE, lower, wallet_id)
    world.settle(6_000)
    restore(tmp_path, PHONE, sheet)
    world.devices[PHONE] = Device.ASKING
    world.take_disk(PHONE, datadir_in(tmp_path))
    world.settle(20_000)
    assert "policy-outdated" in {alarm.code for alarm in heads_facts(world.node(PHONE), world.now).alarms}
    assert world.notes(HOME)[PHONE].device is Device.ASKING
    world.propose_policy(
        PHONE, world.ready(PHONE, "tiers"), wallet_id
    )  # its owner sets the present one again
    assert not heads_facts(world.node(PHONE), world.now).restored


def test_a_payee_that_is_a_descriptor_comes_back(tiers, tmp_path):
    key = re.search(r"tpub\w+", tiers.wallet.public.descriptor())[0]
    supplier = with_checksum(f"wpkh({key}/7/*)")
    world = NotingWorld("solo", [f'{{descriptor: "{supplier}", first: 0, last: 4}}'])
    restored, _ = restore(tmp_path, HOME, printed(world.backup(PHONE)))
    assert restored == world.node(HOME).judge.profiles.digest_for(NO_WALLET)


def test_the_doctor_asks_for_new_sheets_after_any_node_has_changed_its_policy(tmp_path, monkeypatch):
    world = NotingWorld()
    restore(tmp_path, PHONE, file := world.backup(PHONE))
    datadir, wallet_id = datadir_in(tmp_path), world.wallet.wallet_id.hex()
    node = SimpleNamespace(backup=lambda name: SimpleNamespace(file=world.backup(PHONE).decode()))
    monkeypatch.setattr(doctor, "Node", lambda datadir: node)
    notes = rules_in(file).notes
    store_copy(datadir, wallet_id, tmp_path, is_complete=True, holders=None, is_scan=True, notes=notes)
    assert not list(doctor._check_copy(datadir, "vault", wallet_id))
    world.set(HOME, world.ready(HOME, "tiers", tiers=LOWER))
    assert [problem.code for problem in doctor._check_copy(datadir, "vault", wallet_id)] == ["copy-outdated"]
