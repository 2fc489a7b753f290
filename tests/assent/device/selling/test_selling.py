# tier: ci
"""A seller's one approval covers exactly what its screen shows, whatever the first device sends afterwards."""

import os
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from profiles.shipped import texts
from worlds.controlled import call
from worlds.mainnet_channels import MainnetNodes
from worlds.pairings import computer, meet, seat, table

from assent._device.joining.wallet_options import WalletOptions
from assent._device.selling import finish
from assent._device.selling.finish import _attended_signer, approve_channel_wallet
from assent._device.selling.plan import channel_charter, fills_only, receiver_name
from assent.cli.common.call import Call, PassphraseSource
from assent.cli.common.output import Output
from assent.cli.device import selling
from assent.cli.joining.selling_summary import selling_lines
from assent.node import Node
from cluster.errors import Misbehaviour, Refused, StateError, UsageError, WrongPassphrase
from cluster.features.pairing.protocol.admission.messages import Seat, SeatKeys
from cluster.features.pairing.protocol.admission.vacancies import Vacancy
from cluster.features.pairing.protocol.invitation import SECRET_BYTES, Invitation
from cluster.features.pairing.protocol.retries import tries
from cluster.io.storage.datadir import DataDir
from cluster.protocol.members.statements import Edits
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_shape import check_channel_shape
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.charter import check_charter
from cluster.signer.node.owner_commands import Answer


def paired(*names, threshold=3, joining=computer, forge=lambda plan: plan):
    invitation = Invitation("127.0.0.1:1", os.urandom(SECRET_BYTES))
    seats = [seat(invitation, "home"), *(joining(invitation, name) for name in names)]
    server = table(invitation, seats[0], len(seats), set_up="seller", threshold=threshold)
    make = server.make
    server.make = lambda *devices: forge(make(*devices))
    meet(server, *seats)
    return [one.read for one in seats]


def test_a_screen_that_was_left_alone_adds_no_web_server_without_the_passphrase(tmp_path, monkeypatch):
    def unlock(call, datadir):
        assert not call.passphrase.kept
        raise WrongPassphrase("wrong")

    monkeypatch.setattr(Call, "unlock", unlock)
    monkeypatch.setattr(selling, "channel_charter", lambda plan: None)
    monkeypatch.setattr("time.time", lambda: 1_000)
    started = Call(Output(as_json=False), None, None, PassphraseSource(kept=[b"typed at the start"]))
    seller = selling.TerminalSeller(started, DataDir(tmp_path, "regtest"), None, "")
    device = SimpleNamespace(signer=bytes)
    monkeypatch.setattr("time.time", lambda: 1_599)
    assert _attended_signer(device, seller) is bytes
    monkeypatch.setattr("time.time", lambda: 1_601)
    with pytest.raises(WrongPassphrase):
        _attended_signer(device, seller)


def test_a_change_that_the_others_decide_during_the_answer_ends_the_wait(monkeypatch):
    def too_late(change_id, yes):
        changes.clear()
        raise StateError("no open change")

    changes = [SimpleNamespace(id="00", answer="")]
    monkeypatch.setattr(finish, "_changes", lambda voter, vacancy: list(changes))
    monkeypatch.setattr(finish, "_has_joined", lambda voter, vacancy: not changes)
    seller = SimpleNamespace(knows_receiver=lambda voter, change_id: True)
    assert finish._answer(SimpleNamespace(answer=too_late), None, seller, 1)


def test_a_no_that_comes_after_the_web_server_was_added_advises_to_suspend_it(monkeypatch):
    monkeypatch.setattr(finish, "_changes", lambda voter, vacancy: [SimpleNamespace(id="00", answer="")])
    monkeypatch.setattr(finish, "_has_joined", lambda voter, vacancy: True)
    voter = SimpleNamespace(answer=lambda change_id, yes: None)
    seller = SimpleNamespace(knows_receiver=lambda voter, change_id: False)
    with pytest.raises(Refused, match="assent member suspend web"):
        finish._answer(voter, SimpleNamespace(seats=[SimpleNamespace(name="web")]), seller, 1)


def test_all_devices_derive_one_channel_wallet_that_shares_no_key_with_the_savings():
    plans = paired("office", "cloud", "web")
    [charter] = set(map(channel_charter, plans))
    savings, roster = plans[0].charter, plans[0].roster
    check_charter(charter, roster)
    check_channel_shape(charter, channel_spec(charter), roster)
    assert (charter.t, charter.n, receiver_name(plans[0])) == (3, 4, "web-2")
    attempts = [*tries(savings, roster).values(), *tries(charter, roster).values()]
    assert len({it.index for it in attempts}) == len({it.wallet_id for it in attempts}) == len(attempts)


@pytest.mark.parametrize("threshold", [2, 3])
def test_the_summary_warns_if_the_web_server_could_learn_the_savings(threshold):
    summary = " ".join(" ".join(selling_lines(paired("a", "b", "c", threshold=threshold)[1], str)).split())
    assert "hosted by home-coordinator" in summary and "it trusts home-client to deal" in summary
    assert ("learn the addresses of wallet savings" in summary) == (threshold == 2)


