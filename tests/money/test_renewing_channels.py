# tier: all
"""`assent channel renew` against a real host and members."""

import re
import shutil
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.bolt_peer import BoltPeer
from worlds.channel_client import Purse, lay_down
from worlds.channel_savings import Saver, Unopened
from worlds.channels import ADDRESS, SATS
from worlds.forwarding import send_terms
from worlds.homely import PASS
from worlds.mainnet_channels import MainnetCluster
from worlds.nested import fresh
from worlds.two_channels import ManyChannels

from assent._client.channels.host_link import HostLink
from assent._client.channels.opening import books, opening
from assent._client.channels.opening.funding import Funding
from assent._client.channels.renewal import renewing
from assent._client.channels.successors.finding import funding_ids
from assent.cli.commands import run
from cluster.errors import ChainError, PeerError, Refused, UsageError, Waiting
from cluster.features.channels.host.receiving.invoices import Invoices
from cluster.features.channels.protocol.clients.books import ReserveBook
from cluster.features.channels.protocol.clients.requests import HostedChannel, OpenChannel
from cluster.protocol.requests.service.channel_results import ChannelPhase
from cluster.signer.node.owner_commands import Freeze
from lightning.dealing import Book, deal
from lightning.log.state import State
from lightning.log.tags import Tag
from lightning.wire import messages as wire
from policy.judging.lightning.channel_tags import DEALER
from policy.judging.lightning.channels import Violation

WAITS = Waiting.exit_code


class Renewer(Saver):
    def words(self, *options):
        return "renew", self.old[:8], "--fee", "2sat/vB", "--wait", "0s", *options

    def renew(self, *options, fails=0):
        result = self.channel(*self.words(*options), fails=fails)
        return result | result.get("error", {})

    def confirm(self, *, terms=True):
        """Make the newest channel work, and return its id."""
        self.mine()
        self.cluster.confirm()
        self.skip(0)
        if terms:
            send_terms(self.cluster)
        return self.cluster.channel_id.hex()

    def peer_opens(self, sats=SATS):
        self.cluster.peer.open(sats, 0)
        self.cluster.wait(lambda: self.cluster.blocks.mempool)

    def listed(self):
        return self.printed("channel", "list", *PASS)

    def phases(self):
        return [each.phase.value for each in self.cluster.status().channels]


@pytest.fixture
def empty(tmp_path, monkeypatch, capsys):
    cluster = lay_down(tmp_path, monkeypatch, Unopened)
    cluster.peer = ManyChannels(cluster.peer)
    user = Renewer(cluster, tmp_path, monkeypatch, capsys)
    user.earn(cluster.wallet, 5_000_000)
    cluster.upload(0)
    cluster.run(ms=6_000)
    return user


@pytest.fixture
def ours(empty):
    empty.open()
    empty.old = empty.confirm()
    empty.earn(empty.cluster.wallet, 600_000)
    return empty


@pytest.fixture
def theirs(empty):
    empty.earn(empty.cluster.wallet, 600_000)
    empty.cluster.connect()
    empty.peer_opens()
    empty.old = empty.confirm()
    return empty


def test_the_old_channel_closes_once_its_successor_works_and_its_payments_have_ended(ours):
    cluster, side = ours.cluster, ours.cluster.peer.sides[-1]
    cluster.pay_invoice(cluster.peer_invoice(40_000_000)[0])
    side.network.is_holding = True
    ours("pay", cluster.peer_invoice(5_000_000)[0], "--yes", "--wait", "0s", fails=WAITS)
    successor = ours.renew("0.015", "BTC", fails=WAITS)["successor"]
    assert ours.said.index("can receive about 0sat; now it can receive 30_000sat") < ours.said.index(
        "dealing"
    )
    assert ours.renew("0.012btc", fails=UsageError.exit_code)["code"] == "conflicting-options"
    assert ours.renew(fails=WAITS)["successor"] == successor and ours.phases() == ["open", "pending"]
    assert "--again" not in ours.said
    assert "book of 9 bits" in ours.renew("--bits", "10", fails=UsageError.exit_code)["text"]
    ours.confirm()
    ours.renew(fails=WAITS)
    assert not cluster.blocks.mempool
    side.release()
    done = ours.renew()
    assert done["old"]["closing_txid"] and (done["new"]["id"], done["new"]["sats"]) == (successor, 1_500_000)
    ours.mine()
    cluster.run(ms=2_000)
    assert "is closed, and its successor" in ours.printed("channel", *ours.words("--again"), *PASS)
    assert "once the channel is open" not in ours.said and "assent backup show" in ours.said
    text = ours.renew("0.05btc", fails=UsageError.exit_code)["text"]
    assert f"channel {ours.old[:12]} already" in text and f"renew {successor[:12]}" in text
    assert ours.phases() == ["closed", "open"] and "replace" not in ours.listed()


