# tier: all
"""`assent channel open` funds only a channel that it has verified, and only once; `close` gives coins back."""

from pathlib import Path

import pytest
from msgspec.structs import replace
from worlds.btcd import MINER
from worlds.nested import number, scalar
from worlds.paper_host import PaperHost
from worlds.paper_money import Pocket, a_home

from assent._client.channels.host_reliance import HostNeeded
from assent._client.channels.opening.cancelling import tidying
from assent._client.channels.opening.funding import withdraw
from assent._client.channels.opening.verifying import check_fundable
from assent._client.channels.status.health import free_coins_sats
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving import driver
from assent.cli.common.call import Call, PassphraseSource
from assent.cli.common.output import Output
from assent.cli.money.paying import paying
from cluster.admin.signing.request_details import requester_says
from cluster.errors import Misbehaviour, Refused, Waiting
from cluster.features.channels.protocol.clients.requests import (
    CancelChannel,
    CloseChannel,
    FundChannel,
    OpenChannel,
)
from cluster.features.channels.protocol.members.orders import Refused as HostRefusal
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.bolt3.tx import Tx
from lightning.log.state import State
from lightning.log.steps import FactKind
from lightning.views import ChannelView, Ending

COIN_SATS, SATS = 3_000_000, 1_000_000
INTERRUPTED = 130


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return a_home(tmp_path_factory.mktemp("channels"), coordinators=("coord", "spare"))


@pytest.fixture
def host(home, monkeypatch, capsys):
    pocket = Pocket(home, monkeypatch, capsys)
    pocket.earn(COIN_SATS)
    host = PaperHost(pocket, monkeypatch)
    host.peer = scalar(number()).point().to_bytes()
    host.open = lambda *more, amount=f"{SATS}sat", fails=0: host(
        "open", f"{host.peer.hex()}@peer.invalid:9735", amount, "--fee", "2sat/vB", *more, fails=fails
    )
    return host


def code(result):
    return result["error"]["code"]


def assert_coins_are_free(host):
    assert not host.pocket.node.pool
    host.pocket.fault = None
    assert host.pocket("pay", MINER, "--all", "--fee", "2sat/vB", "--again")["sent_sats"] > COIN_SATS - 1_000


def assert_funded_once(host):
    [funding] = host.pocket.node.pool.values()
    assert funding.txid == host.log.channel.terms.txid
    assert len(host.log.state.channels) == 1


def interrupt_at(kind):
    def hook(asks):
        if isinstance(asks, kind):
            raise KeyboardInterrupt

    return hook


def test_the_certified_transaction_is_broadcast(host):
    channel = host.open()
    assert_funded_once(host)
    assert (channel["phase"], channel["has_exit"], channel["ours_sats"]) == ("pending", True, SATS)
    assert "dealer" in host.pocket.said
    [funding] = host.pocket.node.pool.values()
    assert host.pocket.own(host.log.proposal.closing_index, 1) not in dict(funding.pays)


def test_both_rounds_with_the_peer_are_reported_once(host, monkeypatch):
    monkeypatch.setattr("assent._client.channels.opening.opening.NEGOTIATION_S", 90.0)

    def lag_once(status):
        if (asked := (host.count(OpenChannel), host.count(FundChannel))) in lagged:
            return status
        lagged.add(asked)
        return replace(
            status, channels=tuple(replace(c, phase=ChannelPhase.NEGOTIATING) for c in status.channels)
        )

    lagged, host.lie = set(), lag_once
    host.open()
    assert host.pocket.said.count("asking the members and the peer") == 1


def test_approvers_are_told_that_the_payment_funds_a_channel(host, monkeypatch):
    subjects, read = [], driver.read_payment
    monkeypatch.setattr(driver, "read_payment", lambda *args: subjects.append(read(*args)) or subjects[-1])
    host.open()
    subject = subjects[-1]
    assert requester_says(subject).note == f"funds a channel with {host.peer.hex()}"


@pytest.mark.parametrize("moment", ["before", "after"])
@pytest.mark.parametrize("kind", [OpenChannel, FundChannel])
def test_an_interrupted_opening_resumes(host, moment, kind):
    setattr(host, moment, interrupt_at(kind))
    host.open(fails=INTERRUPTED)
    assert host.pocket.asked == 0
    setattr(host, moment, lambda asks: None)
    host.open()
    assert_funded_once(host)
    assert (host.count(OpenChannel), host.count(FundChannel)) == (1, 1)


