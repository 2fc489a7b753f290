"""deploy/compose.yaml is confined as its page says, and its commands work. No container engine takes part.

`ASSENT_COMPOSE=1` also runs the set-up, the members and the health checks as plain processes.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import ssl
import subprocess
import sys
import urllib.request
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from pages.typed_commands import found
from worlds import plain_compose
from worlds.plain_compose import PlainCompose
from worlds.ports import free_port
from worlds.postgres import postgres
from worlds.state_stores import postgres_client
from worlds.waiting import eventually

from assent._client.settings.service_config import parse_service_config

ROOT = Path(__file__).resolve().parents[2]
FILE = ROOT / "deploy" / "compose.yaml"
SERVICES = PlainCompose(FILE).services
SETUP = FILE.with_name("compose-setup").read_text()
NODES = sorted(file.stem for file in (ROOT / "configs" / "enterprise").iterdir() if file.stem != "base")
CLIENT = shutil.which("docker-compose")


def test_there_is_a_node_for_each_enterprise_policy() -> None:
    assert sorted(SERVICES) == sorted([*NODES, "coordinator", "client"])
    assert sorted(re.findall(r'^nodes="(.*)"', SETUP, re.MULTILINE)[0].split()) == NODES


@pytest.mark.parametrize("name", SERVICES)
def test_a_service_is_confined_to_its_own_volume_and_secret(name: str) -> None:
    service = SERVICES[name]
    assert (service["read_only"], service["cap_drop"]) == (True, ["ALL"])
    assert service["security_opt"] == ["no-new-privileges:true"]
    assert (service["memswap_limit"], service["ulimits"]["core"]) == (service["mem_limit"], 0)
    assert service["volumes"] == [f"{name}:/data"]
    assert [secret["source"] for secret in service["secrets"]] == [name]
    assert all(port.startswith("127.0.0.1:") for port in service.get("ports", ()))
    assert (service["networks"] == ["cluster"] and "ports" not in service) == (name in NODES)


@pytest.mark.parametrize("name", ["treasury", "coordinator", "client"])
def test_a_service_and_its_health_check_run_commands_that_exist(name: str) -> None:
    options = shlex.split(SERVICES[name]["entrypoint"][2].partition(" 3<")[0])[3:]
    for words in ([*SERVICES[name]["command"], *options], SERVICES[name]["healthcheck"]["test"][2:]):
        command, rest = found(words)
        command.make_context("assent", rest)


def test_the_api_listens_at_its_published_port_with_tls() -> None:
    [text] = re.findall(r'echo "(http: .*)" >', SETUP)
    http = parse_service_config(text.replace('\\"', '"').replace("$PWD", "/data"), "service.yaml").http
    assert (http.host, http.certificate) == ("0.0.0.0", Path("/data/api.pem"))
    assert SERVICES["client"]["ports"] == [f"127.0.0.1:{http.port}:{http.port}"]


def test_the_passphrases_reach_neither_git_nor_the_image() -> None:
    assert "/deploy/secrets/" in (ROOT / ".gitignore").read_text().split()
    assert "deploy/secrets" in (ROOT / ".dockerignore").read_text().split()


def test_compose_accepts_the_file() -> None:
    if CLIENT is None:
        pytest.skip("needs docker-compose")
    checked = subprocess.run([CLIENT, "-f", FILE, "config", "--quiet"], capture_output=True, check=False)
    assert (checked.returncode, checked.stderr) == (0, b"")


@pytest.fixture
def compose(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> PlainCompose:
    """A copy of deploy/ in which nothing has been set up."""
    shutil.copytree(ROOT / "configs", tmp_path / "configs")
    (tmp_path / "deploy").mkdir()
    monkeypatch.chdir(tmp_path / "deploy")
    for file in (FILE, FILE.with_name("compose-setup")):
        shutil.copy(file, ".")
    Path("ports.json").write_text(json.dumps({"7711": free_port(), "8733": free_port()}))
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{os.environ['PATH']}")
    monkeypatch.setenv("COMPOSE", f"{sys.executable} -P {plain_compose.__file__}")
    return PlainCompose(Path.cwd() / FILE.name)


def run(*words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(words, input=stdin, capture_output=True, text=True, check=False)


def key_file_of(service: dict) -> Path:
    """Run the store's entrypoint up to that of the image, and return the private key file that it made."""
    Path("docker-entrypoint.sh").write_text('#!/bin/sh\necho "$@"\n')
    Path("docker-entrypoint.sh").chmod(0o700)
    words = (
        word.replace("$$", "$").replace("/run/", "").replace("/tmp/", "") for word in service["entrypoint"]
    )
    assert run(*words, *service["command"]).stdout.split() == service["command"]
    assert Path("tls.pem").stat().st_mode & 0o777 == 0o600
    return Path("tls.pem")


