"""A token can expire, and cannot use up the addresses of the others."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from msgspec import structs
from worlds.homely import PASS
from worlds.http_api import ApiClient, PaperApi
from worlds.paper_money import Pocket, a_home

from assent._client.addresses.addresses import address_for_key
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._client.tokens import tokens
from assent.events import ignore
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.process.party import opened


@pytest.fixture
def home(tmp_path, made):
    """A client of its own, since addresses add up."""
    shutil.copytree(made.datadir.root.parent, tmp_path, dirs_exist_ok=True)
    return replace(made, datadir=DataDir(tmp_path / "node0", "regtest"))


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("token-limits"))


def create(pocket: Pocket, *options: str, fails: int = 0):
    return pocket("token", "create", "shop", "--scope", "read,receive", *options, *PASS, fails=fails)


def take(client: ApiClient, key: str):
    return client.post("addresses", {"key": key})


def test_a_token_works_until_it_expires_and_an_ordinary_one_for_ever(api: PaperApi, client, monkeypatch):
    created = create(api.pocket, "--expires", "90d")
    expiring = replace(client, token=created["token"])
    assert created["expires_ms"] - created["created_ms"] == 90 * 86_400_000
    monkeypatch.setattr(tokens, "_now_ms", lambda: created["expires_ms"] - 1)
    assert expiring.get("balance").status == 200
    monkeypatch.setattr(tokens, "_now_ms", lambda: created["expires_ms"])
    assert expiring.get("balance").error == take(expiring, "a").error == (401, "token-expired")
    assert client.get("balance").status == 200
    assert [token["is_expired"] for token in api.pocket("token", "list")["tokens"]] == [False, True]


@pytest.mark.parametrize("option", ["--expires=soon", "--expires=0s", "--expires=4000d", "--max-unpaid=0"])
def test_a_bad_limit_creates_no_token(pocket, option):
    create(pocket, option, fails=2)
    assert pocket("token", "list")["tokens"] == []


def test_only_the_unpaid_addresses_after_the_last_paid_one_count(api: PaperApi, client):
    pocket = api.pocket
    limited = replace(client, token=create(pocket, "--max-unpaid", "2")["token"])
    assert [take(limited, key).status for key in "aba"] == [201, 201, 200]
    for file in Path("client/regtest").glob("coins-*"):
        file.unlink()
    pocket("balance")
    assert take(limited, "c").error == (429, "too-many-unpaid")
    other = take(client, "d")
    pocket.node.confirm(pocket.node.tx([], [(pocket.own(other["index"]), 9_000)]))
    pocket("balance")
    assert [take(limited, key).status for key in "cef"] == [201, 201, 429]


def test_a_new_token_leaves_addresses_for_others_and_one_of_an_earlier_release_keeps_its_share(api, client):
    new = tokens.TokenStore(api.datadir, api.keys).authenticate(client.token)
    with opened(api.datadir) as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), ""))
        with open_wallet(ignore, api.datadir, known, party) as wallet, wallet.ledger.locked():

            def until_refused(token, prefix: str) -> tuple[int, str]:
                for count in range(1_000):
                    try:
                        address_for_key(party, wallet, f"{prefix}{count}", token=token)
                    except ClusterError as error:
                        return count, error.code
                    if count % 20 == 0:
                        write_snapshot(party.store, NEEDED["client"])
                raise AssertionError("never refused")

            assert until_refused(new, "new") == (750, "too-many-unpaid")
            assert until_refused(structs.replace(new, max_unpaid=None), "old") == (150, "index-beyond-gap")
