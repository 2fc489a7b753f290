"""A client in PostgreSQL takes a new key at real terminals: beside its node after a theft, and then without a node."""

import json
from datetime import datetime

from e2e.joined import QUICK, root_of
from e2e.terminals import Person
from e2e.test_new_nodes import owner, past_spares, until  # noqa: F401
from worlds.postgres import shared_postgres

from assent._client.relayed.connection import ServiceConnection
from assent._client.stored_log.role import Role, read_role
from assent._device.renewal.client_plan import read_plan
from cluster.io.storage.files import write_private
from cluster.process.party import own_identity_beside
from cluster.protocol.requests.service.wallet_payloads import GetToken, Token

# ruff: noqa: F811 -- fixtures


REPLACE = ("member", "replace", "home-client")


def run(owner, name, *words, fails="", unlocks=True):
    devices = owner.devices
    if name not in devices.people:
        devices.people[name] = Person(devices.root, name)
        devices.names = (*devices.names, name)
    write_private(file := devices.root / "passphrase", f"the passphrase of {name}".encode())
    done = devices.run(name, *words, "--json", *(("--passphrase-file", str(file)) if unlocks else ()))
    result = json.loads(done.stdout)
    assert result.get("error", {}).get("code", "") == fails, (done.stdout, done.stderr)
    return result


def make_standby(owner, name):
    file, code = owner.devices.root / f"{name}.standby", owner.devices.root / "code"
    write_private(code, run(owner, "home", "client", "standby", "--out", str(file))["code"].encode())
    run(owner, name, "client", "standby", str(file), "--code-file", str(code), *QUICK)


def take_new_words(owner, name, *more):
    at = owner.types(name, *REPLACE, "--new-words", *more)
    if at.see("Replace the NEW.*: |Give the client.*: ")[0].startswith("Replace"):
        at.type("y")
        at.see("Give the client.*: ")
    at.type("y")
    owner.unlocks(name, at)
    owner.devices.people[name].writes_down(at)
    return at


def propose_and_approve(owner, at, *, unlocks):
    past_spares(at, "Propose and approve.*: ")
    at.type("y")
    if unlocks:
        owner.unlocks("home", at)
    assert at.end() == 0, at.screen
    owner.approves("phone", at.screen.partition("asks for these words")[2])


def await_answer_of(owner, client):
    def answers():
        sender, result = ServiceConnection.open(root_of(owner.devices, "phone"), "savings").call(GetToken())
        return sender == own_identity_beside(client.database) and isinstance(result, Token)

    until(lambda: read_plan(client) is None and answers())


def tokens(owner, name):
    return [token["name"] for token in run(owner, name, "token", "list", unlocks=False)["tokens"]]


def test_the_history_outlives_a_stolen_and_a_removed_standby(owner):
    devices, url = owner.devices, shared_postgres().login("successor")
    client = root_of(devices, "home").beside("client")
    run(owner, "home", "store", "use", url, "--only", "client")
    first = run(owner, "home", "receive", "--key", "order-1")["address"]
    run(owner, "home", "token", "create", "shop", "--scope", "read")
    make_standby(owner, "thief")
    since = datetime.now().astimezone().isoformat()
    run(owner, "thief", "client", "take-over", "--yes")
    run(owner, "thief", "receive", "--key", "forged")
    until(lambda: read_role(client).role is Role.STANDBY)

    propose_and_approve(owner, take_new_words(owner, "home", "--stolen", "--since", since), unlocks=False)
    await_answer_of(owner, client)
    assert tokens(owner, "home") == []
    assert run(owner, "home", "receive", "--key", "order-1")["address"] == first
    run(owner, "home", "receive", "--key", "forged", fails="programs-held")
    run(owner, "thief", "receive", "--key", "more", fails="not-writer")
    owner.wallet.pays(20_000)

    run(owner, "home", "token", "create", "till", "--scope", "read")
    make_standby(owner, "depot")
    run(owner, "depot", "client", "take-over", "--yes")
    at = take_new_words(owner, "depot")
    keys = at.see(r"--keys (\w+)\n")[1]
    assert at.end() == 0, at.screen
    propose_and_approve(owner, owner.types("home", *REPLACE, "--keys", keys), unlocks=True)
    until(lambda: run(owner, "depot", *REPLACE, "--new-words")["changed"])

    paper = devices.people["depot"].paper
    write_private(words := devices.root / "words", " ".join(paper[str(n)] for n in range(1, 25)).encode())
    source = "--from-store", url, "--role", "client", "--network", "regtest", "--words-file", str(words)
    run(owner, "fresh", "recover", *source, "--yes", *QUICK)
    run(owner, "fresh", "client", "take-over", "--yes")
    owner.starts("fresh")
    await_answer_of(owner, root_of(devices, "fresh"))
    assert tokens(owner, "fresh") == ["till"]
    assert run(owner, "fresh", "receive", "--key", "order-1")["address"] == first
