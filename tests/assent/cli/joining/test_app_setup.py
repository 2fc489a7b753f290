"""The Android app in `--phone`, `--app`, `assent phone setup` and `assent phone link`, beside the web page."""

import json
import shlex
import socket
import sys
from dataclasses import replace

import pytest
from worlds.ports import free_port

from assent._device.joining.owner import Invite
from assent._device.phone.link import code_of
from assent._device.system_services import installing
from assent.cli.commands import run
from assent.cli.common.call import Call
from assent.cli.common.output import Output
from assent.cli.device import phones
from assent.cli.emergency import rescue
from assent.cli.emergency.rescue_phones import phone_access
from assent.cli.joining import app_questions, phone_choice, phone_questions
from assent.cli.joining.phone_options import PhoneOptions
from assent.cli.joining.screen import invite_lines
from cluster.errors import ConfigError, StateError, UsageError
from cluster.features.pairing.protocol.gateway import GatewayLink, pin_of
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.phone.gateway.app_key import store_pin
from cluster.features.phone.gateway.phone_backups import PhoneBackups
from cluster.io.storage.datadir import DataDir
from cluster.io.transport import own_address
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_gateway
from cluster.process.settings.gateway_config import APP_PORT, AppGateway, GatewayConfig, app_gateway_at
from cluster.protocol.wallets.backup_paper import qr_text

pytestmark = pytest.mark.usefixtures("page")

OUTPUT = Output(as_json=False)
PIN = pin_of(b"a key")
PAGE = GatewayConfig(address="localhost:7712", page="https://wallet.example/")
INVITATION = Invitation("home.example:7711", bytes(16))


@pytest.fixture(autouse=True)
def app(monkeypatch):
    """The listener that is suggested. This machine's own address is on loopback, so that nothing else is dialled."""
    port = free_port()
    monkeypatch.setattr(app_questions, "own_address", lambda: "127.0.0.1")
    monkeypatch.setattr(app_questions, "APP_PORT", port)
    return app_gateway_at(f"127.0.0.1:{port}")


def only(app, **more):
    return GatewayConfig(app=app, has_page_listener=False, **more)


def fails(kind, code):
    return pytest.raises(kind, check=lambda error: error.code == code)


@pytest.mark.parametrize("network", ["signet", "testnet4", "mainnet"])
def test_enter_chooses_the_app_which_needs_no_page_here(typing, app, network, monkeypatch, capsys):
    monkeypatch.setattr(phone_questions, "page_folder", lambda: pytest.fail("the page is not needed"))
    with typing("", ""):
        assert PhoneOptions(True).choose(OUTPUT, network) == only(app)
    shown = capsys.readouterr().err
    assert "NEVER RUN ON A REAL PHONE" in shown and "holds no share" in shown and "stay fixed" in shown
    assert "://" not in shown and ".apk" not in shown and "FAILED" not in shown


def test_the_suggestion_is_the_local_address_on_every_interface(monkeypatch, app):
    monkeypatch.setattr(app_questions, "own_address", lambda: "192.168.1.20")
    port = app.address.rpartition(":")[2]
    assert app_questions.suggested_app(None) == AppGateway(f"0.0.0.0:{port}", f"192.168.1.20:{port}")


def test_a_bad_address_or_a_busy_port_is_asked_again(typing, app, capsys):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        wrong = ("https://localhost/", "[::1]:80", "127.0.0.1:0", f"127.0.0.1:{taken.getsockname()[1]}")
        with typing("c", "A", *wrong, "LocalHost"):
            chosen = PhoneOptions(True).choose(OUTPUT, "regtest")
    assert chosen == only(replace(app, address=app.address.replace("127.0.0.1", "localhost")))
    assert capsys.readouterr().err.count("is in use") == 1