def test_the_optional_store_gives_each_member_its_own_login_over_tls(
    compose: PlainCompose, monkeypatch
) -> None:
    for name in SERVICES:  # only the store is set up here, so the members exist and `assent` does nothing
        Path(name, "regtest").mkdir(parents=True)
        Path(name, "regtest", "public.json").touch()
    for file in ("coordinator/roster.json", "coordinator/members"):
        Path(file).touch()
    Path("assent").symlink_to(shutil.which("true"))
    monkeypatch.setenv("PATH", f"{Path.cwd()}:{os.environ['PATH']}")
    monkeypatch.setenv("STORE", "1")
    done = run("./compose-setup")
    assert done.returncode == 0, done.stderr
    overlay = PlainCompose(FILE.with_name("compose.store.yaml"))
    assert all(Path(secret["file"]).read_text() for secret in overlay.model["secrets"].values())
    assert "ports" not in overlay.services["store"]
    with postgres() as server:
        logins = server.server_file("logins", Path("secrets/store-logins").read_bytes())
        server.sql(
            FILE.with_name("store-roles.sql").read_text().replace("/run/secrets/store-logins", str(logins))
        )
        tls = server.server_file("tls.pem", key_file_of(overlay.services["store"]).read_bytes())
        for setting in reversed(overlay.services["store"]["command"][2::2]):
            server.configure(*setting.replace("/tmp/tls.pem", str(tls)).split("="))
        [url] = re.findall(r"store use '(.*)'", FILE.with_name("compose.store.yaml").read_text())
        for name in (*NODES, "client"):
            passfile = Path(name, "pgpass")
            [line] = passfile.read_text().splitlines()
            passfile.write_text(line.replace(":5432:", f":{server.port}:"))
            assert "PRIVATE" not in Path(name, "store.pem").read_text()
            own = url.replace("client@", f"{name}@").replace("/data", str(Path(name).absolute()))
            assert postgres_client(own).is_verified
            here = f"&hostaddr=127.0.0.1&port={server.port}&sslmode=verify-full"
            with closing(postgres_client(own + here)) as store:
                store.put_objects([])
                assert not store.reaches_other_roles()


def result(compose: PlainCompose, name: str, line: str, *, passphrase: bool = False, code: int = 0):
    """Run an `assent` command as `docker compose exec` does on the page, and return its JSON."""
    words = ["assent", *line.split(), "--datadir", "/data", "--json", *["--passphrase-fd", "0"] * passphrase]
    done = run(*compose.words(name, words), stdin=Path("secrets", name).read_text())
    assert done.returncode == code, done.stderr
    return json.loads(done.stdout)


@contextmanager
def running(compose: PlainCompose) -> Iterator[dict[str, subprocess.Popen[bytes]]]:
    processes = {name: subprocess.Popen(compose.main_process(name)) for name in SERVICES}
    try:
        yield processes
    finally:
        for process in processes.values():
            process.terminate()
        codes = [process.wait(60) for process in processes.values()]
    assert set(codes) == {0}


def make_wallet(compose: PlainCompose) -> None:
    keygen = "keygen --name vault --threshold 3"
    result(compose, "client", f"{keygen} --timeout 5s", passphrase=True, code=5)
    for name in NODES:
        [proposal] = eventually(lambda name=name: result(compose, name, "pending")["pending"])
        result(compose, name, f"approve {proposal['id']}", passphrase=True)
    for name in NODES:
        eventually(
            lambda name=name: "copy" in [m["kind"] for m in result(compose, name, "pending")["pending"]]
        )
        result(compose, name, "backup show --out /data/vault.backup.json")
        result(compose, name, "backup check /data/vault.backup.json")
    result(compose, "client", keygen, passphrase=True)


@pytest.mark.patient
@pytest.mark.skipif(not os.environ.get("ASSENT_COMPOSE"), reason="runs only with ASSENT_COMPOSE=1")
def test_the_set_up_leads_to_a_healthy_cluster_whose_api_answers(compose: PlainCompose) -> None:
    approver = "init --role person --name alice --person-role treasurer --datadir alice --passphrase-fd 0"
    assert run("assent", *approver.split(), "--kdf-memory", "19", stdin="her passphrase").returncode == 0
    first = run("./compose-setup", "alice/regtest/public.json")
    assert (first.returncode, first.stderr.count("This is your seed phrase")) == (0, 7), first.stderr
    secrets = {file: file.read_bytes() for file in Path("secrets").iterdir()}
    repeat, other = run("./compose-setup", "alice/regtest/public.json"), run("./compose-setup")
    assert (repeat.returncode, other.returncode, "seed phrase" in repeat.stderr) == (0, 3, False)
    assert {file: file.read_bytes() for file in Path("secrets").iterdir()} == secrets
    assert result(compose, "client", "roster show secrets/roster.json")["people"][0]["name"] == "alice"

    with running(compose) as processes:
        for name in SERVICES:
            eventually(lambda name=name: run(*compose.health_check(name)).returncode == 0)
        make_wallet(compose)
        token = result(compose, "client", "token create shop --scope read", passphrase=True)["token"]
        request = urllib.request.Request(
            f"https://127.0.0.1:{compose.ports['8733']}/v1/wallets/vault/payments",
            headers={"Authorization": f"Bearer {token}"},
        )
        trust = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile="secrets/api.pem"))
        with urllib.request.build_opener(trust, urllib.request.ProxyHandler({})).open(request) as reply:
            assert json.load(reply)["payments"] == []
        processes["cold"].terminate()
        processes["cold"].wait(60)
        assert run(*compose.health_check("cold")).returncode != 0
