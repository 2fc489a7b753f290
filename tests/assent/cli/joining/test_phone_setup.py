"""The questions and tests of `--phone`, `assent phone setup` and `assent phone test`.

Every name is under `.localhost`, which the checks take for this machine, as browsers do.
"""

import gzip
import socket
from dataclasses import replace
from types import SimpleNamespace

import pytest
from worlds.certificates import certificate
from worlds.ports import free_port
from worlds.tls_proxy import static_host

from assent._device.joining.owner import Invite
from assent._device.phone.access import GatewayState
from assent._device.phone.checks import this_machine
from assent._device.phone.checks.running import run_checks
from assent._device.phone.gateway import gateway_address
from assent._device.phone.page_files import publish_page
from assent.cli.common.call import Call
from assent.cli.common.output import Output
from assent.cli.joining import phone_choice
from assent.cli.joining.phone_options import PhoneOptions
from assent.cli.joining.screen import invite_lines
from cluster.errors import StateError
from cluster.features.pairing.protocol.gateway import GatewayLink
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.phone.gateway.address import GatewayAddress
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config
from cluster.process.settings.config_edit import store_gateway
from cluster.protocol.wallets.backup_paper import qr_text

HOME = "home.localhost"
OUTPUT = Output(as_json=False)

pytestmark = pytest.mark.usefixtures("page")


@pytest.fixture
def host(tmp_path, page):
    publish_page(page, tmp_path / "site" / "app")
    with static_host(tmp_path / "site") as server:
        server.url, server.folder = f"http://localhost:{server.server_port}/app/", tmp_path / "site" / "app"
        yield server


def failures(gateway, network="signet", *more):
    return {check.name: check.text for check in run_checks(gateway, network, *more) if not check.ok}


def test_a_working_proxy_passes_every_test(gateway):
    checks = [(check.name, check.ok) for check in run_checks(gateway, "signet")]
    assert checks == [("address", True), ("certificate", True), ("websocket", True), ("app", True)]


def test_a_name_that_does_not_resolve_is_named(gateway, monkeypatch):
    real = socket.getaddrinfo

    def resolve(host, *more):
        if host != "127.0.0.1":
            raise socket.gaierror(socket.EAI_NONAME, "unknown")
        return real(host, *more)

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    assert "does not resolve" in failures(replace(gateway, address="home.invalid:443"))["address"]


def test_a_closed_port_and_a_port_without_tls_are_told_apart(gateway, host):
    assert gateway.listen in failures(replace(gateway, address=f"{HOME}:{free_port()}"))["address"]
    assert (
        "does not speak HTTPS"
        in failures(replace(gateway, address=f"{HOME}:{gateway.listen[10:]}"))["certificate"]
    )


def test_each_fault_of_a_certificate_is_named(gateway, proxy, authority, tmp_path):
    for proxy.pem, fault in (
        (authority.issue(HOME, -1), "has expired"),
        (authority.issue(HOME, 100), "not valid yet"),
        (authority.issue("other.localhost"), "for another name"),
        (certificate(tmp_path, HOME), "not trusted"),
    ):
        assert fault in failures(gateway)["certificate"]


@pytest.mark.parametrize(
    ("status", "fault"),
    [
        (200, "a web page"),
        (403, "login"),
        (502, "cannot reach the gateway"),
        (302, "redirects"),
        ("x", "drops"),
    ],
)
def test_a_proxy_that_does_not_pass_the_websocket_on_fails(gateway, proxy, status, fault):
    proxy.reply = f"HTTP/1.1 {status} X\r\nLocation: /login\r\nContent-Length: 0\r\n\r\n".encode()
    [(name, text)] = failures(gateway).items()
    assert (name, fault in text) == ("websocket", True)


def test_another_wallets_gateway_is_not_taken_for_this_one(gateway, proxy):
    with GatewayAddress("127.0.0.1", 0).open({}) as other:
        proxy.target = other.port
        assert "another gateway" in failures(gateway)["websocket"]
        assert (
            "choose another port" in failures(replace(gateway, listen=f"127.0.0.1:{other.port}"))["gateway"]
        )


