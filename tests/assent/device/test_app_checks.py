# tier: all
"""What `assent phone test` finds out about the app's listener, and about a page that this machine lacks."""

import hashlib
import socket
from dataclasses import replace

import pytest
from worlds.ports import free_port
from worlds.tls_proxy import Authority, TlsProxy, static_host

from assent._device.phone.access import GatewayState
from assent._device.phone.checks import hosted_page
from assent._device.phone.checks.running import run_checks
from cluster.errors import ConfigError
from cluster.features.phone.gateway.address import GatewayAddress
from cluster.features.phone.gateway.app_key import AppKey, store_pin
from cluster.io.storage.datadir import DataDir
from cluster.main.app_listener import app_listener
from cluster.process.settings.gateway_config import GatewayConfig, app_gateway_at

KEY, OTHER_KEY = AppKey(b"k" * 32), AppKey(b"o" * 32)
APP_CHECKS = ["app-address", "app-pin", "app-websocket"]


@pytest.fixture
def gateway():
    return GatewayConfig(app=app_gateway_at(f"127.0.0.1:{free_port()}"), has_page_listener=False)


@pytest.fixture
def coordinator(tmp_path):
    datadir = DataDir(tmp_path, "mainnet")
    datadir.create()
    store_pin(datadir, KEY.pin)
    return datadir


def forwarded(gateway, port):
    return replace(gateway, app=replace(gateway.app, address=f"127.0.0.1:{port}"))


def another_listener(key):
    return app_listener(app_gateway_at(f"127.0.0.1:{free_port()}"), key).open({})


def failure(gateway, state=GatewayState.STOPPED, coordinator=None):
    """Return the name and the text of the last check, which must be the only one to fail."""
    *passed, last = run_checks(gateway, "mainnet", state, "", coordinator)
    assert all(check.ok for check in passed) and not last.ok
    return last.name, last.text


def test_the_app_alone_passes_without_a_data_directory_or_a_page(gateway):
    assert [check.name for check in run_checks(gateway, "mainnet") if check.ok] == APP_CHECKS


def test_the_app_is_tested_also_if_the_page_fails(gateway):
    both = replace(gateway, listen=f"127.0.0.1:{free_port()}", has_page_listener=True)
    checks = [(check.name, check.ok) for check in run_checks(both, "mainnet")]
    assert checks == [
        ("address", True),
        ("websocket", True),
        ("app", False),
        *((n, True) for n in APP_CHECKS),
    ]


def test_a_closed_port_is_named(gateway):
    assert failure(forwarded(gateway, free_port()))[0] == "app-address"


def test_another_machine_or_a_tls_proxy_fails_the_pin(gateway, tmp_path):
    own_port = int(gateway.app.listen.rpartition(":")[2])
    with another_listener(OTHER_KEY) as other, TlsProxy(Authority(tmp_path).issue("home"), own_port) as proxy:
        for port in (other.port, proxy.port):
            name, text = failure(forwarded(gateway, port))
            assert (name, "another TLS key" in text) == ("app-pin", True)


def test_the_pages_port_is_not_taken_for_the_apps(gateway):
    with GatewayAddress("127.0.0.1", 0).open({}) as page:
        name, text = failure(forwarded(gateway, page.port))
    assert (name, "does not speak TLS 1.3" in text) == ("app-pin", True)


def test_a_copy_of_this_coordinator_is_not_taken_for_it(gateway, coordinator):
    with app_listener(gateway.app, KEY).open({}), another_listener(KEY) as copy:
        name, text = failure(forwarded(gateway, copy.port), GatewayState.RUNNING, coordinator)
    assert (name, "another copy" in text) == ("app-websocket", True)


def test_a_running_listener_must_have_the_pin_of_the_links(gateway, coordinator):
    running = GatewayState.RUNNING
    assert failure(gateway, running, coordinator)[0] == "app-gateway"
    with app_listener(gateway.app, KEY).open({}):
        assert [
            check.name for check in run_checks(gateway, "mainnet", running, "", coordinator) if check.ok
        ] == APP_CHECKS
    with app_listener(gateway.app, OTHER_KEY).open({}):
        assert failure(gateway, running, coordinator)[0] == "app-gateway"


def test_a_port_that_another_program_has_is_named():
    with socket.create_server(("127.0.0.1", 0)) as taken:
        app = app_gateway_at(f"127.0.0.1:{taken.getsockname()[1]}")
        name, text = failure(GatewayConfig(app=app, has_page_listener=False))
    assert (name, "choose another port" in text) == ("app-gateway", True)


def test_a_machine_without_the_page_reports_the_release_that_the_host_lists(tmp_path, monkeypatch):
    def missing():
        raise ConfigError("the phone app is not installed", code="phone-app-missing")

    monkeypatch.setattr(hosted_page, "page_folder", missing)
    release = hashlib.sha256(b"{}").hexdigest()
    for name, text in {"index.html": "", "files.json": "{}", "sw.js": release}.items():
        (tmp_path / name).write_text(text)
    with static_host(tmp_path) as host:
        gateway = GatewayConfig(f"127.0.0.1:{free_port()}", page=f"http://localhost:{host.server_port}/")
        *_, page = run_checks(gateway, "signet")
        assert page.ok and release in page.text and page.text.startswith("NOT COMPARED")
        (tmp_path / "files.json").write_text("{ }")
        *_, page = run_checks(gateway, "signet")
        assert not page.ok
