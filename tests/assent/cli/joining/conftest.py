"""A coordinator, a proxy and typed answers for the questions about phones. Every name is under `.localhost`."""

import gzip
import hashlib
import json
import sys
from contextlib import contextmanager

import click
import pytest
from worlds.ports import free_port
from worlds.tls_proxy import Authority, TlsProxy

from assent._device.phone import gateway as gateway_module
from assent._device.phone.checks import hosted_page, this_machine
from assent.cli.commands import run
from assent.cli.joining import phone_options, phone_questions, phone_setup
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.gateway_config import GatewayConfig

HOME = "home.localhost"


@pytest.fixture
def page(tmp_path, monkeypatch):
    """A small release of the app, installed."""
    folder, listed = tmp_path / "installed", {}
    folder.mkdir()
    for name in ("index.html", "main.mjs", "python.wasm"):
        (folder / name).write_bytes(data := name.encode() * 50)
        listed[name] = {
            "sha256": hashlib.sha256(data).hexdigest(),
            "size": len(data),
            "packed": "wasm" in name,
        }
    (folder / "python.wasm.gz").write_bytes(gzip.compress(data))
    (folder / "files.json").write_text(json.dumps(listed))
    (folder / "sw.js").write_text(hashlib.sha256(json.dumps(listed).encode()).hexdigest())
    for module in (gateway_module, hosted_page, phone_options, phone_questions):
        monkeypatch.setattr(module, "page_folder", lambda: folder)
    return folder


@pytest.fixture
def authority(tmp_path, monkeypatch):
    authority = Authority(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))
    return authority


@pytest.fixture
def proxy(authority, monkeypatch):
    """A proxy that forwards to the port that the questions will suggest."""
    with TlsProxy(authority.issue(HOME), free_port()) as proxy:
        monkeypatch.setattr(this_machine, "FIRST_PORT", proxy.target)
        yield proxy


@pytest.fixture
def gateway(proxy):
    return GatewayConfig(f"127.0.0.1:{proxy.target}", f"{HOME}:{proxy.port}", serves_page=True)


@pytest.fixture
def typing(monkeypatch):
    """Answer the prompts in order, and require that all answers are used. A function is called for its answer."""

    @contextmanager
    def typing(*answers):
        left = list(answers)

        def answer(prompt):
            print(prompt, file=sys.stderr)
            return typed() if callable(typed := left.pop(0)) else str(typed)

        monkeypatch.setattr(phone_setup, "has_terminal", lambda: True)
        monkeypatch.setattr(click.termui, "visible_prompt_func", answer)
        yield
        assert left == []

    return typing


@pytest.fixture
def coordinator(tmp_path):
    node = DataDir(tmp_path / "data", "signet")
    for datadir, role in ((node, "node"), (node.beside("coordinator"), "coordinator")):
        datadir.create()
        datadir.config_file.write_text(f"# mine\nversion: 1\nrole: {role}\nname: home\nnetwork: signet\n")
        datadir.config_file.chmod(0o600)
    return datadir


@pytest.fixture
def phone(coordinator, capsys):
    def phone(command, code=0):
        ended = run(["phone", command, "--datadir", str(coordinator.root.parent), "--json"])
        out, err = capsys.readouterr()
        assert ended == code, (out, err)
        return json.loads(out)

    return phone
