"""The host's sockets on loopback, under a clock that only the test moves."""

import select
import socket
from contextlib import ExitStack, closing, suppress

import pytest
from worlds.bolt_peers import key_of
from worlds.ports import free_port
from worlds.socks import proxy
from worlds.waiting import polls

from cluster.features.channels.host.ports import (
    Connected,
    Disconnect,
    Disconnected,
    Received,
    Send,
    Unreachable,
)
from cluster.features.channels.process import peer_links
from cluster.features.channels.process.peer_dialer import CALL_BACK_PAUSE_S
from cluster.features.channels.process.peer_links import MAX_HANDSHAKES, PeerLinks
from cluster.io.settings.strict_yaml import SettingsError
from cluster.process.settings.config import parse_config, write_config
from lightning.peer_addresses import Announced
from lightning.wire.features import OUR_FEATURES
from lightning.wire.messages import Error, Ignored, Ping, UpdateFee, Warn
from lightning.wire.session import HANDSHAKE_S

FEE = UpdateFee(bytes(32), 253)
ONION = "a" * 56 + ".onion"


class Side:
    def __init__(self, net, name, socks):
        self.id, self.port = key_of(name).point().to_bytes(), free_port()
        self.links = PeerLinks("regtest", key_of(name), socks, lambda: None, lambda: net.now_s)
        self.address, self.wanted, self.events = f"127.0.0.1:{self.port}", {}, []
        self.announced = {}

    def of(self, kind):
        return [event for event in self.events if isinstance(event, kind)]

    def send(self, *messages):
        self.links.carry_out([Send(self.of(Connected)[-1].connection, message) for message in messages])


class Net:
    def __init__(self, stack):
        self.stack, self.now_s, self.sides = stack, 0.0, []
        self.host = self.side("host")
        self.host.links.listen(self.host.address)

    def side(self, name, socks=""):
        self.sides.append(side := Side(self, name, socks))
        self.stack.callback(side.links.close)
        return side

    def caller(self, name="peer"):
        side, before = self.side(name), len(self.host.of(Connected))
        side.wanted = {self.host.id: self.host.address}
        self.until(lambda: side.of(Connected) and len(self.host.of(Connected)) > before)
        return side

    def raw(self):
        connection = self.stack.enter_context(socket.create_connection(("127.0.0.1", self.host.port)))
        connection.setblocking(False)
        return connection

    def turn(self):
        for side in self.sides:
            side.links.want(side.wanted, side.announced)
            side.events += side.links.events()

    def until(self, condition):
        for _ in polls(lambda: [side.events[-3:] for side in self.sides], pause_s=0):
            if value := condition():
                break
            poller = select.poll()
            for descriptor in (descriptor for side in self.sides for descriptor in side.links.pollables()):
                poller.register(descriptor, select.POLLIN)
            poller.poll(5)
            self.turn()
        return value

    def assert_talks(self, side):
        side.send(FEE)
        self.until(lambda: FEE in [event.message for event in self.host.of(Received)])


def is_closed(connection):
    with suppress(BlockingIOError):
        return connection.recv(1) == b""


@pytest.fixture
def net():
    with ExitStack() as stack:
        yield Net(stack)


def test_both_sides_learn_who_connected_and_the_last_message_precedes_the_end(net):
    peer, last = net.caller(), Error(bytes(32), bytes(60_000))
    [ours], [theirs] = net.host.of(Connected), peer.of(Connected)
    assert (ours.peer, theirs.peer, ours.features) == (peer.id, net.host.id, OUR_FEATURES)
    peer.send(FEE)  # unread input must not reset the connection
    net.host.links.carry_out(
        [Send(ours.connection, last), Disconnect(ours.connection), Send(ours.connection, FEE)]
    )
    net.until(lambda: peer.of(Disconnected))
    assert peer.events[1:] == [
        Received(theirs.connection, last),
        Disconnected(theirs.connection, "the peer hung up"),
    ]
    assert net.host.events == [ours]