def test_both_can_be_chosen_and_an_interrupted_run_keeps_its_choice(typing, app, gateway):
    both = replace(gateway, app=app)
    with typing("b", "", 3, gateway.where):
        assert PhoneOptions(True).choose(OUTPUT, "signet") == both
    with typing("", "", "", ""):
        assert PhoneOptions(True).choose(OUTPUT, "signet", both) == both
    with typing("a", ""):
        assert PhoneOptions(True).choose(OUTPUT, "signet", both) == only(app)
    earlier = only(app_gateway_at(f"localhost:{free_port()}"))
    with typing("", ""):
        assert PhoneOptions(True).choose(OUTPUT, "regtest", earlier) == earlier
    assert PhoneOptions(True, app=True).choose(OUTPUT, "regtest", earlier) == earlier


def test_the_pages_options_never_give_the_app(typing, gateway, capsys):
    with typing("a", "", "g"):
        chosen = PhoneOptions(True, f"http://localhost:{free_port()}/").choose(OUTPUT, "signet")
    assert (chosen.app, "Android" in capsys.readouterr().err) == (None, False)


def test_the_flag_asks_nothing(typing, app):
    with typing():
        assert PhoneOptions(True, app=True).choose(OUTPUT, "mainnet") == only(app)
        chosen = PhoneOptions(True, door="localhost", app=True).choose(OUTPUT, "mainnet")
    assert chosen == only(AppGateway(f"127.0.0.1:{APP_PORT}", f"localhost:{APP_PORT}"))
    with fails(UsageError, "invalid-endpoint"):
        PhoneOptions(True, door="https://localhost/", app=True).choose(OUTPUT, "signet")


@pytest.mark.parametrize("option", ["page", "certificate", "key"])
def test_the_flag_refuses_the_pages_options(option):
    with fails(UsageError, "conflicting-options"):
        PhoneOptions(True, app=True, **{option: "given"}).choose(OUTPUT, "signet")


def test_each_listener_is_added_and_changed_beside_the_other(phone, typing, app, gateway, coordinator):
    store_gateway(coordinator, gateway := replace(gateway, payers=("phone",)))
    with typing("a", gateway.listen, ""):  # the page's port is refused
        assert phone("setup")["app_address"] == app.address
    assert read_config(coordinator).door == replace(gateway, app=app)
    other = app_gateway_at(f"localhost:{free_port()}")
    with typing("", other.address):
        phone("setup")
    assert read_config(coordinator).door == replace(gateway, app=other)
    store_gateway(coordinator, only(app, payers=("phone",)))
    with typing(3, gateway.where):
        phone("setup")
    assert read_config(coordinator).door == replace(gateway, app=app)
    assert phone("test")["ok"]


@pytest.mark.parametrize("choice", ["no-app", "no-page"])
def test_a_listener_goes_only_when_confirmed_and_the_last_one_stays(phone, typing, app, coordinator, choice):
    store_gateway(coordinator, both := replace(PAGE, app=app, payers=("phone",)))
    with typing(choice, ""):
        phone("setup", 4)
    assert read_config(coordinator).door == both
    with typing(choice, "y"):
        phone("setup")
    left = replace(both, app=None) if choice == "no-app" else only(app, payers=("phone",))
    assert read_config(coordinator).door == left
    with typing("no-app", "no-page", "a", ""):
        phone("setup")


@pytest.fixture
def link(coordinator, capsys):
    store_pin(coordinator, PIN)

    def link(*words, code=0):
        ended = run(["phone", "link", *words, "--datadir", str(coordinator.root.parent)])
        out, err = capsys.readouterr()
        assert ended == code, (out, err)
        return out, err

    return link


def test_a_members_code_names_no_page(link, coordinator):
    store_gateway(coordinator, PAGE)
    (backups := PhoneBackups(coordinator.path)).keep("phone", b"sealed")
    codes = {(): "d=localhost:7712", ("phone",): f"r=localhost:7712/{backups.tickets()['phone'].hex()}"}
    for words, code in codes.items():
        out, err = link(*words)
        assert (out, qr_text(code) in err, "wallet.example" in err) == (f"{code}\n", True, False)
        assert json.loads(link(*words, "--json")[0]) == {
            "link": f"{PAGE.page}#{code}",
            "joins": False,
            "code": code,
        }


