# tier: all
"""Opening and renewing a channel wait for the state store and survive a takeover. Closing never waits."""

# ruff: noqa: F811

import pytest
from money.test_renewing_channels import WAITS, empty, ours  # noqa: F401
from worlds.stored_channels import Machines

from assent._client.channels.opening.funding import Funding
from assent._client.keeping import NotKept
from assent.events import ignore
from assent.service.standby import Standby


@pytest.fixture
def machines(empty, monkeypatch, tmp_path):
    made = Machines(empty, monkeypatch, tmp_path)
    yield made
    made.stop()


def test_nothing_is_opened_accepted_or_dealt_without_the_store(empty, machines):
    machines.faults.is_down = True
    before = empty.cluster.status()
    assert empty.open(fails=WAITS)["error"]["code"] == "store-pending"
    for words in (("accept", "127.0.0.1:9735"), ("deal", "--bits", "9")):
        assert empty.channel(*words, fails=WAITS)["error"]["code"] == "store-pending"
    after = empty.cluster.status()
    assert (after.channels, after.books, after.listens) == ((), before.books, before.listens)
    empty.channel("accept", "--off")


def test_the_new_writer_opens_a_channel_whose_funding_the_store_never_got(empty, machines, monkeypatch):
    hold = Funding.hold

    def hold_alone(*given):
        machines.faults.is_down = True
        hold(*given)

    with monkeypatch.context() as patch:
        patch.setattr(Funding, "hold", hold_alone)
        empty.open(fails=WAITS)
    assert empty.cluster.status().state.channels[0].terms is None
    machines.replace_writer()
    empty.open()
    empty.confirm()
    assert empty.phases() == ["open"]


def test_the_new_writer_finishes_a_renewal_without_the_old_ones_books(ours, machines):
    ours.renew(fails=WAITS)
    machines.replace_writer()
    ours.renew(fails=WAITS)
    new = ours.confirm()
    assert ours.renew()["new"]["id"] == new
    assert ours.phases() == ["closing", "open"]


@pytest.mark.parametrize("how", [("--fee", "2sat/vB"), ("--force",)], ids=["mutual", "forced"])
def test_a_deposed_writer_closes_without_the_store(ours, machines, how):
    machines.depose()
    with pytest.raises(NotKept):
        machines.keep()
    with machines.hanging() as waits:
        closed = ours.channel("close", ours.old, *how, "--yes", "--wait", "0s")
    assert "closing" in closed["phase"] and not waits


def test_a_standby_lists_the_channels_although_its_service_runs(ours, machines, monkeypatch):
    service = Standby(ignore, ours.datadir, ours.keys)
    monkeypatch.setattr(
        "assent._client.channels.status.showing.control_call",
        lambda socket, request, timeout_s: service.answer(request),
    )
    assert [channel["id"] for channel in ours("channel", "list")["channels"]] == [ours.old]
