# tier: all
"""A computer that has only a node runs the money commands through the first device, with the same results."""

import json

import pytest
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.counter import Counter
from worlds.homely import AT_NODE, PASS
from worlds.paper_money import Pocket, a_home
from worlds.spends import RESCUE

from assent._client.datadir.held_programs import Hold, HoldReason
from assent.cli.commands import run
from assent.node import Node
from cluster.admin.sessions import Sessions
from cluster.errors import Refused, Waiting
from cluster.protocol.messages.wallet_relay import WalletRelayReply
from cluster.protocol.requests.service.phone_requests import read_phone_request, write_result
from cluster.protocol.requests.service.wallet_payloads import (
    AddressTaken,
    ConfirmDraft,
    DraftBump,
    DraftCancel,
    DraftTransfer,
    GetStanding,
    Payee,
    TakeAddress,
)
from taproot import Network, WalletPath, script_to_address

OTHER = script_to_address(RESCUE, Network.REGTEST)
RENT = ("pay", MINER, "5_000sat")


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("home"))


class Partner:
    """Runs commands at node0. `reply` stands for the coordinator's call to the service."""

    def __init__(self, pocket, patch):
        self.pocket, self.counter, self.world, self.said = pocket, Counter(pocket), pocket.home.world, ""
        self.reply, poll = self.honest, Node.wallet_call
        patch.setattr(Node, "wallet_call", lambda node, call_id: self._serve() or poll(node, call_id))
        patch.setattr(
            "assent._client.relayed.connection.shares_a_client", lambda datadir: datadir.root.name == "node0"
        )
        for name in (
            "paying._OVERRUN_S",
            "paying._LOOK_EVERY_S",
            "connection._ACKNOWLEDGE_S",
            "reading._RECEIPTS_S",
        ):
            patch.setattr(f"assent._client.relayed.{name}", 0)

    def honest(self, question):
        answer = self.counter.wallet_service.answer(question)
        self.counter.carries()
        return WalletRelayReply("answered", answer)

    def lies(self, kind, result_of):
        """Answer each request of this kind with `result_of(request)`, signed by the first device."""

        def reply(question):
            wish = read_phone_request(question, self.world.roster)[1].wish
            if not isinstance(wish, kind):
                return self.honest(question)
            result = result_of(wish)
            if isinstance(result, WalletRelayReply):
                return result
            return WalletRelayReply(
                "answered", write_result(result, question, self.world.keys["client"].identity())
            )

        self.reply = reply

    def _serve(self):
        world = self.world
        world.run(ms=100)
        for message in world.coordinator.wallet_requests.take_new():
            reply = self.reply(message.body.request)
            world.perform(
                "coord", world.coordinator.answer_wallet_request(message, reply, world.now, world.entropy())
            )
        world.run(ms=100)

    def __call__(self, *words, fails=0, passphrase=PASS):
        self.pocket.capsys.readouterr()
        more = (*passphrase, "--wait", "0s") if words[0] in {"pay", "bump", "cancel"} else ()
        code = run([*words, *AT_NODE, "--json", *more])
        out, self.said = self.pocket.capsys.readouterr()
        assert code == fails, (out, self.said)
        return json.loads(out)


