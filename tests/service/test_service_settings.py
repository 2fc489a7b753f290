"""service.yaml: what it accepts, what its errors say, and how `assent service configure` changes it."""

from __future__ import annotations

import base64
import json
import os
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from e2e.tour import REPOSITORY

from assent._client.settings.service_config import (
    EventFilter,
    HttpConfig,
    ServiceConfig,
    Url,
    parse_service_config,
    read_service_config,
    service_file,
)
from assent._device.checks.doctor import find_problems
from assent.cli.commands import run
from assent.events import ignore
from cluster.errors import ClusterError
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.control_socket import ControlServer
from cluster.process.settings.config import Config, write_config
from policy.profile.tree import Fields
from tools.config_doc import SERVICE_SECTIONS

SECRET = "whsec_" + base64.b64encode(b"a secret of twenty-4 b..").decode()
SHIPPED = (REPOSITORY / "configs" / "settings" / "service.yaml").read_text()
EXAMPLE = SHIPPED.replace("whsec_REPLACE_ME", SECRET)
PLAIN = "http:" + "//"
"""Split, so that the check of links does not take the test's hosts for real ones."""

Configure = Callable[..., dict[str, Any]]


def hook(url: str = "https://shop.example/hooks", secret: str = SECRET, more: str = "") -> str:
    return f'webhooks:\n  - url: "{url}"\n    secret: {secret}\n    {more}\n'


def parse(text: str) -> ServiceConfig:
    return parse_service_config(text, "service.yaml")


@pytest.fixture
def datadir(tmp_path: Path) -> DataDir:
    datadir = DataDir(tmp_path / "client", "regtest")
    datadir.create()
    write_private(datadir.config_file, write_config(Config("client", "laptop", "regtest")))
    return datadir


@pytest.fixture
def configure(datadir: DataDir, capsys: pytest.CaptureFixture[str]) -> Configure:
    def command(*words: str, fails: int = 0) -> dict[str, Any]:
        code = run(["service", "configure", *words, "--datadir", str(datadir.root), "--json"])
        out, said = capsys.readouterr()
        assert code == fails, said
        return {**json.loads(out), "said": said}

    return command


def test_the_example_says_what_its_comments_claim() -> None:
    config, defaults = parse(EXAMPLE), ServiceConfig()
    assert (config.http, config.batch_every_s, config.batch_size) == (HttpConfig(), 60, 100)
    assert (defaults.http, defaults.batch_every_s, defaults.batch_size) == (None, 60, 100)
    shop, books = config.webhooks
    assert (shop.url, shop.only) == (Url(True, "shop.example", 443, "/hooks"), EventFilter())
    assert {name.partition(".")[0] for name in books.only.events} == {"deposit"}
    assert books.only.wallets == ("main",)
    ntfy, command = config.notify
    assert (ntfy.token, ntfy.amounts) == ("tk_example", False)
    assert command.command == ("/usr/local/bin/page", "treasury")
    assert not [word for word in ("tk_", "our-approvals", "/hooks", "secret") if word in repr(config)]


def test_the_reference_lists_exactly_the_keys_that_the_parser_accepts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    accepted, original = {}, Fields.__init__

    def recording(fields: Fields, node: Any, known: tuple[str, ...]) -> None:
        accepted[node.path.partition("[")[0]] = set(known)
        original(fields, node, known)

    monkeypatch.setattr(Fields, "__init__", recording)
    for section in SERVICE_SECTIONS.values():
        parse(section.example.replace("whsec_REPLACE_ME", SECRET))
    assert accepted == {name: set(section.keys) for name, section in SERVICE_SECTIONS.items()}


def test_a_copy_of_the_example_has_no_secret_that_others_know() -> None:
    with pytest.raises(SettingsError, check=lambda error: error.path == "webhooks[0].secret"):
        parse(SHIPPED)


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("true", HttpConfig()),
        ("false", None),
        ("9000", HttpConfig(port=9000)),
        ("localhost:9000", HttpConfig(port=9000)),
        ('{listen: "[::1]:9000", requests_per_second: 7}', HttpConfig("::1", 9000, requests_per_second=7)),
        (
            "{listen: 0.0.0.0:443, certificate: /c, key: /k}",
            HttpConfig("0.0.0.0", 443, Path("/c"), Path("/k")),
        ),
    ],
)
def test_http_has_short_forms(value: str, expected: HttpConfig | None) -> None:
    assert parse(f"http: {value}").http == expected


@pytest.mark.parametrize("host", ["localhost:8080", "127.0.0.1", "[::1]:80", "shop.onion"])
def test_plain_http_needs_no_permission_for_loopback_and_onion_services(host: str) -> None:
    assert not parse(hook(f"{PLAIN}{host}/a?b=c")).webhooks[0].url.is_tls