def test_an_interruption_at_each_step_leads_to_one_book_and_one_successor(ours, monkeypatch):
    def interrupt(owner, name):
        def stop(*_, **__):
            raise KeyboardInterrupt

        with monkeypatch.context() as patch:
            patch.setattr(owner, name, stop)
            ours.renew(fails=130)

    interrupt(books, "finish")
    interrupt(books, "upload_book")
    monkeypatch.delattr(books, "deal_into")
    interrupt(opening._Opener, "_negotiate")
    interrupt(opening._Opener, "_await")
    interrupt(Funding, "hold")
    interrupt(opening._Opener, "_certify")
    interrupt(opening, "release")
    interrupt(opening, "_pay")
    interrupt(renewing._Renewer, "_wait")
    ours.confirm()
    interrupt(renewing, "close_channel")
    interrupt(renewing, "Renewed")
    ours.renew()
    assert ours.phases() == ["closing", "open"] and len(ours.sent) == 2


def test_neither_a_host_that_hides_the_successor_nor_another_client_gets_a_second(ours, monkeypatch):
    cluster, before = ours.cluster, ours.cluster.status()
    successor = ours.renew("0.015btc", fails=WAITS)["successor"]
    with monkeypatch.context() as patch:
        patch.setattr(HostLink, "ask", lambda *_: before)
        assert ours.renew(fails=PeerError.exit_code)["code"] == "channel-forgotten"
    rival = bytes.fromhex(successor)[:16] + fresh()[:16]
    assert cluster.ask(OpenChannel(cluster.peer.node_id, ADDRESS, SATS, 1), rival).refused.tag == Tag.ONCE
    shutil.rmtree("client")
    shutil.copytree("made", "client")
    assert ours.renew(fails=WAITS)["successor"] == successor
    assert ours.phases() == ["open", "pending"]


def test_a_late_approval_goes_on_and_a_cancelled_successor_is_replaced(ours):
    first = ours.renew("0.03btc", fails=WAITS)["successor"]
    listed = ours.listed()
    assert f"replaced by {first[:12]}" in listed and f"replaces {ours.old[:12]}" in listed
    assert "funding is not sent yet" in listed and "book: 9 bits, for about 127 more payments" in listed
    assert f"to renew {ours.old[:12]}" in str(
        ours("payments", first[:12], "--wallet", ours.cluster.wallet.charter.name)
    )
    assert ours.renew("--cancel", fails=UsageError.exit_code)["code"] == "channel-pending"
    ours.channel("close", first, "--wait", "0s")
    assert "lncli abandonchannel" in ours.said
    second = ours.renew("0.025btc", fails=WAITS)["successor"]
    assert len(ours.sent) == 1
    ours.approve()
    ours.renew(fails=WAITS)
    assert ours.confirm() == second == ours.renew()["new"]["id"]
    assert ours.phases() == ["closing", "failed", "open"]


