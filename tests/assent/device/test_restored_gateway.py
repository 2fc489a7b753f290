# tier: quick
"""Which listeners of the gateway a recovery restores on a machine with other addresses and files."""

from dataclasses import replace
from pathlib import Path

import pytest

from assent._device.recover import settings
from assent._device.recover.settings import AppAddressElsewhere, GatewayLeftOut, usable_here
from cluster.io.transport import own_address
from cluster.process.settings.config import Config
from cluster.process.settings.gateway_config import AppGateway, GatewayConfig, app_gateway_at

HERE, GONE = "192.168.1.20", "192.168.7.7"


@pytest.fixture(autouse=True)
def own_addresses(monkeypatch):
    for module in (settings, own_address):
        monkeypatch.setattr(module, "is_own", {"0.0.0.0", HERE}.__contains__)


def restored(gateway):
    events = []
    kept = usable_here({"coordinator": Config("coordinator", "c", "regtest", door=gateway)}, events.append)
    return kept["coordinator"].door, events


@pytest.mark.parametrize("host", [HERE, "home.example", "1.2.3.4"])
def test_the_apps_listener_comes_back_silently_where_phones_may_find_it(host):
    gateway = GatewayConfig(app=app_gateway_at(host), has_page_listener=False)
    assert restored(gateway) == (gateway, [])


def test_a_local_address_of_another_machine_comes_back_with_a_warning():
    gateway = GatewayConfig(app=app_gateway_at(GONE), has_page_listener=False)
    assert restored(gateway) == (gateway, [AppAddressElsewhere(f"{GONE}:7716")])


def test_the_app_keeps_its_listener_if_the_pages_files_are_gone(tmp_path: Path):
    app, pem = app_gateway_at(HERE), tmp_path / "gone.pem"
    gateway, [event] = restored(GatewayConfig(certificate=pem, key=pem, app=app, payers=("phone",)))
    assert gateway == GatewayConfig(app=app, has_page_listener=False, payers=("phone",))
    assert isinstance(event, GatewayLeftOut) and event.is_partial


def test_a_listener_on_an_address_that_is_gone_is_left_out_and_not_widened():
    both = GatewayConfig(serves_page=True, app=AppGateway(f"{GONE}:7716", f"{GONE}:7716"))
    assert restored(both)[0] == replace(both, app=None)
    alone = GatewayConfig(app=both.app, has_page_listener=False)
    gateway, [event] = restored(alone)
    assert gateway is None and GONE in event.describe() and not event.is_partial
    assert restored(replace(alone, payers=()))[0] == GatewayConfig(payers=())