@pytest.mark.parametrize(
    ("text", "line", "path"),
    [
        ("http: 0.0.0.0:8733", 1, "http"),
        ("http:\n  listen: 192.168.1.5:8733", 2, "http.listen"),
        ("http: {listen: 0.0.0.0:8733, certificate: /c}", 1, "http"),
        ("http: api.example:8733", 1, "http"),
        ("http: 70000", 1, "http"),
        ("batch_size: 0", 1, "batch_size"),
        ("batch_size: 2001", 1, "batch_size"),
        ("batch_size: true", 1, "batch_size"),
        ("batch_every: 60", 1, "batch_every"),
        ("batch_every: 13h", 1, "batch_every"),
        ("# a comment\nwebhook: []", 2, "webhook"),
        (hook("http://shop.example/HIDDEN"), 2, "webhooks[0].url"),
        (hook(f"{PLAIN}localhost.example/HIDDEN"), 2, "webhooks[0].url"),
        (hook(f"{PLAIN}user:HIDDEN@localhost/"), 2, "webhooks[0].url"),
        (hook("ftp://shop.example/HIDDEN"), 2, "webhooks[0].url"),
        (hook("https://shop.example/HIDDEN key"), 2, "webhooks[0].url"),
        (hook("https://shop.example:99999/HIDDEN"), 2, "webhooks[0].url"),
        (hook(secret="whsec_HIDDEN" + "A" * 25), 3, "webhooks[0].secret"),
        (hook(secret="HIDDEN" + "A" * 42), 3, "webhooks[0].secret"),
        (hook(secret="whsec_HIDDEN!" + "A" * 42), 3, "webhooks[0].secret"),
        (hook(secret="0123456"), 3, "webhooks[0].secret"),
        (hook(more="events: [deposit.confirm]"), 4, "webhooks[0].events[0]"),
        (hook(more="wallets: []"), 4, "webhooks[0].wallets"),
        (hook(more="whsec_HIDDEN: a"), 4, "webhooks[0]"),
        (hook() + hook().partition("\n")[2], 5, "webhooks[1]"),
        ("webhooks: [{url: https://shop.example, secret:whsec_HIDDEN}]", 1, "webhooks[0]"),
        ("webhooks: [{url: https://shop.example}]", 1, "webhooks[0].secret"),
        ("notify: [{command: /bin/page HIDDEN}]", 1, "notify[0].command"),
        ("notify: [{command: [page, HIDDEN]}]", 1, "notify[0].command"),
        ("notify: [{command: [/bin/page], token: HIDDEN}]", 1, "notify[0].token"),
        ("notify: [{command: [/bin/page], ntfy: https://ntfy.example/HIDDEN}]", 1, "notify[0]"),
        ("notify: [{ntfy: https://ntfy.example/}]", 1, "notify[0].ntfy"),
        ("notify: [{ntfy: http://ntfy.example/HIDDEN}]", 1, "notify[0].ntfy"),
        ("notify: [{ntfy: https://ntfy.example/a, token: Bearer HIDDEN}]", 1, "notify[0].token"),
    ],
)
def test_an_error_names_its_place_and_repeats_no_secret(text: str, line: int, path: str) -> None:
    with pytest.raises(SettingsError) as raised:
        parse(text)
    assert str(raised.value).startswith(f"service.yaml:{line}: {path}: ")
    assert not [secret for secret in ("HIDDEN", "0123456", SECRET[6:]) if secret in str(raised.value)]


def test_the_file_is_optional_private_and_may_come_from_windows(datadir: DataDir) -> None:
    file = service_file(datadir)
    assert read_service_config(datadir) == ServiceConfig()
    write_private(file, b"\xef\xbb\xbf# nothing yet\r\n")
    assert read_service_config(datadir) == ServiceConfig()
    write_private(file, EXAMPLE.replace("\n", "\r\n").encode("utf-8-sig"))
    assert read_service_config(datadir) == parse(EXAMPLE)
    file.chmod(0o640)
    with pytest.raises(ClusterError, check=lambda error: error.code == "insecure-permissions"):
        read_service_config(datadir)


def test_configure_writes_a_private_file_and_shows_a_secret_once(
    datadir: DataDir, configure: Configure
) -> None:
    file, url = service_file(datadir), "https://shop.example/hooks?key=HIDDEN"
    assert (configure()["exists"], file.exists()) == (False, False)
    added = configure("--http", "--webhook", url, "--batch-every", "10m")
    assert (added["http"], added["batch_every_s"]) == ("http://127.0.0.1:8733", 600)
    assert file.stat().st_mode & 0o777 == 0o600
    [webhook] = read_service_config(datadir).webhooks
    assert (webhook.url.target, webhook.secret) == (
        "/hooks?key=HIDDEN",
        base64.b64decode(added["secret"][6:]),
    )
    shown = configure()
    assert (shown["file"], shown["webhooks"][0]["where"], shown["secret"]) == (
        str(file),
        "shop.example",
        None,
    )
    assert "HIDDEN" not in json.dumps(shown)
    assert configure("--webhook", "https://books.example/")["secret"] != added["secret"]