def test_a_message_costs_no_read_of_the_other_connections(net, monkeypatch):
    peers, links, visited = [net.caller(name) for name in "abc"], net.host.links, set()
    assert links.is_at_rest
    read = links._read
    monkeypatch.setattr(links, "_read", lambda number, now_s: (visited.add(number), read(number, now_s)))
    net.assert_talks(peers[0])
    assert len(visited) == 1
    net.raw()
    net.until(lambda: not links.is_at_rest)


def test_calls_are_repeated_with_growing_pauses_until_the_peer_is_up(net):
    peer = net.side("peer")
    net.host.wanted = {peer.id: peer.address}
    for attempts, pause_s in enumerate((1, 2, 4, 8, 16, 32, 60, 60), start=1):
        net.until(lambda attempts=attempts: len(net.host.of(Unreachable)) == attempts)
        net.now_s += pause_s - 0.5
        net.turn()
        assert (net.host.links._dialer._attempts, len(net.host.events)) == (0, attempts)
        net.now_s += 0.5
    assert net.host.events[0].reason == f"cannot connect to {peer.address} (connection refused)"
    peer.links.listen(peer.address)
    [first] = net.until(lambda: net.host.of(Connected))
    net.now_s += 10
    net.host.links.carry_out([Disconnect(first.connection)])
    net.now_s += 1
    net.until(lambda: len(net.host.of(Connected)) == 2)


def test_a_peer_that_called_us_is_called_back_without_a_pause_however_often(net):
    peer = net.caller()
    peer.wanted = {}
    peer.links.listen(peer.address)
    net.host.wanted = {peer.id: peer.address}
    net.turn()
    for count in range(2, 6):
        net.host.links.carry_out([Disconnect(net.host.of(Connected)[-1].connection, call_back=True)])
        net.until(lambda count=count: len(net.host.of(Connected)) == count)
    peer.links.listen("")
    net.host.links.carry_out([Disconnect(net.host.of(Connected)[-1].connection, call_back=True)])
    net.until(lambda: net.host.of(Unreachable))
    peer.links.listen(peer.address)
    net.now_s += CALL_BACK_PAUSE_S
    net.until(lambda: len(net.host.of(Connected)) == 6)


@pytest.mark.parametrize(
    ("node_id", "address", "reason"),
    [
        (key_of("another").point().to_bytes(), None, "is its node id right?"),
        (bytes(33), None, "not a public key"),
        (key_of("host").point().to_bytes(), "no port\n", "write HOST:PORT"),
    ],
)
def test_a_wrong_node_id_or_address_is_named(net, node_id, address, reason):
    peer = net.side("peer")
    peer.wanted = {node_id: address or net.host.address}
    [failure] = net.until(lambda: peer.events)
    assert (failure.peer, net.host.events) == (node_id, []) and reason in failure.reason


@pytest.mark.parametrize("name", [ONION, "node.example"])
def test_only_the_proxy_resolves_a_name(net, monkeypatch, name):
    resolved, resolve = [], socket.getaddrinfo
    monkeypatch.setattr(
        socket,
        "getaddrinfo",
        lambda host, *more, **named: resolved.append(host) or resolve("127.0.0.1", *more, **named),
    )
    with proxy({name: net.host.port}) as tor:
        peer = net.side("peer", tor.where)
        peer.wanted = {net.host.id: f"{name}:9735"}
        net.until(lambda: peer.of(Connected))
        net.assert_talks(peer)
    assert tor.asked == [f"{name}:9735"] and name not in resolved


def test_a_peer_that_has_moved_is_found_at_a_signed_address_without_a_pause(net):
    peer, other = net.side("peer"), net.side("other")
    other.links.listen(other.address)
    peer.wanted = {net.host.id: peer.address}
    peer.announced = {net.host.id: Announced((other.address, net.host.address), is_direct=True)}
    [connected] = net.until(lambda: peer.of(Connected))
    [failure] = peer.of(Unreachable)
    assert connected.peer == net.host.id and connected.is_direct and peer.address in failure.reason


def test_a_proxy_that_is_down_is_named(net):
    peer = net.side("peer", f"127.0.0.1:{free_port()}")
    peer.wanted = {net.host.id: f"{ONION}:9735"}
    assert "start Tor, or correct `socks`" in net.until(lambda: peer.of(Unreachable))[0].reason