def test_a_held_funding_keeps_its_coins_and_is_requested_by_nobody(host, monkeypatch):
    host.before = interrupt_at(FundChannel)
    host.open(fails=INTERRUPTED)
    due, holders = [], PaymentState.holders

    def watched(state):
        due.extend(state.to_request(payment) for payment in holders(state) if payment.is_funding)
        return holders(state)

    monkeypatch.setattr(PaymentState, "holders", watched)
    refused = host.pocket("pay", MINER, "5_000sat", "--fee", "2sat/vB", fails=9)
    assert "assent channel close" in refused["error"]["text"]
    assert set(due) == {None}


def test_a_late_approval_funds_the_same_channel(host):
    host.pocket.fault = Waiting("not signed yet", code="awaiting-approval")
    assert "assent channel close" in host.open(fails=5)["error"]["text"]
    host.pocket.fault = None
    host.open()
    assert_funded_once(host)


def test_a_repeat_opens_a_second_channel_only_with_again(host):
    first = host.open()
    assert host.open()["id"] == first["id"]
    host.confirm()
    assert (host.open()["id"], host.open()["phase"]) == (first["id"], "open")
    host.pocket.earn(COIN_SATS)  # the open channel needs a confirmed coin for a forced close
    second = host.open("--again")
    assert host.open("--again")["id"] == second["id"] != first["id"]
    assert host.count(OpenChannel) == 2


def test_a_further_funding_leaves_the_coins_that_the_open_channel_needs(host):
    host.open(amount=f"{COIN_SATS - 600_000}sat")
    host.confirm()
    for sats in (20_000, 20_000, 200_000):
        host.pocket.earn(sats)
    # Two inputs would be cheapest, and would leave only the two small coins.
    host.open(amount="630000sat")
    [funding] = host.pocket.node.pool.values()
    assert sum(sats for _, sats in funding.pays) < 640_000


def test_the_client_counts_no_unconfirmed_change_as_an_exit_coin(host, monkeypatch):
    seen, sync = [], PaymentCommand.sync

    def look(command):
        sync(command)
        seen.append(free_coins_sats(command.wallet, 1))

    monkeypatch.setattr(PaymentCommand, "sync", look)
    host.open()
    host.open()
    assert (seen[0], seen[-1]) == ([COIN_SATS], [])


def test_only_a_certified_close_lets_a_repeat_open_another(host):
    first = host.open()
    host.confirm()
    host.lie = lambda status: replace(status, state=State(), certificate=None, channels=())
    assert code(host.open(fails=7)) == "channel-forgotten"
    assert host.count(OpenChannel) == 1
    host.lie = lambda status: status
    host.change(phase=ChannelPhase.CLOSED)
    assert (code(host.open(fails=4)), host.count(OpenChannel)) == ("channel-ended", 1)
    host.log.commit(host.log.seen(FactKind.CLOSED))
    assert host.open()["id"] != first["id"]


def other_keys(status):
    key = scalar(number()).point().to_bytes()
    channels = (replace(c, their_keys=replace(c.their_keys, funding=key)) for c in status.channels)
    return replace(status, channels=tuple(channels))


@pytest.mark.parametrize("trick", ["other peer", "other transaction", "no exit"])
def test_another_channel_than_the_one_asked_for_is_not_funded(host, trick):
    if trick == "other peer":
        host.proposed = {"peer": host.log.group.key}
    elif trick == "other transaction":
        host.lie = other_keys
    else:
        host.sign_exit = lambda: None
    assert code(host.open(fails=Misbehaviour.exit_code)) == "channel-unverified"
    assert (host.pocket.asked, host.count(CancelChannel)) == (0, 1)
    assert_coins_are_free(host)


def test_a_state_with_too_few_acknowledgements_is_not_believed(host):
    def thin(status):
        is_last = host.count(FundChannel)
        acks = is_last and status.certificate.acks[:-1]
        return replace(status, certificate=replace(status.certificate, acks=acks)) if is_last else status

    host.lie = thin
    assert code(host.open(fails=Misbehaviour.exit_code)) == "channel-host-invalid"
    assert host.pocket.asked == 0
    assert_coins_are_free(host)