def test_a_running_coordinator_must_have_the_gateway_of_the_settings(gateway):
    assert "restart" in failures(gateway, "signet", GatewayState.RUNNING)["gateway"]
    with gateway_address(gateway, "signet").open({}):
        assert failures(gateway, "signet", GatewayState.RUNNING) == {}
    with gateway_address(replace(gateway, address="old.localhost:443"), "signet").open({}):
        assert "restart" in failures(gateway, "signet", GatewayState.RUNNING)["gateway"]


@pytest.mark.parametrize("name", ["index.html", "files.json", "sw.js", "main.mjs", "python.wasm.gz"])
def test_a_changed_or_missing_file_at_the_host_is_found(gateway, host, name):
    gateway = replace(gateway, serves_page=False, page=host.url)
    assert failures(gateway, "mainnet") == {}
    (host.folder / name).write_bytes(gzip.compress(b"another release"))
    assert "not from this release" in failures(gateway, "mainnet")["app"]
    (host.folder / name).unlink()
    assert list(failures(gateway, "mainnet")) == ["app"]


def test_a_host_that_browsers_cannot_use_fails(gateway, host):
    def fault(page):
        return failures(replace(gateway, serves_page=False, page=page), "mainnet")["app"]

    assert "redirects" in fault(host.url.removesuffix("/"))
    assert "IP address" in fault(host.url.replace("localhost", "127.0.0.1"))
    assert "host it elsewhere" in fault(f"https://{gateway.where}/")
    del host.types[".mjs"]
    assert "text/javascript" in fault(host.url)


