"""The guide's commands, typed at terminals, lead from four paired nodes to paying stock lnd and being paid."""

import shlex
import socket

import pytest
from e2e.joined import Devices, root_of
from losses.page import section
from pages.typed_commands import typed
from worlds.lnd import Lnd, confirm
from worlds.ports import free_port
from worlds.waiting import eventually

from assent.node import Node
from cluster.process.control_socket import process_at
from cluster.protocol.wallets.backup_channels import channels_in

pytestmark = [pytest.mark.ordered, pytest.mark.lnd]

NAMES = ("home", "office", "cloud", "cellar")
MAX_COMMANDS, MAX_PROMPTS = 12, 32


class Reader:
    """Types commands on the devices, and keeps their terminals."""

    def __init__(self, devices):
        self.devices, self.terminals = devices, []

    def types(self, name, line, **values):
        words = [values.get(word, word) for word in shlex.split(line)]
        self.terminals.append(self.devices.people[name].gives(*words))
        return self.terminals[-1]

    def agrees(self, name, at, end):
        """Answer each confirmation and give the passphrase, until `end` is on the screen."""
        while (seen := at.see(rf"(?P<secret>Passphrase: )|(?P<sure>Type yes[^\n]*: )|{end}")).lastgroup:
            at.type(f"the passphrase of {name}" if seen["secret"] else "yes")
        return seen[0]

    def runs(self, name, line, end, **values):
        seen = self.agrees(name, at := self.types(name, line, **values), end)
        assert at.end() == 0, at.screen
        return seen

    def node(self, name):
        return Node(root_of(self.devices, name))

    def processes(self):
        return [process_at(root_of(self.devices, name).control_socket) for name in NAMES]


def commands(title):
    return typed(section("hold-a-channel", title).partition("\n### ")[0])


@pytest.fixture(scope="module")
def lnd(btcd, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("lnd"), btcd) as node:
        node.fund(1_000_000)
        yield node


@pytest.fixture(scope="module")
def reader(btcd, tmp_path_factory):
    """Four running devices with funded savings, of which only the client has a chain backend."""
    devices = Devices(tmp_path_factory.mktemp("four"), NAMES)
    for person in devices.people.values():
        person.is_warm = True
    reader = Reader(devices)
    try:
        address = devices.all_the_way()
        assert devices.run("home", "chain", "use", btcd.where).returncode == 0
        confirm(btcd, btcd.give(address, 5_000_000), 6)
        yield reader
    finally:
        for at in reader.terminals:
            at.kill()
            print(at.screen, end="\n-----\n")
        devices.close()


def set_up(reader, btcd):
    setup, approve = commands("1.")
    subject = reader.agrees("home", client := reader.types("home", setup), r"(?<=assent approve )\w+(?=`)")
    for name in NAMES:
        eventually(reader.node(name).pending, "the proposal did not arrive")
        at = reader.types(name, approve, ID=subject)
        at.answer("same fingerprint.*: ", "yes")
        at.answer("Chain backend.*: ", "" if name == "home" else btcd.where)
        at.answer(r"reach this machine.*\[127\.0\.0\.1:\d+\]: ", f"127.0.0.1:{free_port()}")
        at.answer("for the backup.*: ", "" if name == "cellar" else "~")
        reader.agrees(name, at, "waiting for the other|is ready")
    for at in reader.terminals:
        assert at.end() == 0, at.screen
    assert "warning" not in client.screen and "give it a chain backend" in client.screen


def open_channel(reader, btcd, lnd):
    opening, approve, backup = commands("2.")
    lnd.catch_up()
    client = reader.types("home", opening, **{"NODE@HOST:PORT": f"{lnd.key}@127.0.0.1:{lnd.port}"})
    subject = reader.agrees("home", client, r"(?<=assent approve )[0-9a-f]{8,}(?=\W)")
    for name in NAMES[: reader.node("home").wallets()[0].t]:
        eventually(reader.node(name).pending, "the payment did not arrive")
        reader.runs(name, approve, r"approved \w{64}", ID=subject)
        assert "our wallet channels" in reader.terminals[-1].screen
    for blocks in (1, 6):
        eventually(lambda: not client._read(0.1) or btcd("getrawmempool"), lambda: client.screen)
        btcd.mine(blocks)
    assert client.end() == 0, client.screen
    stick = reader.devices.people["office"].home
    file = reader.runs("office", backup.replace("/media/usb", str(stick)), r"[\w-]+\.json")
    assert "assent backup show" in client.screen and "verified" in reader.terminals[-1].screen
    assert channels_in((stick / file).read_bytes())[0]


def pay_both_ways(reader, lnd):
    pay, create = commands("3.")
    invoice = lnd.invoice(30_000)
    reader.runs("home", pay, r"\bpaid\b", INVOICE=invoice)
    assert lnd.is_settled(invoice)
    assert lnd.pay(reader.runs("home", create, r"lnbcrt\w+(?=\n)"))


def test_the_page_leads_to_paying_and_being_paid_in_twelve_commands(reader, btcd, lnd):
    processes = reader.processes()
    set_up(reader, btcd)
    open_channel(reader, btcd, lnd)
    pay_both_ways(reader, lnd)
    prompts = sum(at.answers for at in reader.terminals)
    print(f"{len(reader.terminals)} commands, {prompts} prompts")
    assert len(reader.terminals) <= MAX_COMMANDS and prompts <= MAX_PROMPTS
    assert all(processes) and reader.processes() == processes


def test_members_of_an_open_channel_change_their_settings_while_they_run(reader, btcd, lnd):
    processes, port = reader.processes(), free_port()
    reader.runs("office", f"channel listen 127.0.0.1:{port} --now", "uses it now")
    reader.runs(
        "cloud", f"chain use {btcd.where.replace('127.0.0.1', 'localhost')} --node --now", "uses it now"
    )

    def is_linked(name):
        members = reader.node(name).status().channels[0].health.members
        return sum(member.link == "connected" for member in members) == len(NAMES) - 1

    eventually(lambda: all(map(is_linked, NAMES)), "the members did not connect again")
    socket.create_connection(("127.0.0.1", port)).close()
    pay_both_ways(reader, lnd)
    assert reader.processes() == processes
