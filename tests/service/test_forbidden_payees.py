# tier: all
"""One forbidden payee fails only its own payment of a batch, and is named by its row in a file."""

import pytest
from worlds.paper_money import POLICY, a_home
from worlds.paper_queue import QueuePocket, script_of, submission

from taproot import Network, script_to_address


def address(number):
    return script_to_address(script_of(number), Network.REGTEST)


def listing(*numbers):
    return "[" + ", ".join(map(address, numbers)) + "]"


DENIED = POLICY + f"deny:\n  - {{name: blocked, when: {{pays_any: {listing(2, 4)}}}}}\n"
UNLISTED = POLICY.replace("pays_only: anyone", f"pays_only: {listing(1, 3, 5)}")


@pytest.fixture
def served(tmp_path, monkeypatch, capsys):
    def serve(policy, **others):
        pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
        for name, text in others.items():
            pocket.world.adopt(name, text)
        pocket.earn(1_000_000)
        pocket("balance")
        pocket.configure("batch_every: 5s")
        pocket.submit(*(submission(number, batch=True) for number in range(1, 6)))
        with pocket.serving():
            pocket.serve(30)
        return pocket

    return serve


@pytest.mark.parametrize("policy", [DENIED, UNLISTED], ids=["denied", "unlisted"])
def test_the_others_are_paid_once_and_never_reported_as_failed(served, policy):
    pocket = served(policy)
    assert pocket.statuses(1, 2, 3, 4, 5) == ["broadcast", "failed", "broadcast", "failed", "broadcast"]
    assert (pocket.payees(), pocket.count_requests()) == ([1, 3, 5], 2)
    assert ["failed" in pocket.story(f"w{number}") for number in (1, 2)] == [False, True]
    assert address(2) in pocket.info(2).explanation


def test_a_rule_about_the_sum_fails_the_whole_batch(served):
    pocket = served(DENIED.replace("{pays_any:", "{sent_above: 45_000sat, pays_any:"))
    assert (pocket.statuses(1, 2, 3, 4, 5), pocket.count_requests()) == (["failed"] * 5, 1)


def test_too_few_nodes_cannot_single_out_a_payee(served):
    pocket = served(POLICY.replace("sent: unlimited", "sent: 45_000sat"), node0=DENIED)
    assert (pocket.statuses(1, 2, 3, 4, 5), pocket.count_requests()) == (["failed"] * 5, 1)


@pytest.mark.parametrize("intents", ["", "intents: {from: [client]}\n"], ids=["plain", "intents"])
def test_a_forbidden_row_of_a_file_is_named_and_nothing_changes(tmp_path, monkeypatch, capsys, intents):
    policy = UNLISTED.replace("max_share: unlimited", "max_share: 10%") + intents
    pocket = QueuePocket(a_home(tmp_path, policy=policy), monkeypatch, capsys)
    pocket.earn(1_000_000)
    file, before = tmp_path / "bills.csv", pocket("balance")

    def pay(*numbers, fails=0):
        file.write_text("address,amount\n" + "".join(f"{address(n)},{n}0000sat\n" for n in numbers))
        words = ("--fee", "2sat/vB", "--key", "wages", *(["--sign-intent"] if intents else []))
        return pocket("pay", "--batch", "bills.csv", *words, fails=fails)

    refused = pay(1, 2, 3, fails=4)
    assert (refused["outcome"], pocket.payments(), pocket.count_requests()) == ("not_paid", [], 0)
    error = refused["error"]
    assert (error["kind"], error["code"]) == ("Refused", "refused-by-nodes")
    assert error["text"].startswith("bills.csv, line 3: ")
    assert [address(number) in error["text"] for number in (1, 2, 3)] == [False, True, False]
    assert (pocket.node.pool, pocket("balance")) == ({}, before)
    pay(1, 3)
    assert len(pocket.node.pool) == 1
