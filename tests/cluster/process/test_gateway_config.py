# tier: quick
from __future__ import annotations

from pathlib import Path

import pytest

from cluster.errors import ConfigError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import Config, read_config, write_config
from cluster.process.settings.gateway_config import (
    APP,
    AppGateway,
    GatewayConfig,
    app_gateway_at,
    check_page,
    write_gateway,
)

HEAD = "version: 1\nrole: coordinator\nname: home-coordinator\nnetwork: regtest\n"


def loaded(folder: Path, text: str) -> Config:
    datadir = DataDir(folder, "regtest")
    datadir.path.mkdir(mode=0o700)
    datadir.config_file.write_text(text)
    datadir.config_file.chmod(0o600)
    return read_config(datadir)


@pytest.mark.parametrize(
    "gateway",
    [
        GatewayConfig(),
        GatewayConfig(serves_page=True),
        GatewayConfig(app=AppGateway("[::]:9000", "home.example:443")),
        GatewayConfig(app=app_gateway_at("192.168.1.20"), has_page_listener=False, payers=("phone",)),
        GatewayConfig(
            listen="0.0.0.0:7712",
            address="home.example:443",
            certificate=Path("/etc/assent/a.pem"),
            key=Path("/etc/assent/a.key"),
            page="https://wallet.example/ours/",
            origins=("https://other.example:8443",),
            push_services=("https://push.example",),
        ),
    ],
)
def test_what_is_written_is_read(tmp_path: Path, gateway: GatewayConfig) -> None:
    tell = ("/usr/bin/notify", 'so "quoted" \\ it', "$(stays text)")
    config = Config("coordinator", "home-coordinator", "regtest", door=gateway, tell=tell)
    assert loaded(tmp_path, write_config(config).decode()) == config


def test_who_may_connect_follows_from_the_page() -> None:
    assert GatewayConfig().allowed == ()
    assert GatewayConfig(page="https://wallet.example/ours/").allowed == ("https://wallet.example", *APP)
    assert GatewayConfig(serves_page=True).allowed == ("http://localhost:7712", *APP)
    assert GatewayConfig(serves_page=True, address="home.example:443").page_url == "https://home.example:443/"


@pytest.mark.parametrize(
    ("section", "said"),
    [
        ("door: 7712", "config.yaml:5: door"),
        ("door:\n  lissten: 127.0.0.1:7712", "did you mean `listen`"),
        ("door:\n  listen: 0.0.0.0:7712", "only on loopback"),
        ("door:\n  listen: home.example:7712", "not a valid listen address"),
        ("door:\n  listen: 127.0.0.1:99999", "not a valid listen address"),
        ("door:\n  certificate: /etc/a.pem", "or neither"),
        ("door:\n  certificate: a.pem\n  key: a.key", "not an absolute path"),
        ("door:\n  page: http://wallet.example/", "not a valid page URL"),
        ("door:\n  page: https://wallet.example/#x", "not a valid page URL"),
        ("door:\n  page: javascript:alert(1)", "not a valid page URL"),
        ("door:\n  address: https://home.example", "door.address"),
        ("door:\n  app: 192.168.1.20", "config.yaml:6: door.app"),
        ("door:\n  app:\n    listen: 0.0.0.0:7716", "`address` is missing"),
        ("door:\n  app:\n    address: https://home.example", "config.yaml:7: door.app.address"),
        ("door:\n  app:\n    address: home\n    listen: home:7716", "config.yaml:8: door.app.listen"),
        ("door:\n  page: true\n  app:\n    address: home:7712", "both have port 7712"),
        ("tell: echo hello", "tell"),
        ("door:\n  origins: [wallet.example]", "not a valid page URL"),
    ],
)
def test_what_is_wrong_is_named_with_its_line(tmp_path: Path, section: str, said: str) -> None:
    with pytest.raises(ConfigError) as wrong:
        loaded(tmp_path, f"{HEAD}{section}\n")
    assert said in str(wrong.value)
    assert "config.yaml" in str(wrong.value)


def test_only_a_coordinator_has_one(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="is for a coordinator"):
        loaded(tmp_path, f"{HEAD.replace('role: coordinator', 'role: node')}door:\n  page: true\n")


def test_a_page_on_this_machine_needs_no_certificate() -> None:
    assert check_page("http://localhost:8080/") == "http://localhost:8080/"


def test_the_example_loads_and_so_does_what_it_shows_in_comments(tmp_path: Path) -> None:
    text = (Path(__file__).resolve().parents[3] / "configs/settings/coordinator.yaml").read_text()
    text = text.replace("network: signet", "network: regtest").replace("  # certificate:", "  certificate:")
    config = loaded(tmp_path, text.replace("  # key:", "  key:"))
    assert config.tell[-1] == "https://ntfy.example/our-wallet"
    assert config.door == GatewayConfig(
        address="home.example:443",
        certificate=Path("/etc/assent/home.pem"),
        key=Path("/etc/assent/home.key"),
        app=LAN,
        page="https://wallet.example/",
        origins=("https://other.example",),
        push_services=("https://push.example",),
    )


LAN = AppGateway("0.0.0.0:7716", "192.168.1.20:7716")


@pytest.mark.parametrize(
    ("typed", "listen", "address"),
    [
        ("192.168.1.20", LAN.listen, LAN.address),
        ("Home.Example:443", "0.0.0.0:443", "home.example:443"),
        ("localhost:9000", "127.0.0.1:9000", "localhost:9000"),
        ("127.0.0.2", "127.0.0.2:7716", "127.0.0.2:7716"),
    ],
)
def test_the_apps_listener_follows_from_its_address(typed: str, listen: str, address: str) -> None:
    assert app_gateway_at(typed) == AppGateway(listen, address)


@pytest.mark.parametrize(
    "typed",
    [
        *(
            "",
            ":7716",
            "home:",
            "home:0",
            "home:65536",
            "[::1]:7716",
            "https://home.example",
            "home/",
            "a b",
            "-home",
        ),
        *(
            "home..example",
            "0.0.0.0",
            "224.0.0.1",
            "192.168.1",
            "192.168.1.256",
            "\u212aome",
            "a." * 101 + "a",
        ),
    ],
)
def test_an_address_that_the_app_cannot_dial_is_refused(typed: str) -> None:
    with pytest.raises(UsageError) as wrong:
        app_gateway_at(typed)
    assert wrong.value.code == "invalid-endpoint"


def test_the_pages_listener_runs_beside_the_apps_only_if_it_has_a_key(tmp_path: Path) -> None:
    app = "  app:\n    address: 192.168.1.20\n  payers: [phone]\n"
    for name, page, listeners in (("app", "", ()), ("both", "  page: true\n", ("127.0.0.1:7712",))):
        (tmp_path / name).mkdir()
        gateway = loaded(tmp_path / name, f"{HEAD}door:\n{page}{app}").door
        assert (gateway.app, gateway.listeners) == (LAN, (*listeners, LAN.listen))


def test_a_gateway_without_the_app_is_written_as_release_14_wrote_it(tmp_path: Path) -> None:
    lines = [
        "door:",
        '  listen: "127.0.0.1:7712"',
        '  address: "home.example:443"',
        "  page: true",
        '  origins: ["https://other.example"]',
        '  payers: ["phone"]',
    ]
    gateway = loaded(tmp_path, HEAD + "\n".join(lines)).door
    assert (gateway.app, gateway.listeners) == (None, ("127.0.0.1:7712",))
    assert write_gateway(gateway) == lines