@pytest.mark.parametrize("network", ["regtest", "signet", "testnet4", "mainnet"])
def test_an_invitation_names_the_page_only_on_regtest_and_signet(network):
    page_link = GatewayLink(PAGE.page, "home.example:443", INVITATION)
    app_link = GatewayLink("assent:", f"{PIN}.192.168.1.20:7716", INVITATION)
    codes = tuple(code_of(each, network) for each in (app_link, page_link))
    shown = "\n".join(invite_lines(Invite(INVITATION, 2, False, (), codes)))
    assert ("wallet.example" in shown) == (network in {"regtest", "signet"})
    assert ("address that you know" in shown) == (network not in {"regtest", "signet"})
    assert codes[0] == str(app_link) and all(qr_text(code) in shown for code in codes)
    assert GatewayLink.read(codes[1]).invitation == GatewayLink.read(str(page_link)).invitation


def test_a_script_gets_the_page_unless_it_says_app_or_there_is_none(link, coordinator, app):
    pinned = f"assent:#d={PIN}.{app.address}\n"
    store_gateway(coordinator, PAGE)
    assert json.loads(link("--app", "--json", code=3)[0])["error"]["code"] == "no-gateway"
    store_gateway(coordinator, replace(PAGE, app=app))
    assert (link()[0], link("--app")[0]) == ("d=localhost:7712\n", pinned)
    store_gateway(coordinator, only(app))
    assert link()[0] == link("--app")[0] == pinned


def test_a_person_is_asked_which_of_two_listeners(link, typing, coordinator, app, monkeypatch):
    store_gateway(coordinator, replace(PAGE, app=app))
    for answer, start in (("app", "assent:#d="), ("page", "d=")):
        monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
        with typing("", answer):
            assert link()[0].startswith(start)
    with typing():
        assert json.loads(link("--json")[0])["link"].startswith(PAGE.page)


@pytest.mark.parametrize("earlier", [None, PAGE])
def test_inviting_the_app_adds_its_listener_with_one_question(typing, link, coordinator, app, earlier):
    call, node = Call(OUTPUT, coordinator.root.parent, None), DataDir(coordinator.root.parent, "signet")
    if earlier:
        store_gateway(coordinator, earlier)
    with typing(""), fails(StateError, "restart-needed"):
        phone_choice.gateway_for_newcomer(call, node, "", for_app=True)
    assert read_config(coordinator).door == (replace(earlier, app=app) if earlier else only(app))
    chosen = phone_choice.gateway_for_newcomer(call, node, "", for_app=True)
    assert chosen == GatewayLink("assent:", f"{PIN}.{app.address}")


def test_a_device_without_the_gateway_takes_the_apps_link(tmp_path):
    call, node, text = (
        Call(OUTPUT, None, None),
        DataDir(tmp_path, "signet"),
        f"assent:#d={PIN}.home.example:7716",
    )
    for for_app in (False, True):
        assert str(phone_choice.gateway_for_newcomer(call, node, text, for_app=for_app)) == text
    with fails(UsageError, "conflicting-options"):
        phone_choice.gateway_for_newcomer(call, node, "#d=home.example:443", for_app=True)
    with fails(UsageError, "invalid-pin"):
        phone_choice.gateway_for_newcomer(call, node, text.replace(PIN, PIN[1:]))
    with fails(ConfigError, "no-gateway"):
        phone_choice.gateway_for_newcomer(call, node, "", for_app=True)


