# tier: quick
"""The address that the gateway listens on with `assent start --phone`."""

import socket
import ssl
from pathlib import Path
from types import SimpleNamespace

import pytest
from worlds.certificates import certificate
from worlds.ports import free_port

from assent._device.phone.gateway import gateway_address
from assent._device.processes.coordinator import phone_services
from assent.cli.joining.phone_options import PhoneOptions
from cluster.process.settings.gateway_config import GatewayConfig, app_gateway_at

PAGE, PEM = "https://wallet.example/", Path("/etc/assent/home.pem")


@pytest.mark.parametrize("pem", [None, PEM])
@pytest.mark.parametrize(
    ("gateway", "listen"),
    [
        ("", "127.0.0.1:7712"),
        ("localhost:8443", "127.0.0.1:8443"),
        ("LocalHost.:8443", "127.0.0.1:8443"),
        ("wallet.localhost:8443", "127.0.0.1:8443"),
        ("127.0.0.1:8443", "127.0.0.1:8443"),
        ("127.8.9.10:8443", "127.8.9.10:8443"),
        ("127.1:8443", "127.0.0.1:8443"),
        ("[::1]:8443", "[::1]:8443"),
        ("[::ffff:127.0.0.1]:8443", "127.0.0.1:8443"),
    ],
)
def test_a_loopback_name_means_loopback(gateway, listen, pem):
    assert PhoneOptions(True, PAGE, gateway, pem, pem).config("signet").listen == listen


@pytest.mark.parametrize("host", ["home.example", "localhost.example", "127.example", "192.0.2.1"])
def test_another_name_means_every_interface_only_with_a_certificate(host):
    assert PhoneOptions(True, PAGE, f"{host}:8443", PEM, PEM).config("signet").listen == "0.0.0.0:8443"
    assert PhoneOptions(True, PAGE, f"{host}:8443").config("signet").listen == "127.0.0.1:7712"


def test_a_gateway_with_a_certificate_for_localhost_serves_tls_on_loopback(tmp_path):
    pem, port = certificate(tmp_path, "localhost"), free_port()
    place = gateway_address(
        PhoneOptions(True, PAGE, f"localhost:{port}", pem, pem).config("signet"), "signet"
    )
    assert place.host == "127.0.0.1"  # checked before opening: tests listen only on loopback
    with place.open({}) as gateway, socket.create_connection(("127.0.0.1", port)) as connection:
        assert gateway.listeners[0].getsockname() == ("127.0.0.1", port)
        ssl.create_default_context(cafile=pem).wrap_socket(connection, server_hostname="localhost").close()


def test_a_page_served_with_a_certificate_has_an_https_link():
    assert GatewayConfig(certificate=PEM, key=PEM, serves_page=True).page_url == "https://localhost:7712/"


def test_the_option_door_adds_the_pages_listener_to_the_apps():
    app_only = GatewayConfig(app=app_gateway_at("127.0.0.1"), has_page_listener=False)
    party = SimpleNamespace(config=SimpleNamespace(door=app_only))
    for listen, expected in ((None, ()), ("127.0.0.1:9000", ("127.0.0.1:9000",))):
        gateway = phone_services(
            party, listen, serves_page=False, on_failed_notification=print, on_app_bind=print
        ).args[0]
        assert gateway.listeners == (*expected, "127.0.0.1:7716")
