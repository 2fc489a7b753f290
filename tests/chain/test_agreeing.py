"""Several chain backends combined into one that requires them to agree."""

from dataclasses import replace

import pytest
from worlds.paper_chain import PaperChain

from chain.agreeing import CrossChecked
from chain.headed import Server
from chain.source import ChainFault, NoEvidence, NotTaken

SCRIPT = b"\x51\x20" + b"\x07" * 32


@pytest.mark.parametrize("order", [1, -1])
def test_the_witnesses_of_a_whole_block_win_over_a_servers(order):
    node, server = PaperChain(), PaperChain()
    tx = node.tx([], [(SCRIPT, 1_000)])
    node.mine([node.tx([], [], minted=True), tx])
    server.mine([replace(tx, raw=b"stripped")])
    [(_, transactions)] = CrossChecked([node, server][::order]).blocks([SCRIPT], 1, 1)
    assert transactions[1] == tx


@pytest.mark.parametrize("order", [1, -1])
def test_a_server_that_lists_the_whole_block_cannot_replace_verified_witnesses(order):
    node, server = PaperChain(), PaperChain()
    node.checks_witnesses = True
    block = node.tx([], [], minted=True), node.tx([], [(SCRIPT, 1_000)])
    node.mine(block)
    server.mine([replace(tx, raw=b"stripped") for tx in block])
    both = CrossChecked([node, server][::order])
    assert list(both.blocks([SCRIPT], 1, 1)) == [(1, block)]
    assert both.checks_witnesses
    assert not CrossChecked([server, server]).checks_witnesses


class Failing:
    sender, offer, offer_many = Server.sender, Server.offer, Server.offer_many

    def __init__(self, fault):
        self.fault = fault

    def send(self, raw):
        if self.fault is not None:
            raise self.fault("why")


@pytest.mark.parametrize(
    ("faults", "result"),
    [
        ((NotTaken, NotTaken), NotTaken),
        ((NotTaken, NoEvidence), NoEvidence),
        ((ChainFault, NoEvidence), NoEvidence),
        ((ChainFault, ChainFault), ChainFault),
    ],
)
def test_a_broadcast_needs_evidence_from_one_and_a_rejection_needs_all(faults, result):
    with pytest.raises(ChainFault) as raised:
        CrossChecked([Failing(fault) for fault in faults]).sender(is_urgent=False).send(b"")
    assert type(raised.value) is result
    CrossChecked([Failing(faults[0]), Failing(None)]).sender(is_urgent=False).send(b"")
    [fault] = CrossChecked([Failing(fault) for fault in faults]).sender(is_urgent=False).offer_many([b""])
    assert type(fault) is result
    assert CrossChecked([Failing(faults[0]), Failing(None)]).sender(is_urgent=False).offer_many(
        [b"a", b"b"]
    ) == [None, None]


@pytest.mark.parametrize(("first", "second"), [(NotTaken, NotTaken), (NoEvidence, ChainFault)])
def test_a_server_gets_further_transactions_after_a_rejection_but_not_after_a_failure(first, second):
    assert list(map(type, Failing(first).offer_many([b"a", b"b"]))) == [first, second]