@pytest.mark.parametrize(
    ("role", "network", "warns"),
    [("node", "mainnet", True), ("node", "signet", False), ("client", "mainnet", False)],
)
def test_publishing_beside_a_real_share_works_but_warns(
    page, tmp_path, monkeypatch, capsys, role, network, warns
):
    monkeypatch.setattr(phones, "page_folder", lambda: page)
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "default"))
    (datadir := DataDir.locate(None, network)).create()
    datadir.config_file.write_text(
        f"version: 1\nrole: {role}\nname: home\nnetwork: {network}\nallow_mainnet: true\n"
    )
    datadir.config_file.chmod(0o600)
    assert run(["phone", "publish", str(tmp_path / "site"), "--datadir", str(tmp_path / "other")]) == 0
    assert ("HOLDS A SHARE" in capsys.readouterr().err) == warns
    assert (tmp_path / "site" / "index.html").is_file()


@pytest.mark.parametrize("network", ["signet", "mainnet"])
def test_a_code_can_be_pasted_into_a_shell_and_gives_an_invitation(link, coordinator, tmp_path, network):
    store_gateway(coordinator, PAGE)
    [code] = shlex.split(link()[0], comments=True)
    given = phone_choice.gateway_for_newcomer(Call(OUTPUT, None, None), DataDir(tmp_path, network), code)
    invited = code_of(replace(given, invitation=INVITATION), network)
    assert invited == f"j={Invitation(PAGE.where, INVITATION.secret)}"
    assert GatewayLink.read(invited).invitation.secret == INVITATION.secret


@pytest.fixture
def moved_machine(monkeypatch):
    """This machine is at 192.168.1.77 and, in a VPN, at 10.8.0.1. Nothing is bound or dialled there."""
    monkeypatch.setattr(app_questions, "own_address", lambda: "192.168.1.77")
    for module in (app_questions, own_address):
        monkeypatch.setattr(module, "is_own", {"192.168.1.77", "10.8.0.1", "127.0.0.1"}.__contains__)


@pytest.mark.usefixtures("moved_machine")
@pytest.mark.parametrize(
    ("listen", "address", "typed", "expected"),
    [
        ("0.0.0.0:7726", "192.168.1.20:7726", "", ("0.0.0.0:7726", "192.168.1.77:7726")),
        ("0.0.0.0:7726", "192.168.1.20:7726", "192.168.1.20", ("0.0.0.0:7726", "192.168.1.20:7726")),
        ("0.0.0.0:7726", "home.example:7726", "", ("0.0.0.0:7726", "home.example:7726")),
        ("192.168.1.20:7726", "192.168.1.20:7726", "", ("192.168.1.77:7726", "192.168.1.77:7726")),
        ("10.8.0.1:7726", "10.8.0.1:7726", "", ("10.8.0.1:7726", "10.8.0.1:7726")),
        ("10.8.0.1:7726", "10.8.0.1:7726", "vpn.example", ("10.8.0.1:7726", "vpn.example:7726")),
        ("127.0.0.1:7726", "a.example:443", "b.example", ("127.0.0.1:7726", "b.example:443")),
    ],
)
def test_the_address_follows_the_machine_and_a_restricted_listener_stays_so(
    typing, listen, address, typed, expected
):
    with typing(typed):
        assert app_questions.ask_for_app(OUTPUT, only(AppGateway(listen, address))) == AppGateway(*expected)


def test_a_system_service_is_not_told_to_run_in_the_background(typing, coordinator, monkeypatch, capsys):
    monkeypatch.setattr(installing, "is_run_by_systemd", lambda datadir: True)
    with typing("", ""):
        assert run(["phone", "setup", "--datadir", str(coordinator.root.parent)]) == 0
    shown = capsys.readouterr().err
    assert "system service" in shown and "--background" not in shown


def test_a_rescue_serves_both_kinds_of_phone_and_names_no_page(app):
    access = phone_access(
        "mainnet", "tcp://127.0.0.1:7400", PAGE.where, None, None, PAGE.page, app=app.address
    )
    assert (access.app, access.link, access.address.port) == (app, "d=localhost:7712", 7712)
    assert rescue.rescue.make_context("rescue", ["--app", "--door", PAGE.where]).params["app"] == ""
    assert rescue.rescue.make_context("rescue", []).params["app"] is None