def test_a_successor_that_fails_or_closes_leaves_the_old_channel_open(ours):
    first = ours.cluster.peer.sides[0]
    usual, first.limits = first.limits, replace(first.limits, delay=5_000)
    assert "stays open" in ours.renew(fails=Refused.exit_code)["text"]
    first.limits = usual
    ours.renew(fails=WAITS)
    ours.channel("close", ours.confirm(), "--fee", "2sat/vB", "--wait", "0s")
    assert ours.renew(fails=Refused.exit_code)["code"] == "channel-ended"
    assert "not yet confirmed" in ours.renew("--again", fails=WAITS)["text"]
    ours.mine()
    ours.skip(6)
    ours.cluster.run(ms=2_000)
    for _ in range(2):
        ours.renew("--again", fails=WAITS)
    assert ours.phases() == ["open", "closed", "pending"]


def test_what_rules_a_successor_out_is_said_before_any_dealing(ours, monkeypatch):
    monkeypatch.delattr(books, "deal_into")
    assert "--from WALLET" in ours.renew("0.05btc", fails=ChainError.exit_code)["text"]
    assert "reserve of 340_436sat" in ours.renew("4590000sat", fails=Refused.exit_code)["text"]
    assert (
        "book_bits: 21"
        in ours.renew("0.05btc", "--payments-a-day", "10,000", fails=Refused.exit_code)["text"]
    )
    assert "ID and then" in ours.channel("renew", "0.02", "BTC", fails=UsageError.exit_code)["error"]["text"]
    with monkeypatch.context() as patch:
        patch.setattr("policy.judging.lightning.channels.total_cap", lambda *_: 1_500_000)
        assert "counts beside its successor" in ours.renew(fails=Refused.exit_code)["text"]
    with monkeypatch.context() as patch:
        patch.setattr("policy.judging.lightning.channels._dealer", lambda *_: [Violation(DEALER, "reworded")])
        assert "counts beside its successor" in ours.renew(fails=Refused.exit_code)["text"]
    assert ours.phases() == ["open"]


def test_a_wallet_with_one_coin_is_told_the_small_one_that_the_old_channel_needs_meanwhile(empty):
    empty.open()
    empty.old = empty.confirm()
    assert "larger channel" in empty.renew("500sat", fails=Refused.exit_code)["text"]
    [sats] = re.findall(r"separate coin of (\w+)sat", empty.renew(fails=Refused.exit_code)["text"])
    empty.earn(empty.cluster.wallet, int(sats))
    assert empty.renew(fails=WAITS)["successor"]


class BesideTheHost(MainnetCluster):
    user = "coord-client"

    def __init__(self):
        super().__init__()
        self.cap(3 * SATS).trust_all_dealers().linked()


def test_on_mainnet_a_client_beside_the_host_names_the_book_and_goes_on_once_it_is_there(
    tmp_path, monkeypatch, capsys
):
    cluster = lay_down(tmp_path, monkeypatch, BesideTheHost)
    user = Purse(cluster, tmp_path, monkeypatch, capsys)
    renew = "channel", "renew", cluster.channel.id.hex(), "--bits", "10", "--wait", "0s", *PASS
    cluster.upload(1)
    error = user(*renew, fails=Refused.exit_code)["error"]
    assert error["code"] == "channels-on-mainnet" and "`--bits 10`" in error["text"]
    dealer, key = cluster.seats["client"].identity, cluster.group.key
    book = Book.read(deal("mainnet", key, 10, dealer.public, dealer.sign, fresh()), "mainnet", key)
    cluster.books[book.header.id] = book
    user(*renew, fails=WAITS)
    assert cluster.status().reserved_books == (ReserveBook(book.header.id, cluster.peer.node_id),)


def test_the_peer_funds_the_successor_of_its_channel_and_older_invoices_are_waited_for(theirs):
    early = theirs("invoice", "create", "5000sat")
    assert "--local_amt 2000000" in theirs.renew("0.02btc", fails=WAITS)["peer_command"]
    assert "about 1_972_780sat" in theirs.said
    theirs.peer_opens(1_500_000)
    successor = theirs.confirm(terms=False)
    assert "give 1_500_000sat as AMOUNT" in theirs.renew(fails=WAITS)["text"]
    assert "cannot be paid yet" in theirs.renew("1_500_000sat", fails=WAITS)["text"]
    send_terms(theirs.cluster)
    theirs("invoice", "create", "6000sat")
    text = theirs.renew("--wait", "4s", fails=WAITS)["text"]
    assert f"1 open invoice ({early['payment_hash'][:12]})" in text and "assent invoice cancel" in text
    side = theirs.cluster.peer.sides[-2]
    side.pay(early["invoice"], theirs.cluster.blocks.tip + 147)
    theirs.cluster.wait(lambda: side.is_quiet)
    assert theirs.renew()["new"]["id"] == successor and not theirs.sent
    assert "only through other channels" in theirs.said