def test_the_exit_is_verified_even_if_members_certified_it(host):
    host.open()
    [sent] = [asks for asks in host.asked if isinstance(asks, FundChannel)]
    group, channel, tx = host.log.group, host.log.channel, Tx.parse(sent.unsigned_tx)
    [ours] = channel.ours
    check_fundable(group, channel, host.peer, SATS, tx)
    for changed in (
        replace(channel, ours=(replace(ours, presignature=ours.peer_psig),)),
        replace(channel, ours=(replace(ours, peer_psig=ours.presignature),)),
        replace(channel, proposal=replace(channel.proposal, push_msat=1000)),
        replace(channel, proposal=replace(channel.proposal, sats=SATS + 1)),
        replace(channel, proposal=replace(channel.proposal, index=7)),
        replace(channel, terms=replace(channel.terms, vout=1 - channel.terms.vout)),
    ):
        with pytest.raises(Misbehaviour):
            check_fundable(group, changed, host.peer, SATS, tx)


def test_a_refused_funding_cancels_the_channel(host):
    host.pocket.fault = Refused("node1 refused", code="refused-by-nodes")
    assert code(host.open(fails=4)) == "refused-by-nodes"
    assert host.count(CancelChannel) == 1
    assert_coins_are_free(host)


def test_an_expired_funding_cancels_the_channel_and_cannot_be_mined_beside_the_next(host, monkeypatch):
    host.pocket.earn(2 * COIN_SATS)
    host.pocket.fault = Waiting("not signed yet", code="awaiting-approval")
    host.open(fails=5)
    host.pocket.fault, now_ms = None, Ledger.now_ms
    with monkeypatch.context() as later:
        later.setattr(Ledger, "now_ms", lambda ledger: now_ms(ledger) + 25 * 3_600_000)
        host.open()
    first, second = (Tx.parse(asks.unsigned_tx) for asks in host.asked if isinstance(asks, FundChannel))
    assert [channel.phase for channel in host.channels.values()] == [
        ChannelPhase.FAILED,
        ChannelPhase.PENDING,
    ]
    assert {coin.outpoint for coin in first.inputs} & {coin.outpoint for coin in second.inputs}


@pytest.mark.parametrize("words", [("bump", "--fee", "9sat/vB"), ("cancel", "--fee", "9sat/vB")])
def test_a_funding_is_never_replaced(host, words):
    channel = host.open()
    assert code(host.pocket(words[0], channel["id"][:12], *words[1:], fails=2)) == "funding-not-replaceable"
    assert_funded_once(host)


@pytest.mark.parametrize(
    ("amount", "expected"), [(f"{COIN_SATS - 1_000}sat", "no-exit-coin"), ("1btc", "insufficient-funds")]
)
def test_too_few_coins_cost_no_book(host, amount, expected):
    refused = host.open(amount=amount, fails=9)
    assert code(refused) == expected
    assert "`assent receive --wallet " in refused["error"]["text"]
    assert not host.count(OpenChannel)


@pytest.mark.parametrize(
    ("tag", "exit_code"),
    [("peer-features", 7), ("members-asleep", 6), ("channel-no-book", 4), ("policy-channel-terms", 4)],
)
def test_a_refusal_is_one_escaped_line(host, tag, exit_code):
    host.refusal = HostRefusal(tag, "why\n\x1b[2J")
    assert f"why\\n\\x1b[2J ({tag})" in host.open(fails=exit_code)["error"]["text"]
    assert_coins_are_free(host)


def test_an_older_or_silent_host_is_named(host):
    host.is_away = True
    assert code(host.open(fails=7)) == "channel-host-unreachable"
    host.is_older = True
    assert code(host("list", fails=7)) == "coordinator-too-old"


def test_the_list_has_what_the_members_certified_whatever_the_host_says(host):
    channel = host.open()
    host.change(sats=5, phase=ChannelPhase.OPEN)
    assert {key: host("show", channel["id"][:6])[key] for key in ("sats", "phase")} == {
        "sats": SATS,
        "phase": "pending",
    }
    host.confirm()
    host.change(phase=ChannelPhase.FAILED)
    assert host("show", channel["id"])["phase"] == "open"
    host.channels.clear()
    assert [listed["id"] for listed in host("list")["channels"]] == [channel["id"]]
    assert code(host("show", channel["id"][:2], fails=2)) == "ambiguous-id"
    assert code(host("show", "not-hex", fails=2)) == "unknown-channel"