def test_enter_tries_the_app_on_this_machine_at_a_free_port(typing, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as taken, typing(""):
        monkeypatch.setattr(this_machine, "FIRST_PORT", port := taken.getsockname()[1])
        chosen = PhoneOptions(True).choose(OUTPUT, "regtest")
    assert chosen.page_url.startswith("http://localhost")
    assert int(chosen.listen[10:]) > port


def test_bad_answers_are_asked_again_and_a_failed_test_can_be_repeated(typing, gateway, proxy, capsys):
    def repair():
        proxy.reply = b""
        return ""

    proxy.reply = b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n"
    wrong = ("127.0.0.1:443", "http://home.example", "home.localhost/app", "home.localhost:99999", "home")
    with typing(5, 3, *wrong, f"HTTPS://{gateway.where}/", repair):
        assert PhoneOptions(True).choose(OUTPUT, "signet") == gateway
    assert capsys.readouterr().err.count("FAILED") == 1


def test_the_answers_can_be_changed_or_kept_after_a_failed_test(typing, gateway):
    closed = f"{HOME}:{free_port()}"
    with typing(3, closed, "c", "", gateway.where):
        assert PhoneOptions(True).choose(OUTPUT, "signet") == gateway
    with typing(3, closed, "g"):
        assert PhoneOptions(True).choose(OUTPUT, "signet").where == closed
    with typing("", ""):  # an interrupted run gives the defaults
        assert PhoneOptions(True).choose(OUTPUT, "signet", gateway) == gateway


def test_tailscale_suggests_this_machines_name(typing, gateway, proxy, tmp_path, monkeypatch, capsys):
    program = tmp_path / "tailscale"
    program.write_text(f'#!/bin/sh\necho \'{{"Self": {{"DNSName": "{HOME}."}}}}\'\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    with typing(2, gateway.where):
        assert PhoneOptions(True).choose(OUTPUT, "signet") == gateway
    shown = capsys.readouterr().err
    assert f"tailscale serve --bg {proxy.target}" in shown
    assert f"[{HOME}]" in shown


def test_certificate_files_are_checked_and_mainnet_asks_for_the_apps_host(typing, authority, host, capsys):
    pem, where = authority.issue(HOME), f"{HOME}:{free_port()}"
    files = ("/missing", pem, authority.issue("other.localhost"), pem, pem)
    with typing(4, where, *files, "ftp://localhost/", host.url.removesuffix("/")):
        chosen = PhoneOptions(True).choose(OUTPUT, "mainnet")
    assert (chosen.where, chosen.certificate, chosen.page, chosen.serves_page) == (
        where,
        pem,
        host.url,
        False,
    )
    assert "assent phone publish" in capsys.readouterr().err


def test_a_successor_is_asked_for_the_address_that_its_phones_have(typing, gateway, host):
    with typing(3, gateway.where, host.url):
        assert PhoneOptions(True).choose(OUTPUT, "signet", has_phones=True).page == host.url


def test_options_are_not_asked_about_and_a_failed_test_only_warns(typing, host, capsys):
    options = PhoneOptions(True, host.url, f"{HOME}:{free_port()}")
    with typing():
        assert options.choose(OUTPUT, "signet") == options.config("signet")
    assert "FAILED" in capsys.readouterr().err


def test_without_a_terminal_nothing_is_asked_or_contacted(capsys):
    assert PhoneOptions(True).choose(OUTPUT, "regtest") == PhoneOptions(True).config("regtest")
    assert capsys.readouterr().err == ""


def test_a_gateway_is_added_later_and_tested_again(phone, typing, gateway, proxy, coordinator, authority):
    assert phone("test", 3)["error"]["code"] == "no-gateway"
    assert phone("setup", 2)["error"]["code"] == "no-terminal"
    with typing(3, gateway.where):
        phone("setup")
    assert read_config(coordinator).door == gateway
    assert coordinator.config_file.read_text().startswith("# mine\n")
    assert phone("test")["ok"]
    proxy.pem = authority.issue(HOME, -1)
    assert [check["name"] for check in phone("test", 3)["checks"] if not check["ok"]] == ["certificate"]


def test_a_second_computer_allows_the_page_that_its_phones_have(
    phone, typing, gateway, coordinator, host, monkeypatch
):
    first = SimpleNamespace(coordinators=[SimpleNamespace(name="first-coordinator")])
    monkeypatch.setattr("assent._device.phone.access.device_history", lambda _: SimpleNamespace(first=first))
    with typing(3, gateway.where, host.url):
        phone("setup")
    assert read_config(coordinator).door.allowed[0] == host.url.removesuffix("/app/")


def test_the_apps_address_changes_only_when_confirmed(phone, typing, gateway, coordinator):
    store_gateway(coordinator, earlier := replace(gateway, payers=("phone",)))
    with typing(1, ""):
        phone("setup", 4)
    assert read_config(coordinator).door == earlier
    with typing(1, "y"):
        phone("setup")
    assert read_config(coordinator).door == replace(earlier, address=f"localhost:{gateway.listen[10:]}")


def test_inviting_a_phone_sets_up_a_missing_gateway_and_tests_one_that_exists(
    typing, gateway, coordinator, capsys
):
    call, node = Call(OUTPUT, coordinator.root.parent, None), DataDir(coordinator.root.parent, "signet")
    with (
        typing(3, gateway.where),
        pytest.raises(StateError, check=lambda error: error.code == "restart-needed"),
    ):
        phone_choice.gateway_for_newcomer(call, node, "")
    capsys.readouterr()
    assert phone_choice.gateway_for_newcomer(call, node, "") == GatewayLink(gateway.page_url, gateway.where)
    assert "arrives at this gateway" in capsys.readouterr().err


def test_the_steps_end_with_the_phones_link_and_the_time_that_is_left():
    invitation = Invitation("home.example:7711", bytes(16))
    link = str(GatewayLink("https://wallet.example/", "home.tail1.ts.net:443", invitation))
    *steps, code, validity = invite_lines(Invite(invitation, 2, False, (), (link,), valid_ms=3 * 3_600_000))
    assert code == f"\n    {link}\n\n{qr_text(link)}"
    assert "3 hours" in validity
    assert "3. On the phone, switch Tailscale on" in "\n".join(steps)
