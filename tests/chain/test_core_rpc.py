# tier: all
"""`chain.core` against an RPC server with mainnet-sized filters."""

from __future__ import annotations

import json
import random
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from worlds.core_peer import a_long_chain
from worlds.paper_peer import a_filter
from worlds.reports import Reports
from worlds.socks import proxy

from chain.connector import Connector
from chain.core import Core, Login
from chain.source import NoEvidence, NotTaken
from taproot import Network

OWN = b"\x51\x20" + b"\x07" * 32
BLOCKS = a_long_chain([b"\x51\x20" + b"\x09" * 32] * 200)
BY_HASH = {one.header.hash.hex(): one for one in BLOCKS}


@contextmanager
def rpc(scripts_in_a_block: int = 1, asked: list[str] | None = None, **errors: int) -> Iterator[str]:
    """Run a fake RPC server. `errors` maps a method to the error code that it fails with."""
    draw = random.Random(1)
    coded = a_filter(bytes(32), [draw.randbytes(22) for _ in range(scripts_in_a_block)]).hex()
    acts = {
        "getblockchaininfo": lambda: {"chain": "regtest", "blocks": 200, "initialblockdownload": False},
        "getblockhash": lambda height: BLOCKS[height].header.hash.hex(),
        "getblockheader": lambda shown, _: BY_HASH[shown].header.serialize().hex(),
        "getmempoolinfo": lambda: {"mempoolminfee": 0.00004},
        "submitpackage": lambda txs: {
            "package_msg": "success" if txs == ["01", "02"] else "transaction failed"
        },
        "getblockfilter": lambda shown: {"filter": coded, "header": "00" * 32},
        "getblock": lambda shown, _: BY_HASH[shown].serialize(check_validity=False).hex(),
    }

    def answer(one: dict) -> dict:
        if asked is not None:
            asked.append(one["method"])
        if one["method"] in errors:
            return {
                "jsonrpc": "2.0",
                "id": one["id"],
                "error": {"code": errors[one["method"]], "message": "no"},
            }
        return {"jsonrpc": "2.0", "id": one["id"], "result": acts[one["method"]](*one["params"])}

    class Gateway(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            said = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            body = json.dumps([*map(answer, said)] if isinstance(said, list) else answer(said)).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *words: object) -> None:
            """Suppress request logging."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Gateway)
    server.handle_error = lambda *what: None  # the client disconnects on oversized replies
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield f"http://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        server.server_close()


@pytest.mark.parametrize("scripts_in_a_block", [7_500, 7_700, 10_073])
def test_two_days_of_blocks_are_searched(tmp_path: Path, scripts_in_a_block: int) -> None:
    """Block 565,900 has 10,073 scripts."""
    file, login = tmp_path / "headers", Login(user="u", password="p")
    with rpc(scripts_in_a_block) as url, closing(Core(file, Network.REGTEST, url, login)) as core:
        core.follow()
        assert list(core.blocks([OWN], 1, 200)) == []


def connect(folder, url, **more):
    return closing(Core(folder / "headers", Network.REGTEST, url, Login(user="u", password="p"), **more))


def test_each_filter_is_fetched_once(tmp_path):
    asked = []
    with rpc(asked=asked) as url, connect(tmp_path, url) as core:
        core.follow()
        for script in (OWN, OWN[:-1] + b"\x01"):
            list(core.blocks([script], 1, 200))
    assert asked.count("getblockfilter") == 200


def test_a_long_scan_without_a_filter_index_warns_once_and_shows_progress(tmp_path):
    reports = Reports()
    with rpc(getblockfilter=-1) as url, connect(tmp_path, url, reporter=reports) as core:
        core.follow()
        assert len(list(core.blocks([OWN], 195, 200))) == 6
        assert reports.warnings == []
        assert len(list(core.blocks([OWN], 1, 200))) == 200
        [warning] = reports.warnings
        assert "takes hours" in warning
        assert core.warnings() == [warning]
    assert ("scanning blocks", 12, 200) in reports.steps
    assert ("block headers", 200, 200) in reports.steps


@pytest.mark.parametrize(
    ("code", "fault"), [(-26, NotTaken), (-25, NotTaken), (-28, NoEvidence), (-32603, NoEvidence)]
)
def test_only_a_verdict_on_the_transaction_is_a_rejection(tmp_path, code, fault):
    with rpc(sendrawtransaction=code) as url, connect(tmp_path, url) as core, pytest.raises(fault):
        core.send(b"\x00")


def test_a_package_is_taken_only_if_the_node_reports_success(tmp_path):
    with rpc() as url, connect(tmp_path, url) as core:
        core.offer_package(b"\x01", b"\x02")
        with pytest.raises(NotTaken, match="transaction failed"):
            core.offer_package(b"\x02", b"\x01")


def test_the_least_rate_is_the_mempools(tmp_path):
    with rpc() as url, connect(tmp_path, url) as core:
        assert core.least_rate_kvb() == 4_000
    with rpc(getmempoolinfo=-32601) as url, connect(tmp_path, url) as core:
        assert core.least_rate_kvb() == 0


def test_an_onion_service_is_reached_through_the_proxy(tmp_path):
    name = "a" * 56 + ".onion"
    with (
        rpc() as url,
        proxy({name: int(url.rpartition(":")[2])}) as tor,
        connect(tmp_path, f"http://{name}:8332", connector=Connector(tor.where)) as core,
    ):
        assert core.follow().height == 200
        assert set(tor.asked) == {f"{name}:8332"}