def test_an_invoice_for_which_the_old_channel_has_no_room_is_not_waited_for(theirs):
    cluster = theirs.cluster
    [old] = theirs.channel("list")["channels"]
    room_sats = old["receivable_msat"] // 1000
    theirs("invoice", "create", f"{room_sats}sat")
    cluster.be_paid(cluster.invoice(50_000_000), 50_000_000)
    theirs.renew(fails=WAITS)
    theirs.peer_opens(old["sats"])
    successor = theirs.confirm()
    assert theirs.renew()["new"]["id"] == successor
    assert "give a payer who finds no route a new invoice" in theirs.said


def test_the_invoices_of_another_client_are_waited_for_until_they_expire(theirs, monkeypatch):
    cluster, add = theirs.cluster, Invoices.add

    def invoice_of_another(life):
        shutil.copytree("client", "before")
        with monkeypatch.context() as patch:
            patch.setattr(Invoices, "add", lambda self, asked, _: add(self, asked, b"o" * 32))
            theirs("invoice", "create", "5000sat", "--expires", life)
        shutil.rmtree("client")
        shutil.move("before", "client")

    monkeypatch.setattr("cluster.features.channels.host.receiving.hints._EXPIRY_STEP_S", 10)
    invoice_of_another("2m")
    theirs.renew(fails=WAITS)
    theirs.peer_opens()
    theirs.confirm()
    invoice_of_another("1h")
    assert "another client's invoices" in theirs.renew(fails=WAITS)["text"]
    cluster.run(ms=130_000)
    assert theirs.renew()["old"]["closing_txid"]


def test_a_peers_channel_replaces_only_one_channel_and_only_if_it_is_new(theirs):
    theirs.cluster.upload(1)
    theirs.peer_opens()
    first, second = theirs.old, theirs.confirm()
    for theirs.old in (second, first):
        assert theirs.renew(fails=WAITS)["successor"] is None
    theirs.peer_opens()
    assert theirs.confirm() == theirs.renew()["new"]["id"]
    theirs.old = second
    assert theirs.renew(fails=WAITS)["successor"] is None


def test_we_can_fund_the_successor_of_a_peers_channel(theirs):
    assert theirs.renew("--funder", "us", fails=UsageError.exit_code)["code"] == "invalid-endpoint"
    theirs.channel("address", theirs.old, ADDRESS)
    theirs.renew("--funder", "us", fails=WAITS)
    assert "about 0sat" in theirs.said
    assert theirs.confirm() == theirs.renew()["new"]["id"]


def test_nothing_happens_unless_the_user_confirms(ours, monkeypatch):
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.prompt", lambda *_, **__: "no")
    for funder in ("us", "peer"):
        ours.printed("channel", *ours.words("--funder", funder), fails=Refused.exit_code)
    assert ours.phases() == ["open"] and not ours.cluster.status().books
    ours.printed("channel", *ours.words("--yes"), fails=WAITS)
    assert ours.phases() == ["open", "pending"]


def test_a_closed_channel_gets_a_successor_only_on_request(ours):
    ours.channel("close", ours.old, "--fee", "2sat/vB", "--wait", "0s")
    ours.mine()
    ours.cluster.run(ms=2_000)
    assert "is closed" in ours.renew(fails=Refused.exit_code)["text"] and ours.phases() == ["closed"]
    ours.renew("--again", fails=WAITS)
    assert "no longer open" in ours.said and "returns to the wallet" not in ours.said


def refuse(peer, offer):
    peer.outbox.append(wire.Error(offer.channel_id, b"Number of pending channels exceed maximum"))