@pytest.mark.parametrize(("names", "joining"), [(["a"], computer), (["a", "b"], seat)])
def test_a_plan_with_too_few_computers_or_a_phone_is_refused(names, joining):
    with pytest.raises(Misbehaviour, match="3 to 7 computers"):
        paired(*names, threshold=2, joining=joining)


def test_the_first_device_cannot_hide_that_it_is_the_host_and_so_deal_on_mainnet():
    def renamed(plan):
        roster = decode(plan.roster, Roster)
        hosts = (replace(roster.coordinators[0], name="relay"),)
        return replace(plan, roster=encode(replace(roster, coordinators=hosts)))

    with pytest.raises(Misbehaviour, match="not named after it"):
        paired("a", "b", "c", forge=renamed)


def test_no_policy_replaces_the_rules_for_channels_that_the_summary_shows():
    def with_dealer(plan):
        return replace(plan, policies=(texts("channels").text, *plan.policies[1:]))

    with pytest.raises(Misbehaviour, match="rules for channels"):
        paired("a", "b", "c", forge=with_dealer)


@pytest.mark.parametrize(
    "given", [{"devices": 2}, {"devices": 8}, {"offline": ("a",)}, {"wallet": "channels"}]
)
def test_options_that_allow_no_channel_wallet_fail_before_any_question(given):
    with pytest.raises(UsageError):
        WalletOptions("seller", **given).check("regtest")


def test_a_waiting_node_approves_no_change_but_the_one_receiver():
    vacancy = Vacancy((Seat("viewer", "web", receives_for=("channels", bytes(32))),))
    edits = vacancy.edits((SeatKeys(b"i" * 32, b"t" * 32),))
    [web], other = edits.added, b"o" * 32
    members = (
        replace(web, receives_for=None),
        replace(web, receives_for=("channels", other)),
        replace(web, kind="client"),
        replace(web, name="till"),
        replace(web, replaces=other),
    )
    others = [Edits(), Edits((web, web)), *(Edits((member,)) for member in members)]
    others += [replace(edits, **{field: (other,)}) for field in ("removed", "resumed", "spares")]
    assert fills_only(vacancy, edits) and not any(fills_only(vacancy, it) for it in others)


@pytest.fixture
def world(monkeypatch):
    world = MainnetNodes(3, 4)
    for name in world.node_names:
        world.see_chain(name)
    monkeypatch.setattr(Node, "_call", lambda node, request: call(world, "node0", request))
    monkeypatch.setattr(
        Node, "_call_as_owner", lambda _, asked, key: call(world, "node0", asked, as_owner=True)
    )
    return world


@pytest.fixture
def approve(world, tmp_path, monkeypatch):
    """Return a function that proposes a channel wallet, and answers node0's prompts. `first` is the plan's client."""

    def approve(*typed, first="client", succeeds=None):
        charter, answers = world.charter(1, "sales"), list(typed)
        world.subject, step = world.client.propose(charter, world.now, world.entropy(), succeeds=succeeds)
        world.perform("client", step)
        assert world.run(lambda: all(world.node(name).plan(world.subject) for name in world.node_names))
        monkeypatch.setattr("sys.stdin.isatty", lambda: True)
        monkeypatch.setattr("click.prompt", lambda *_, **__: answers.pop(0))
        monkeypatch.setattr(selling, "channel_charter", lambda plan: charter)
        plan = SimpleNamespace(roster=SimpleNamespace(clients=[SimpleNamespace(name=first)]))
        datadir = DataDir(tmp_path, "mainnet")
        seller = selling.TerminalSeller(Call(Output(as_json=False), None, None), datadir, plan, "")
        approve_channel_wallet(Node(datadir), bytes, plan, seller, world.subject)
        return charter

    return approve


TERMS = ("unreviewed", "0.015btc", "spare-client", "none")


def stage(world):
    return world.node("node0").plan(world.subject).stage


def test_mainnet_needs_the_acknowledgement(world, approve):
    with pytest.raises(Refused) as refused:
        approve("yes")
    assert (refused.value.code, stage(world)) == ("unreviewed-protocol", "proposed")


def test_mainnet_takes_the_cap_and_no_dealer_on_the_hosts_device(world, approve):
    charter = approve(*TERMS[:2], "coord-client", *TERMS[2:])
    for name in world.node_names[1:]:
        world.answer(name, Answer(world.subject, True, accepts_unreviewed=True))
    assert world.run(lambda: stage(world) == "made")
    rule = world.node("node0").judge.profiles.profile_for(charter.wallet_id).channels
    assert (rule.total_sats, list(dict(rule.dealers)), rule.accept) == (1_500_000, ["spare-client"], None)


def test_no_other_client_makes_itself_the_dealer_by_proposing_first(world, approve):
    with pytest.raises(Misbehaviour) as refused:
        approve(*TERMS, first="coord-client")
    assert (refused.value.code, stage(world)) == ("wallet-not-approved", "proposed")


def test_the_channel_wallet_cannot_replace_another(world, approve):
    earlier = world.make_wallet(0, "savings")
    with pytest.raises(Misbehaviour) as refused:
        approve(*TERMS, succeeds=earlier.wallet_id)
    assert (refused.value.code, stage(world)) == ("wallet-not-approved", "proposed")