def test_a_new_connection_of_a_peer_replaces_its_old_one(net):
    old, new = net.caller(), net.caller()
    first, ended, second = net.host.events
    assert (ended.connection, second.peer) == (first.connection, first.peer)
    net.until(lambda: old.of(Disconnected))
    net.assert_talks(new)


def test_a_bad_peer_is_told_why_and_ends_only_its_own_connection(net):
    good, bad, garbage = net.caller(), net.caller("bad"), net.raw()
    garbage.send(b"GET / HTTP/1.1\r\n" * 4)
    bad.send(Ignored(1000, b""))
    net.until(lambda: bad.of(Disconnected) and is_closed(garbage))
    reason = "message type 1000 is even and unknown"
    assert [event.reason for event in net.host.of(Disconnected)] == [reason]
    assert bad.of(Received)[0].message == Warn(bytes(32), reason.encode())
    net.assert_talks(good)


def test_silent_callers_are_bounded_and_time_out_and_keep_nobody_out(net):
    silent = [net.raw() for _ in range(MAX_HANDSHAKES + 3)]
    peer = net.caller()
    net.until(lambda: sum(map(bool, map(is_closed, silent))) == 4)
    net.now_s += HANDSHAKE_S + 1
    net.until(lambda: all(map(is_closed, silent)))
    net.assert_talks(peer)


@pytest.mark.parametrize("limit", ["MAX_CALLERS", "MAX_CALLERS_PER_SOURCE"])
def test_a_caller_beyond_a_limit_is_turned_away(net, monkeypatch, limit):
    monkeypatch.setattr(peer_links, limit, 1)
    monkeypatch.setattr(peer_links, "_source_of", lambda host: "one source")
    peer, late = net.caller(), net.raw()
    net.until(lambda: is_closed(late))
    net.assert_talks(peer)


def test_callers_count_by_ipv4_address_or_ipv6_network():
    hosts = ("192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2", "127.0.0.1", "::1")
    assert list(map(peer_links._source_of, hosts)) == [
        "192.0.2.1/32",
        "192.0.2.2/32",
        *["2001:db8::/64"] * 2,
        "",
        "",
    ]


def test_a_flood_is_slowed_down_and_loses_nothing(net):
    good, flooder, other = net.caller(), net.caller("flooder"), UpdateFee(bytes(32), 1)
    flooder.send(*[other] * 2000, Ping(0))
    net.until(lambda: len(net.host.links.pollables()) == 2)  # the listener and the good peer
    assert len(net.host.of(Received)) < 1800
    net.assert_talks(good)
    net.now_s += 10
    net.until(lambda: len(net.host.of(Received)) == 2001)


def test_a_peer_with_a_channel_may_send_more(net):
    partner, _ = net.caller(), net.caller("stranger")
    assert net.host.links.favour({partner.id}) == net.host.of(Connected)[:1]
    partner.send(*[FEE] * 2500)
    net.until(lambda: len(net.host.of(Received)) == 2500)


def test_an_address_in_use_cannot_be_listened_at_until_it_is_closed(net):
    with closing(net.side("peer").links) as links:
        with pytest.raises(OSError, match="in use"):
            links.listen(net.host.address)
        net.host.links.close()
        links.listen(net.host.address)


def _config(role, line):
    return parse_config(f"version: 1\nrole: {role}\nname: a\nnetwork: regtest\n{line}\n", "config.yaml")


def test_listening_is_off_by_default_and_its_address_is_written_as_read():
    assert _config("coordinator", "").lightning_listen == ""
    config = _config("coordinator", 'lightning_listen: "[::1]:9735"')
    assert parse_config(write_config(config).decode(), "config.yaml").lightning_listen == "[::1]:9735"


@pytest.mark.parametrize(
    ("role", "value"),
    [
        ("node", "127.0.0.1:9735"),
        *(("coordinator", value) for value in ("9735", "a.example:9735", "127.0.0.1:*", "127.0.0.1:0")),
    ],
)
def test_a_wrong_listening_address_is_refused_with_its_line(role, value):
    with pytest.raises(SettingsError, match=r"5.*lightning_listen"):
        _config(role, f"lightning_listen: {value}")