def test_closing_an_unfunded_channel_cancels_it(host):
    host.pocket.fault = Waiting("not signed yet", code="awaiting-approval")
    host.open(fails=5)
    assert host("close", host.log.proposal.channel.hex()[:12])["phase"] == "failed"
    assert not host.count(CloseChannel)
    assert_coins_are_free(host)


def test_held_coins_are_freed_without_the_host(host):
    host.before = interrupt_at(FundChannel)
    host.open(fails=INTERRUPTED)
    host.is_away = True
    assert "free again" in host("close", host.log.proposal.channel.hex()[:12], fails=7)["error"]["text"]
    assert_coins_are_free(host)


def test_a_channel_whose_funding_is_broadcast_is_not_cancelled(host):
    channel = host.open()
    assert code(host("close", channel["id"], fails=2)) == "channel-pending"
    assert not host.count(CancelChannel)
    assert_funded_once(host)


@pytest.mark.parametrize(
    ("options", "asked", "said"),
    [
        (("--fee", "2sat/vB"), (False, 308), "next blocks"),
        (("--force",), (True, 0), "144 blocks (about 24 hours)"),
    ],
)
def test_a_close_says_how_long_the_coins_take(host, options, asked, said):
    channel = host.open()
    host.confirm()
    assert host("close", channel["id"], *options)["closing_txid"]
    assert {(asks.force, asks.fee_sats) for asks in host.asked if isinstance(asks, CloseChannel)} == {asked}
    assert said in host.pocket.said


@pytest.mark.parametrize(("tag", "exit_code"), [("peer-unreachable", 5), ("policy-mutual-fee", 4)])
def test_a_close_that_does_not_proceed_says_why(host, tag, exit_code):
    channel = host.open()
    host.confirm()
    host.after = lambda asks: (
        host.count(CloseChannel) and host.change(view=None, trouble=HostRefusal(tag, "the reason"))
    )
    assert "the reason" in host("close", channel["id"], "--fee", "2sat/vB", fails=exit_code)["error"]["text"]


def test_an_upload_starts_again_where_the_host_says(host):
    host.after = lambda asks: len(host.asked) == 3 and host.files.clear()
    [book] = host("deal", "--bits", "10")["books"]
    assert (book["dealer"], book["bits"]) == ("client", 10)
    assert [header.id.hex() for header in host.books] == [book["id"]]


def test_a_host_that_keeps_no_book_ends_the_upload(host):
    host._store = lambda piece: None
    assert code(host("deal", "--bits", "9", fails=Misbehaviour.exit_code)) == "channel-host-invalid"


def test_without_the_host_another_coordinator_closes_but_only_by_force(host):
    channel = host.open()
    host.confirm()
    host.is_away = True
    assert code(host("close", channel["id"], "--fee", "2sat/vB", fails=7)) == "channel-host-unreachable"
    assert host("close", channel["id"], "--force")["phase"] == "force-closing"


def test_a_host_whose_answers_are_invalid_does_not_stop_a_forced_close(host):
    channel = host.open()
    host.confirm()
    lies = iter([lambda status: replace(status, certificate=None)])
    host.lie = lambda status: next(lies, lambda status: status)(status)
    assert host("close", channel["id"], "--force")["phase"] == "force-closing"


@pytest.mark.parametrize(
    ("options", "tag", "exit_code"),
    [(("--force",), "members-asleep", 5), (("--fee", "200sat/vB"), "policy-mutual-fee", 4)],
)
def test_an_earlier_close_that_is_not_mined_does_not_hide_that_the_next_fails(host, options, tag, exit_code):
    channel = host.open()
    host.confirm()
    host("close", channel["id"], "--fee", "1sat/vB")
    host._obey = lambda asks, _: host.change(trouble=HostRefusal(tag, "the reason"))
    assert "the reason" in host("close", channel["id"], *options, fails=exit_code)["error"]["text"]