@pytest.fixture
def partner(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(100_000, 100_000, 100_000)
    monkeypatch.setattr("worlds.homely.Sessions", lambda owner, *client: Sessions(owner))
    with home.running():
        yield Partner(pocket, monkeypatch)


def test_the_partner_sees_what_the_first_device_sees(partner):
    partner.pocket(*RENT)
    partner.pocket.fault = Waiting("for an owner")
    partner.pocket("pay", OTHER, "150_000sat", fails=5)
    assert partner("balance")["reserved_sats"] > 0
    for command in ("balance", "history", "payments"):
        assert partner(command) == partner.pocket(command)
        assert "reading the chain here" not in partner.said


def test_a_payment_is_made_once_and_a_script_can_tell(partner):
    paid = partner(*RENT, "--note", "January", "--fee", "2sat/vB")
    assert (paid["outcome"], paid["sent_sats"], paid["payment"]["device"]) == ("paid", 5_000, "node0")
    assert [txid[::-1].hex() for txid in partner.pocket.node.pool] == [paid["txid"]]
    repeat = partner(*RENT)
    assert {**repeat, "verdicts": []} == partner.pocket(*RENT)
    assert repeat["outcome"] == "already_paid"
    for _ in range(6):
        partner.pocket.node.confirm()
    late = partner(*RENT, fails=11)
    assert (late["outcome"], late["payment"]["id"]) == ("already_paid", paid["payment"]["id"])
    assert partner(*RENT, "--key", "february")["outcome"] == "paid"
    assert partner("pay", OTHER, "5_000sat", "--key", "february", fails=2)["error"]["code"] == "key-reused"


def test_the_partner_is_told_which_commands_need_the_first_device(partner):
    def printed(*words):
        assert run([*words, *AT_NODE]) == 0
        return partner.pocket.capsys.readouterr().out

    for option in (("--offline",), ("--expires", "3d"), ("--queue",)):
        assert partner(*RENT, *option, fails=3)["error"]["code"] == "wrong-role"
    partner.pocket.fault = Waiting("for an owner")
    waiting = partner.pocket("pay", OTHER, "7_000sat", fails=5)["payment"]["id"]
    assert f"`assent cancel {waiting[:12]}` on the first device" in printed("payments", waiting)


@pytest.mark.parametrize("pay", [RENT, ("pay", "--all", MINER)])
def test_the_partner_raises_the_fee_of_its_own_payment(partner, pay):
    assert partner("bump", fails=2)["error"]["code"] == "no-unconfirmed-payment"
    paid = partner(*pay, "--fee", "2sat/vB")
    if "--all" in pay:
        assert partner("bump", "--fee", "9sat/vB", fails=2)["error"]["code"] == "bump-lowers-amount"
    bumped = partner("bump", "--fee", "9sat/vB", "--from-amount")
    assert bumped["fee_sats"] > 4 * paid["fee_sats"]
    assert partner("bump", paid["payment"]["id"][:12], "--fee", "9sat/vB")["txid"] == bumped["txid"]
    assert [txid[::-1].hex() for txid in partner.pocket.node.pool] == [bumped["txid"]]


def test_the_partner_bumps_neither_another_devices_payment_nor_into_another_one(partner):
    other = partner.pocket("pay", OTHER, "7_000sat", "--fee", "2sat/vB")["payment"]["id"]
    assert partner("bump", other, "--fee", "9sat/vB", fails=4)["error"]["code"] == "not-own-payment"
    partner(*RENT, "--fee", "2sat/vB")

    def another(wish):
        psbt = partner.counter(DraftTransfer((Payee(OTHER, 9_000),), rate_kvb=9_000), "node0").psbt
        return replace(partner.counter(wish, "node0"), psbt=psbt)

    partner.lies(DraftBump, another)
    assert partner("bump", "--fee", "9sat/vB", fails=4)["error"]["code"] == "bump-unverified"


def test_several_payees_or_all_funds(partner):
    assert partner(*RENT, OTHER, "7_000sat")["sent_sats"] == 12_000
    assert partner("pay", "--all", OTHER)["outcome"] == "paid"
    assert partner("balance")["available_sats"] == 0


def test_a_waiting_payment_is_pending_and_can_be_withdrawn(partner):
    partner.pocket.fault = Waiting("for an owner")
    assert partner(*RENT, fails=5)["outcome"] == "pending"
    withdrawn = partner("cancel")
    assert (withdrawn["outcome"], withdrawn["payment"]["status"]) == ("not_paid", "withdrawn")
    assert "no receipt yet from node0, node1" in partner.said
    assert partner("balance")["available_sats"] == 300_000
    partner("cancel", fails=2)


def test_a_refused_payment_is_not_paid(partner):
    partner.pocket.fault = Refused("refused by node1")
    refused = partner(*RENT, fails=4)
    assert (refused["outcome"], refused["payment"]["reason"]) == ("not_paid", "refused")


def test_a_signed_payment_is_cancelled_unless_it_is_mined(partner):
    partner(*RENT)
    assert partner("cancel")["payment"]["status"] == "cancelling"
    second = partner("pay", OTHER, "7_000sat")["payment"]["id"]
    partner.pocket.node.confirm()
    assert partner("cancel", second, fails=11)["outcome"] == "already_paid"


def test_nothing_starts_without_the_passphrase(partner):
    assert partner(*RENT, passphrase=("--passphrase-file", "bad"), fails=7)["outcome"] == "not_paid"
    assert partner(*RENT, passphrase=(), fails=2)["error"]["code"] == "passphrase-required"
    assert partner(*RENT, "--dry-run", passphrase=())["fee_sats"] > 0
    assert partner("payments")["payments"] == []


def test_an_unlocked_terminal_needs_no_passphrase_until_it_is_locked(partner, monkeypatch):
    node = Node(partner.pocket.home.datadir)
    monkeypatch.setattr("assent._client.relayed.connection.stored_token", lambda datadir: b"token")
    node.unlock(b"token", 600_000, partner.world.keys["node0"].identity().sign)
    assert partner(*RENT, passphrase=())["outcome"] == "paid"
    node.lock()
    assert partner("cancel", passphrase=(), fails=2)["error"]["code"] == "passphrase-required"


@pytest.mark.parametrize(
    ("change", "fails", "code"),
    [
        ({"payees": (Payee(OTHER, 5_000),)}, 8, "draft-mismatch"),
        ({"payees": (Payee(MINER, 50_000),)}, 8, "draft-mismatch"),
        ({"rate_kvb": 200_000}, 4, "draft-fee-too-high"),
    ],
)
def test_another_draft_than_the_one_typed_is_not_confirmed(partner, change, fails, code):
    partner.lies(DraftTransfer, lambda wish: partner.counter(replace(wish, **change), "node0"))
    assert partner(*RENT, "--fee", "2sat/vB", fails=fails)["error"]["code"] == code
    assert partner("payments")["payments"] == []


@pytest.mark.parametrize(
    ("kind", "reply"),
    [
        (ConfirmDraft, WalletRelayReply("timeout")),
        (ConfirmDraft, AddressTaken(0)),
        (GetStanding, WalletRelayReply("timeout")),
    ],
)
def test_an_unanswered_confirmation_is_never_called_unpaid(partner, kind, reply):
    partner.lies(kind, lambda wish: partner.counter(wish, "node0") and reply)
    lost = partner(*RENT, fails=7)
    assert lost["outcome"] == "pending" and "may have been sent" in lost["error"]["text"]
    partner.reply = partner.honest
    partner(*RENT)
    assert len(partner("payments")["payments"]) == 1


def test_an_address_is_new_and_derived_here(partner):
    mine, theirs = partner("receive", "--label", "salary"), partner.pocket("receive")
    assert mine["address"] == partner.pocket.wallet.public.address(WalletPath(0, mine["index"]))
    assert (theirs["index"], theirs.keys()) == (mine["index"] + 1, mine.keys())
    partner.lies(TakeAddress, lambda wish: AddressTaken(2**30))
    assert partner("receive", fails=2)["error"]["code"] == "index-beyond-gap"


def test_a_theft_does_not_hide_that_an_address_is_from_an_old_copy(partner, monkeypatch):
    hold = Hold("vault", HoldReason.UNRECORDED_SPEND)
    monkeypatch.setattr("assent._client.addresses.addresses.hold_of", lambda *_: hold)
    monkeypatch.setattr("assent._client.addresses.addresses._theft", lambda *_: "a node was stolen")
    partner("receive")
    assert "stolen" in partner.said
    assert "old copy" in partner.said


def test_beside_a_coordinator_of_another_release_the_node_reads_the_chain_itself(partner, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("cluster.coordinator.coordinator.RELEASE_ID", (7).to_bytes(32))
        partner.world.run(ms=6_000)
        assert partner(*RENT, fails=7)["error"]["code"] == "upgrade-needed"
        assert partner("balance")["ready_sats"] == 300_000
        assert "upgrade" in partner.said
    partner.world.run(ms=6_000)
    assert partner(*RENT)["outcome"] == "paid"


def test_a_paid_key_is_not_called_not_paid_while_the_first_device_is_off(partner):
    partner(*RENT, "--key", "rent")
    assert partner("pay", "nobody", "5000sat", "--key", "rent", fails=2)["outcome"] is None
    partner.reply = lambda question: WalletRelayReply("no-service")
    assert partner(*RENT, "--key", "rent", fails=7)["outcome"] is None
    assert partner(*RENT, fails=7)["outcome"] is None


def test_a_cancellation_of_other_coins_is_not_confirmed(partner):
    rent, other = partner(*RENT)["payment"]["id"], partner("pay", OTHER, "7_000sat")["payment"]["id"]
    shown = partner.counter(DraftCancel(rent), "node0").payment
    partner.lies(
        DraftCancel, lambda wish: replace(partner.counter(DraftCancel(other), "node0"), payment=shown)
    )
    assert partner("cancel", rent, fails=4)["error"]["code"] == "cancel-unverified"
    assert {payment["status"] for payment in partner("payments")["payments"]} == {"broadcast"}


def test_the_owner_names_the_client_that_this_computer_asks(partner):
    assert partner("client", "use", "nobody", "--yes", fails=2)["error"]["code"] == "unknown-member"
    assert partner("client", "use") == partner("client", "use", "client", "--yes") == {"client": "client"}
    file = partner.pocket.home.datadir.path / "chosen-client"
    file.write_text(file.read_text().replace("client", "removed"))
    try:
        assert partner(*RENT, fails=7)["error"]["code"] == "no-serving-client"
    finally:
        file.unlink()