def test_a_peers_refusal_uses_no_book_of_a_renewal_or_of_a_retry(ours, monkeypatch):
    monkeypatch.setattr(BoltPeer, "_on_OpenChannel", refuse)
    assert "lncli abandonchannel" in ours.renew(fails=PeerError.exit_code)["text"]
    assert ours.phases() == ["open"] and "dealing" not in ours.said
    for _ in range(2):
        ours.open(sats=500_000, fails=PeerError.exit_code)
    assert ours.phases() == ["open", "failed"]


def test_a_large_book_is_kept_if_the_peer_starts_to_refuse_while_it_is_dealt(empty, monkeypatch):
    def deal_slowly(*given, deal_into=books.deal_into):
        deal_into(*given)
        monkeypatch.setattr(BoltPeer, "_on_OpenChannel", refuse)

    monkeypatch.setattr(books, "deal_into", deal_slowly)
    monkeypatch.setattr(books, "DEFAULT_BITS", 9, raising=False)
    for _ in range(2):
        empty.open("--bits", "10", fails=PeerError.exit_code)
    assert not empty.phases() and sorted(book.bits for book in empty.cluster.status().books) == [9, 10]


def test_a_plain_opening_with_a_ready_book_makes_one_offer(empty, monkeypatch):
    monkeypatch.setattr(books, "DEFAULT_BITS", 8)
    words = *empty.opening()[:3], "--fee", "2sat/vB", "--wait", "0s"
    empty.cluster.upload(1)
    with monkeypatch.context() as patch:
        patch.setattr(BoltPeer, "_on_OpenChannel", refuse)
        empty.channel(*words, fails=PeerError.exit_code)
    offers, take = [], BoltPeer._on_OpenChannel
    monkeypatch.setattr(BoltPeer, "_on_OpenChannel", lambda *given: offers.append(take(*given)))
    empty.channel(*words)
    assert len(offers) == 1 and sorted(empty.phases()) == ["failed", "pending"]


def test_a_renewal_leaves_the_book_of_another_peer(ours):
    ours.cluster.upload(1)
    [kept] = ours.cluster.status().books
    ours.cluster.ask(ReserveBook(kept.id, b"\2" * 33))
    ours.renew(fails=WAITS)
    assert ours.cluster.status().books == (kept,)