def test_the_service_cancels_the_channel_of_a_funding_that_stops_later(host):
    host.pocket.fault = Waiting("not signed yet", code="awaiting-approval")
    host.open(fails=5)
    call = Call(Output(as_json=True), Path("client"), None, PassphraseSource(Path("pass")))
    with paying(call, "", wait_s=0, confirms=False) as command:
        tidy = tidying(command.unlock(), command.wallet)
        tidy()
        assert not host.count(CancelChannel)
        withdraw(command.wallet, host.log.proposal.channel[:16])
        tidy()
        assert host.count(CancelChannel) == 1


def test_cancelling_a_channel_that_was_funded_meanwhile_is_no_success(host):
    host.pocket.fault = Waiting("not signed yet", code="awaiting-approval")
    host.open(fails=5)
    host._obey = lambda asks, _: host.confirm() if isinstance(asks, CancelChannel) else None
    error = host("close", host.log.proposal.channel.hex(), fails=2)["error"]
    assert error["code"] == "channel-pending" and host.count(CancelChannel) == 1


def forced_at(host):
    """Return a list that collects the names of the coordinators that are asked to close by force."""
    names, roster = [], host.pocket.home.world.roster
    host.before = lambda asks: (
        isinstance(asks, CloseChannel) and asks.force and names.append(roster.name_of(host.addressee))
    )
    return names


@pytest.mark.parametrize(
    "claim",
    [
        {"phase": ChannelPhase.CLOSED},
        {"phase": ChannelPhase.FORCE_CLOSING},
        {
            "phase": ChannelPhase.CLOSING,
            "view": ChannelView(bytes(32), 1, Ending.MUTUAL, b"c" * 32, closing_height=2),
        },
        {"phase": ChannelPhase.FAILED, "view": None},
        {},
    ],
    ids=["closed", "force-closing", "mined", "failed", "only once asked"],
)
@pytest.mark.parametrize("hides_log", [False, True])
def test_the_hosts_word_alone_does_not_stop_a_forced_close(host, claim, hides_log):
    channel = host.open()
    host.confirm()
    host.change(**claim)
    if hides_log and claim:
        host.lie = lambda status: replace(status, state=State(), certificate=None)
    asked = forced_at(host)
    host("close", channel["id"], "--force")
    assert asked == ["coord", "spare"]
    assert "only the host's word" in host.pocket.said
    assert "--force --this-node` on 2 members" in host.pocket.said


def test_a_host_that_denies_the_channel_does_not_stop_a_forced_close(host):
    channel = host.open()
    host.confirm()
    empty = {"state": State(), "certificate": None, "channels": ()}
    host.lie = lambda status: replace(status, **empty) if host.addressee == host.host.identity else status
    asked = forced_at(host)
    assert host("close", channel["id"], "--force")["phase"] == "force-closing"
    assert asked == ["spare"]


def test_a_certified_close_needs_no_request(host):
    channel = host.open()
    host.confirm()
    host.log.commit(host.log.seen(FactKind.CLOSED))
    host.change(phase=ChannelPhase.CLOSED)
    assert host("close", channel["id"], "--force")["phase"] == "closed"
    assert not host.count(CloseChannel) and "host's word" not in host.pocket.said


def test_the_funding_spends_the_coins_whose_fee_the_user_was_shown(host, monkeypatch):
    """A second selection may cost more, as after a change of labels."""
    host.pocket.earn(COIN_SATS)
    counts = iter((1, 2))
    monkeypatch.setattr(
        "taproot.choose._select",
        lambda terms, coins, _, required, __: [] if required else coins[: next(counts)],
    )
    host.open("--wait", "0s")
    assert_funded_once(host)
    assert len(host.log.channel.funding_inputs) == 1


def test_the_user_can_still_say_no_after_the_warning_that_the_wallet_needs_its_host(host, monkeypatch):
    init, said = PaymentCommand.__init__, []

    def confirm():
        if said:
            raise Refused("no", code="not-confirmed")

    def at_a_terminal(command, *args, **options):
        init(command, *args, **options)
        command.confirm = confirm

    monkeypatch.setattr(PaymentCommand, "__init__", at_a_terminal)
    monkeypatch.setattr(HostNeeded, "describe", lambda event: said.append(event) or "")
    assert code(host.open(fails=Refused.exit_code)) == "not-confirmed"
    assert not host.count(OpenChannel)
