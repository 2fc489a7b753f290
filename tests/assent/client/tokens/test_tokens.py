"""A token is valid from its creation to its revocation, and records alone can neither make nor restore one."""

from __future__ import annotations

import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from msgspec.structs import replace
from worlds.paper_money import a_home

from assent._client.tokens import tokens
from assent._client.tokens.connections import _connection
from assent._client.tokens.tokens import NewToken, TokenOrder, TokenStore, create_token, revoke_token
from assent._client.tokens.use import list_tokens
from cluster.admin.sessions import Sessions
from cluster.errors import ClusterError, StorageFault
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.store import Store
from cluster.io.storage.witness import Witness
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.lending import LentKeys
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import Keys
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.client.tokens import Scope, TokenRevokedRecord
from cluster.protocol.records.journal import RosterRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.table import note
from cluster.protocol.requests.instructions import sign_instruction


class Client:
    """A copy of a client's data directory, with the token store of its running service."""

    def __init__(self, datadir: DataDir, keys: Keys, other_keys: Keys) -> None:
        self.datadir, self.keys, self.other_keys = datadir, keys, other_keys
        self.store = TokenStore(datadir, keys)

    def create(self, name: str = "shop", keys: Keys | None = None, **more) -> NewToken:
        with opened(self.datadir) as party:
            return create_token(party, keys or self.keys, TokenOrder(name, [Scope.READ], **more))

    def append(self, *bodies: Body) -> None:
        with opened(self.datadir) as party:
            party.append_records(*bodies)

    def restart(self) -> None:
        self.store = TokenStore(self.datadir, self.keys)

    def refusal(self, text: str) -> str:
        return code_of(self.store.authenticate, text)

    def recorded_revocations(self) -> int:
        with opened(self.datadir) as party:
            return sum(record.kind == "token-revoked" for record in party.standing)


def code_of(function, *arguments, **more) -> str:
    with pytest.raises(ClusterError) as caught:
        function(*arguments, **more)
    return caught.value.code


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("tokens"))


@pytest.fixture
def client(home, tmp_path: Path) -> Client:
    shutil.copytree(home.datadir.root.parent / "client", tmp_path / "client")
    keys = home.world.keys
    return Client(DataDir(tmp_path / "client", "regtest"), keys["client"], keys["node0"])


def test_a_running_service_sees_creation_and_revocation_by_the_next_call(client):
    kept = client.create("kept")
    assert client.store.authenticate(kept.text) == kept.record
    new = client.create()
    assert client.store.authenticate(new.text) == new.record
    assert revoke_token(client.datadir, "shop")[1]
    assert client.refusal(new.text) == "token-revoked"
    assert not revoke_token(client.datadir, "shop")[1]
    assert client.recorded_revocations() == 1
    assert client.store.authenticate(kept.text) == kept.record


def test_the_secret_is_in_no_file_and_no_repr(client):
    new = client.create()
    secret = new.text.rpartition("_")[2]
    stored = b"".join(path.read_bytes() for path in client.datadir.path.rglob("*") if path.is_file())
    assert new.record.secret_hash in stored
    assert secret.encode() not in stored
    assert bytes.fromhex(secret) not in stored
    assert secret not in repr(new)


def test_every_wrong_text_gets_the_same_error(client):
    text, revoked = client.create().text, client.create("old").text
    revoke_token(client.datadir, "old")
    wrong = ["", "é", text + "\n", text[:-1], text.upper(), text[:40] + "0" * 64, revoked[:40] + text[40:]]
    errors = set()
    for attempt in [*wrong, f"assent_{'0' * 32}_{text[40:]}"]:
        with pytest.raises(ClusterError) as caught:
            client.store.authenticate(attempt)
        errors.add((caught.value.code, str(caught.value)))
    assert [code for code, _ in errors] == ["invalid-token"]


def test_checking_needs_no_lock_while_other_records_are_added(client, monkeypatch):
    new = client.create()
    client.store.authenticate(new.text)
    monkeypatch.setattr("cluster.process.party.DEVICE_LOCK_TIMEOUT_S", 0)
    with opened(client.datadir) as party, ThreadPoolExecutor(4) as threads:
        write_snapshot(party.store, NEEDED["client"])
        assert set(threads.map(client.store.authenticate, [new.text] * 20)) == {new.record}


def test_no_token_is_accepted_while_a_change_cannot_be_read(client, monkeypatch):
    new = client.create()
    client.store.authenticate(new.text)
    client.create("other")
    monkeypatch.setattr("cluster.process.party.DEVICE_LOCK_TIMEOUT_S", 0)
    with opened(client.datadir):
        assert client.refusal(new.text) == "datadir-in-use"
    assert client.store.authenticate(new.text) == new.record