@pytest.mark.parametrize("funder", ["us", "peer"])
def test_a_renewal_keeps_its_amount_funder_and_book_until_it_is_cancelled(ours, monkeypatch, funder):
    def stop(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(books, "deal_into", stop)
    monkeypatch.setattr(books, "cores", lambda: 1, raising=False)
    ours.renew("0.015btc", "--funder", funder, "--payments-a-day", "1000", fails=130)
    ours.renew("5btc", fails=Refused.exit_code)
    assert "about 494" not in ours.said
    ours.renew(fails=130)
    assert "successor of 1_500_000sat" in ours.said and ("you fund a" in ours.said) == (funder == "us")
    assert "18 bits" in ours.said and "about 4 minutes" in ours.said
    assert "no successor yet" in ours.listed()
    ours.renew("--cancel")
    assert "renew" not in ours.listed()
    ours.renew(fails=130)
    assert "you fund a successor of 1_000_000sat" in ours.said and "9 bits" in ours.said


def test_the_figures_count_an_open_successor_once(theirs):
    theirs("invoice", "create", "5000sat")
    theirs.renew("0.02btc", fails=WAITS)
    theirs.peer_opens(1_500_000)
    successor, listing = theirs.confirm(), theirs.channel("list")
    now, then = (each["receivable_msat"] // 1000 for each in (listing, listing["channels"][-1]))
    for _ in range(2):
        theirs.renew("0.015btc", fails=WAITS)
        assert f"about {then:_}sat; now it can receive {now:_}sat" in theirs.said
    assert f"replaced by {successor[:12]}" in theirs.listed()


def lie_once(monkeypatch, lie):
    """Have the host change its next status."""
    ask, lies = HostLink.ask, [lie]
    monkeypatch.setattr(HostLink, "ask", lambda *given: lies.pop()(ask(*given)) if lies else ask(*given))


def claiming(*phases):
    def lie(status):
        pairs = zip(status.channels, phases, strict=True)
        return replace(status, channels=tuple(replace(each, phase=phase) for each, phase in pairs))

    return lie


@pytest.mark.parametrize("hides_old", [False, True])
def test_a_host_that_invents_a_successor_chooses_neither_amount_nor_peer(ours, monkeypatch, hides_old):
    with ours.opened() as (_, wallet):
        funding = Funding(wallet, ours.cluster.peer.node_id, 1_900_000)
        invented = funding.channel_id(next(funding_ids(SimpleNamespace(id=ours.old))))

    def lie(status):
        listed = HostedChannel(invented, funding.peer, funding.amount_sats, True, ChannelPhase.NEGOTIATING)
        status = replace(status, state=State(), certificate=None) if hides_old else status
        return replace(status, channels=(*status.channels, listed))

    lie_once(monkeypatch, lie)
    ours.renew("--bits", "9", fails=Refused.exit_code if hides_old else WAITS)
    assert [each.sats for each in ours.cluster.status().channels] == [SATS] * (1 if hides_old else 2)


def test_a_host_that_calls_channels_closed_gets_no_second_funding(ours, monkeypatch):
    ours.renew("--again", fails=WAITS)
    ours.confirm()
    ours.earn(ours.cluster.wallet, 2_000_000)
    lie_once(monkeypatch, claiming(ChannelPhase.OPEN, ChannelPhase.CLOSED))
    ours.renew("--again", fails=WAITS)
    assert ours.phases() == ["open", "open"]


def test_a_host_that_calls_channels_closed_gets_no_close(ours, monkeypatch):
    ours.renew(fails=WAITS)
    lie_once(monkeypatch, claiming(ChannelPhase.CLOSED, ChannelPhase.CLOSED))
    ours.renew(fails=Refused.exit_code)
    assert ours.phases() == ["open", "pending"]


def test_an_amount_is_remembered_only_once_its_move_is_confirmed(ours, monkeypatch):
    def stop(*_, **__):
        raise KeyboardInterrupt

    ours.earn(ours.cluster.savings, 9_000_000)
    words = "channel", *ours.words("0.05btc", "--from", "vault")
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr("click.prompt", stop)
    ours.printed(*words, fails=130)
    assert "from wallet vault" in ours.said and "renew" not in ours.listed()
    monkeypatch.setattr("click.prompt", lambda *_, **__: "yes")
    ours.printed(*words, fails=WAITS)
    assert "no successor yet" in ours.listed()


def test_a_cancelled_renewal_says_that_its_open_successor_still_counts_and_a_freeze_holds_the_close(ours):
    ours.renew(fails=WAITS)
    successor = ours.confirm()[:12]
    assert successor in ours.printed("channel", *ours.words("--cancel"), *PASS)
    for name in ours.cluster.node_names:
        ours.cluster.answer(name, Freeze(ours.cluster.wallet.wallet_id))
    assert "frozen" in ours.renew(fails=Refused.exit_code)["text"]
    assert f"successor {successor}" in ours.said and "you fund a" not in ours.said
    assert ours.phases() == ["open", "open"] and f"replaced by {successor}" in ours.listed()


@pytest.mark.parametrize("end", ["renew", "cancel", "close"])
def test_doctor_shows_an_unfinished_renewal_without_a_passphrase_or_a_service(theirs, end):
    def is_shown():
        run(["doctor", "--datadir", "client"])
        return f"assent channel renew {theirs.old[:12]}" in " ".join(
            "".join(theirs.capsys.readouterr()).split()
        )

    theirs.renew(fails=WAITS)
    assert is_shown()
    if end == "renew":
        theirs.peer_opens()
        theirs.confirm()
        theirs.renew()
    elif end == "cancel":
        theirs.renew("--cancel")
    else:
        theirs.channel("close", *theirs.words()[1:])
    assert not is_shown()