@pytest.mark.parametrize(
    "old",
    [
        EXAMPLE,
        EXAMPLE.replace("\n", "\r\n"),
        "# only é comment",
        "http: true # on\nwebhooks: [] # none\n# the end",
        "http:\n    requests_per_second: 9 # few\n# next\nbatch_size: 3",
        f"http: {{}} # é\nwebhooks:\n- {{url: 'https://a.example', secret: {SECRET}}} # first\n# last\n",
        f"webhooks: [{{url: 'https://a.example', secret: {SECRET}}}, # first\n  ]\n",
        "# braces\n{batch_size: 3} # all of it\n",
        "---\n  batch_size: 3 # indented\n",
    ],
    ids=range(9),
)
def test_configure_keeps_comments_and_other_keys(datadir: DataDir, configure: Configure, old: str) -> None:
    write_private(service_file(datadir), old.encode())
    configure("--http", "9000", "--webhook", "https://new.example/", "--batch-every", "5s")
    configure("--http")
    before, after, new = parse(old), read_service_config(datadir), service_file(datadir).read_bytes().decode()
    assert (after.http.port, after.batch_every_s, after.webhooks[-1].url.host) == (9000, 5, "new.example")
    assert after.http.requests_per_second == (before.http or HttpConfig()).requests_per_second
    assert (after.webhooks[:-1], after.notify, after.batch_size) == (
        before.webhooks,
        before.notify,
        before.batch_size,
    )
    assert [comment for line in old.splitlines() if (comment := line.partition("#")[2]) not in new] == []
    assert new.count("\r\n") == (new.count("\n") if "\r" in old else 0)


@pytest.mark.parametrize(
    "words",
    [
        ("--http", "0.0.0.0:8733"),
        ("--batch-every", "soon"),
        ("--webhook", "http://shop.example/"),
        ("--webhook", 'https://a.example/"\nbatch_size: 1'),
        ("--batch-every", "5s", "--webhook", "https://shop.example/hooks"),
    ],
)
def test_a_refused_change_leaves_the_file_as_it_was(
    datadir: DataDir, configure: Configure, words: tuple
) -> None:
    write_private(service_file(datadir), hook().encode())
    assert configure(*words, fails=2)["error"]["code"] == "invalid-setting"
    assert service_file(datadir).read_text() == hook()


def test_configure_and_doctor_say_when_the_service_must_be_restarted(
    datadir: DataDir, configure: Configure
) -> None:
    assert not configure("--http")["restart_needed"]
    with closing(ControlServer(datadir.control_socket, lambda request: None)):
        assert not configure()["restart_needed"]
        os.utime(datadir.control_socket, (1, 1))  # the file system's clock may not tick between the two
        changed = configure("--batch-every", "5s")
        assert changed["restart_needed"]
        assert "`assent stop`" in changed["said"]
        assert [problem.code for problem in find_problems(datadir, ignore)] == ["service-restart-needed"]


@pytest.mark.parametrize(
    "text",
    ["batch_size: 0", "notify: [{command: [/no/program]}]", "http: {certificate: /no/file, key: /dev/null}"],
)
def test_doctor_finds_settings_that_cannot_work(datadir: DataDir, text: str) -> None:
    write_private(service_file(datadir), text.encode())
    [problem] = find_problems(datadir, ignore)
    assert problem.code == "service-settings"
    assert str(service_file(datadir)) in problem.text


@pytest.mark.parametrize("text", ["secret: 0.123456", "123456: x"])
def test_a_value_stays_out_of_an_error_in_any_words(text, monkeypatch):
    original = SettingsError.__init__

    def reworded(self, file, line, path, problem, quoted=""):
        original(self, file, line, path, f"in other words, {problem}", quoted)

    monkeypatch.setattr(SettingsError, "__init__", reworded)
    with pytest.raises(SettingsError) as raised:
        parse_service_config(text, "service.yaml")
    assert "123456" not in str(raised.value)


@pytest.mark.parametrize(
    "before",
    ["", "public:\n  url: https://a.example\n  paywall:\n    - path: /free # kept\n      price: 900sat\n"],
)
def test_a_price_and_an_address_need_no_editor_and_a_repeat_adds_none(
    datadir: DataDir, configure: Configure, monkeypatch: pytest.MonkeyPatch, before: str
) -> None:
    monkeypatch.setattr("assent.cli.device.service_configure._wallet_fault", lambda *_: None)
    write_private(service_file(datadir), before.encode())
    configure("--public", "https://news.example", "--price", "500sat", "--address", "tips")
    configure("--price", "700sat", "--address", "tips")
    configure("--address", "ann")
    stored = service_file(datadir).read_text()
    for words in (("--price", "5"), ("--price", "1sat}, {"), ("--address", "A B")):
        assert configure(*words, fails=2)["error"]["code"] == "invalid-setting"
    assert service_file(datadir).read_text() == stored and ("# kept" in stored) == bool(before)
    public = read_service_config(datadir).public
    assert public is not None and [address.name for address in public.addresses] == ["tips", "ann"]
    assert [(it.path, it.sats) for it in public.paywall] == [("/free", 900)] * bool(before) + [("/paid", 700)]


def test_a_price_needs_the_sites_url(configure: Configure) -> None:
    assert configure("--price", "500sat", fails=2)["error"]["code"] == "missing-option"
