# tier: all
"""What the commands around a loop out tell its owner."""

from worlds.homely import PASS
from worlds.paper_loops import lending, looper  # noqa: F401

from cluster.errors import Refused, Waiting

# ruff: noqa: F811 -- fixtures


def test_a_loop_out_that_is_too_large_suggests_no_swap(looper):
    looper.start(sats=9_000_000, fails=Refused.exit_code)
    assert "channel-capacity" in looper.out and "--provider" not in looper.out + looper.said


def test_stop_names_an_open_loop_out_and_cancel_does_not_wait_for_the_provider(looper, monkeypatch):
    name = looper.start()["loop_out"]["id"][:12]
    monkeypatch.setattr("assent.cli.device.device_run.stop_device", lambda _: ["client"])
    looper.printed("stop")
    assert looper.said.count(f"loop out {name} is open") == 1
    monkeypatch.setattr("assent._client.channels.payments.settling._RECEIPT_S", 0)
    looper.printed("cancel", name, fails=Waiting.exit_code)
    assert "is given up" in looper.said and "can still succeed" not in looper.said


def test_an_interrupted_command_knows_of_the_service(looper, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr("assent.cli.channel.loop_out.has_service", lambda _: True)
    monkeypatch.setattr("assent.cli.channel.loop_out.follow_loop_out", interrupt)
    looper.printed("channel", "loop-out", "31000sat", "--provider", looper.provider.url, *PASS, fails=130)
    assert "the wallet service finishes it" in looper.out + looper.said