@pytest.mark.parametrize("restarts", [False, True])
def test_a_revocation_that_dies_before_its_record_counts_and_is_completed(client, monkeypatch, restarts):
    new = client.create()
    client.store.authenticate(new.text)

    def die(party, *bodies):
        if bodies:
            raise StorageFault("the disk is full")

    with monkeypatch.context() as patch:
        patch.setattr(Party, "append_records", die)
        assert code_of(revoke_token, client.datadir, "shop") == "storage-fault"
    if restarts:
        client.restart()
    assert client.refusal(new.text) == "token-revoked"
    assert client.recorded_revocations() == 1


def test_a_deleted_stamp_restores_no_token(client):
    new = client.create()
    client.store.authenticate(new.text)
    revoke_token(client.datadir, "shop")
    (client.datadir.path / "tokens.stamp").unlink()
    assert client.refusal(new.text) == "token-revoked"


def test_added_records_neither_make_nor_widen_a_token(client):
    new, foreign = client.create(), client.create("foreign", client.other_keys)
    wider = replace(new.record, scopes=tuple(Scope))
    own_id, secret = bytes(16), bytes(32)
    made = replace(wider, id=own_id, secret_hash=tokens._secret_hash(own_id, secret))
    client.append(wider, made, replace(made, instruction=None))
    assert client.store.authenticate(new.text).scopes == (Scope.READ,)
    assert client.refusal(foreign.text) == "invalid-token"
    assert client.refusal(f"assent_{own_id.hex()}_{secret.hex()}") == "invalid-token"
    assert [token.scopes for token in list_tokens(client.datadir)] == [(Scope.READ,)]


def test_an_unlocked_terminal_cannot_sign_a_token(home, client, monkeypatch):
    monkeypatch.setattr(Sessions, "check_token", lambda *_: None)  # every terminal is unlocked
    node, cluster_id = home.datadir, home.world.roster.cluster_id
    with home.running():
        lent = LentKeys(node, b"t" * 32, client.keys.identity().public)
        assert code_of(client.create, keys=lent) == "passphrase-required"
        unsigned = replace(client.create().record, id=bytes(16), instruction=None)
        with opened(client.datadir) as party:
            as_for_a_payment = sign_instruction(
                lent, cluster_id, bytes(32), tokens._digest(party, unsigned, encode)
            )
        assert code_of(_connection, lent, unsigned, bytes(32)) == "passphrase-required"
    client.append(replace(unsigned, instruction=as_for_a_payment))
    assert len(list_tokens(client.datadir)) == 1


def test_added_records_do_not_restore_a_revoked_token(client):
    new = client.create()
    revoke_token(client.datadir, "shop")
    client.append(new.record)
    assert client.refusal(new.text) == "token-revoked"
    with opened(client.datadir) as party:
        write_snapshot(party.store, lambda body, _: not isinstance(body, TokenRevokedRecord))
    client.restart()
    assert client.refusal(new.text) == "token-revoked"


def test_a_recovered_client_accepts_no_token_of_its_lost_log(home, client):
    new = client.create()
    client.store.authenticate(new.text)
    recovered = client.datadir.path / "recovered"
    with Store.create(recovered) as store:
        store.append([note(RosterRecord(1, encode(home.world.roster))), note(new.record)])
    Witness.beside(recovered).replace(Witness.beside(client.datadir.database))
    recovered.replace(client.datadir.database)
    assert client.refusal(new.text) == "invalid-token"


def test_tokens_and_revocations_outlast_a_snapshot(client):
    kept, old = client.create(), client.create("old")
    client.append(TokenRevokedRecord(1, old.record.id))
    with opened(client.datadir) as party:
        write_snapshot(party.store, NEEDED["client"])
    assert client.store.authenticate(kept.text) == kept.record
    assert client.refusal(old.text) == "token-revoked"


def test_a_name_is_free_again_after_its_token_is_revoked(client):
    first = client.create()
    assert code_of(client.create) == "token-exists"
    revoke_token(client.datadir, first.text)
    second = client.create()
    assert revoke_token(client.datadir, first.record.id.hex()[:8])[0].record == first.record
    assert client.store.authenticate(second.text) == second.record
    assert revoke_token(client.datadir, "shop")[0].record == second.record
    assert code_of(revoke_token, client.datadir, "") == "unknown-token"


def test_an_invalid_order_creates_nothing(client):
    for name in ("", "a b", "x" * 65, "deadbeef", "shop\n"):
        assert code_of(client.create, name) == "invalid-token-name"
    assert code_of(TokenOrder, "shop", []) == "invalid-scope"
    assert code_of(client.create, max_unsigned=0) == "invalid-token-limit"
    assert code_of(client.create, max_queued=2**64) == "invalid-token-limit"
    assert {code_of(client.create, wallet=name) for name in ("absent", "")} == {"unknown-wallet"}
    assert list_tokens(client.datadir) == []
