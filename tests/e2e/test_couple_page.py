"""The commands of docs/guides/pay-as-a-couple.md lead from nothing to pocket money and a payment by both."""

import shlex
from contextlib import ExitStack

import pytest
from e2e.joined import Devices
from e2e.page_devices import commands_under
from losses.page import GUIDES
from worlds.ports import free_port

pytestmark = pytest.mark.patient

PAGE = GUIDES / "pay-as-a-couple.md"


def test_the_partners_set_up_and_pay(tmp_path):
    (start, [first]), (join, others) = commands_under(PAGE, "Set up")
    regtest, small, large, approve = commands_under(PAGE, "Pay")
    assert join == "join INVITATION"
    devices = Devices(tmp_path, (first, *others))
    with ExitStack() as stack:
        stack.callback(devices.close)

        def types(command, *more, request_id=""):
            line, [name] = command
            terminal = devices.people[name].gives(*shlex.split(line.replace("ID", request_id)), *more)
            stack.callback(terminal.kill)
            return terminal

        devices.all_the_way(*shlex.split(start)[1:])
        chain = types(regtest, "--port", str(free_port()))
        chain.see("In another terminal")

        pocket_money = types(small)
        pocket_money.answer("Passphrase: ", "the passphrase of bob")
        assert pocket_money.end() == 0, pocket_money.screen
        chain.see(r"block \d+: ")

        paying = types(large)
        paying.answer("Passphrase: ", "the passphrase of ann")
        paying.answer("Approve.*: ", "yes")
        paying.seen = 0
        number = paying.see(r"number:? (\d{6})")[1]
        paying.seen = 0
        approving = types(approve, request_id=paying.see(r"assent approve (\w+)")[1])
        approving.answer("Approve.*: ", "yes")
        approving.answer("[Nn]umber.*: ", number)
        approving.answer("Passphrase: ", "the passphrase of bob")
        assert approving.end() == 0, approving.screen
        assert paying.end() == 0, paying.screen
        assert "approved by ann, bob" in paying.screen
