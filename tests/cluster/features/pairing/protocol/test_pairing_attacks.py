# tier: ci
"""Every attack on a pairing changes the confirmation codes, or fails before anything is written."""

import os

import msgspec
import pytest
from worlds.codes import has_code
from worlds.pairings import READY, fresh_invitation, meet, party, raises_code, seat, table, three, treasurer

from cluster.errors import Misbehaviour, PeerError, Refused
from cluster.features.pairing.protocol.messages import (
    TROUBLE,
    DeviceMessage,
    ServerReply,
    approval_message,
    is_approval,
    read_device_message,
    signed,
)
from cluster.features.pairing.protocol.participant import read_server_reply
from cluster.features.pairing.protocol.plan import Plan, commitment, could_be_words
from cluster.features.pairing.protocol.planning import (
    PairingSetup,
    RequestedWallet,
    built_in_name,
    ready_policy,
)
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import spec_for_channels
from cluster.protocol.wallets.charter import Charter, LeafPlan, Outsider
from cluster.protocol.wallets.scheme_table import spec_of

NAMES = ("home", "offline", "phone")


@pytest.fixture
def invitation():
    return fresh_invitation()


def heard(plan: bytes = b"", openings=(), yes=(), wanted=3) -> bytes:
    """Deliver a message from a malicious pairing server."""
    return encode(ServerReply(RELEASE, "", "", "regtest", wanted, NAMES, plan, openings, yes))


def changed(plan: bytes, **fields) -> bytes:
    """Return the plan with some fields replaced. Roster and charter fields are given by name."""
    whole = decode(plan, Plan)
    for name, kind in (("charter", Charter), ("roster", Roster)):
        if name in fields:
            inner = msgspec.structs.replace(decode(getattr(whole, name), kind), **fields.pop(name))
            whole = msgspec.structs.replace(whole, **{name: encode(inner)})
    return encode(msgspec.structs.replace(whole, **fields))


def planned(invitation, **more):
    """Return three participants and an honest server's plan for them, which none has received yet."""
    seats = three(invitation)
    at = table(invitation, seats[0], **more)
    for one in seats:
        at.receive(one.send(), 0)
    return seats, at


# A man in the middle.


def test_a_man_in_the_middle_with_a_leaked_invitation_is_seen(invitation):
    """The attacker runs one pairing server for the phone, and poses as the phone to the others."""
    home, offline, phone = three(invitation)
    his_phone, his_home, his_offline = (seat(invitation, name) for name in ("phone", "home", "offline"))
    meet(table(invitation, home), home, offline, his_phone)
    meet(table(invitation, his_home), his_home, his_offline, phone)
    assert home.words.common == offline.words.common != phone.words.common
    who, wanted = offline.asked[0]
    assert who == "phone"
    assert phone.own != wanted, "what its owner reads off the real phone does not fit"
    home.agree(), his_phone.agree()
    assert home.missing


@pytest.mark.parametrize("what", ["threshold", "policy", "key", "set-up"])
def test_one_device_with_another_plan_shows_other_words(invitation, what):
    """The first device is malicious: it keeps the devices and commitments, but sends one device a different plan."""
    seats, at = planned(invitation)
    honest = at.plan
    policies = decode(honest, Plan).policies
    other = {
        "threshold": lambda: changed(honest, charter={"t": 3}),
        "policy": lambda: changed(
            honest, policies=(policies[0].replace("200_000sat", "1btc"), *policies[1:])
        ),
        "key": lambda: encode(
            at.make(
                [seats[0].me.part, party("node", "offline").part, seats[2].me.part],
                decode(honest, Plan).commitments,
            )
        ),
        "set-up": lambda: changed(honest, set_up="couple"),
    }[what]()
    assert other != honest
    plans = dict(zip(NAMES, (honest, honest, other), strict=True))
    for one in seats:
        one.receive(heard(plans[one.me.part.name]))
    openings = tuple(one.opening for one in seats)
    seats[0].receive(heard(honest, openings))
    if what == "key":
        with raises_code(Misbehaviour, "opening-mismatch", match="offline"):
            seats[2].receive(heard(other, openings))
        return
    seats[2].receive(heard(other, openings))
    assert seats[0].words.common != seats[2].words.common
    assert dict(seats[0].asked) != {name: seats[2].own for name, _ in seats[0].asked}


def test_the_last_to_open_cannot_choose_the_words(invitation):
    """An attacker who has seen all other openings is still bound by its own commitment."""
    seats, at = planned(invitation)
    for one in seats:
        one.receive(heard(at.plan))
    with raises_code(Misbehaviour, "opening-mismatch", match="offline"):
        seats[0].receive(heard(at.plan, (seats[0].opening, os.urandom(32), seats[2].opening)))


def test_openings_of_another_length_are_no_openings(invitation):
    """Else bytes could be moved from one opening to the next, and one commitment would have several openings."""
    seats, at = planned(invitation)
    seats[0].receive(heard(at.plan))
    first, second, third = (one.opening for one in seats)
    whole = msgspec.msgpack.encode(
        [RELEASE, "", "", "regtest", 3, NAMES, at.plan, [first + second[:1], second[1:], third], []]
    )
    with raises_code(PeerError, "unreadable-reply"):
        seats[0].receive(whole)


def test_an_opening_leaves_for_one_plan_only(invitation):
    seats, at = planned(invitation)
    assert all(seats[0].opening not in seats[0].send() for _ in range(3)), "not before there is a plan"
    seats[0].receive(heard(at.plan))
    assert seats[0].opening in seats[0].send()
    with raises_code(Misbehaviour, "plan-changed"):
        seats[0].receive(heard(changed(at.plan, charter={"t": 3})))


def test_no_table_invents_a_yes(invitation):
    seats, at = planned(invitation)
    meet(at, *seats)
    yes = seats[0].agree().yes
    for invented in ((yes,) * 3, (yes, b"", b""), (yes, os.urandom(64), os.urandom(64)), (yes,), ()):
        seats[0].receive(heard(at.plan, tuple(one.opening for one in seats), invented))
        assert {"offline", "phone"} <= set(seats[0].missing)


def test_a_yes_to_one_plan_is_none_to_another(invitation):
    seats, at = planned(invitation)
    meet(at, *seats)
    yes, identity = seats[0].agree().yes, seats[0].me.part.identity
    assert is_approval(identity, seats[0].read.digest, yes)
    assert not is_approval(identity, os.urandom(32), yes)
    assert approval_message(b"") not in signed(
        DeviceMessage(bytes(32), seats[0].me.file, bytes(32)), seats[0].me.identity
    )


def test_each_device_checks_a_code_that_the_first_device_cannot_show(invitation):
    """A hostile first device invents the third. Only the real third device's code gives that away."""
    home, _, phone = three(invitation)
    meet(table(invitation, home, set_up="solo"), home, seat(invitation, "offline"), phone)
    assert list(dict(phone.asked)) == ["home", "offline"]


def test_one_evil_device_deceives_nobody_who_looks_at_another(invitation):
    """home is malicious and invents the offline laptop. The phone asks for the real laptop's code."""
    home, offline, phone = three(invitation)
    invented = seat(invitation, "offline")
    meet(table(invitation, home, set_up="couple"), home, invented, phone)
    asked = dict(phone.asked)
    assert asked["home"] == home.own, "home shows what fits"
    meet(
        table(invitation, home, set_up="couple"),
        seat(invitation, "home", home.me),
        offline,
        seat(invitation, "phone"),
    )
    assert asked["offline"] != offline.own, "the real laptop does not"


# Invalid plans.


def refused(invitation, says: str, wanted: int = 3, **fields) -> None:
    """Check that a participant rejects this plan with a reason and does not reveal its opening."""
    seats, at = planned(invitation)
    with raises_code(Misbehaviour, "invalid-plan", match=says):
        seats[2].receive(heard(changed(at.plan, **fields), wanted=wanted))
    assert seats[2].opening not in seats[2].send()


def test_a_wallet_with_a_leaf_is_not_taken(invitation):
    leaf = LeafPlan("heir", "pk", (0,), 1)
    refused(invitation, "additional way to spend", charter={"leaves": (leaf,)})


def test_nor_a_channel_wallet_whose_policy_no_screen_shows(invitation):
    spec = spec_for_channels(spec_of("frost"), 1, bytes(32))
    refused(invitation, "additional way to spend", charter={"spec": spec})


def test_nor_one_with_an_outsider_or_of_another_kind(invitation):
    refused(invitation, "invalid plan", charter={"outsiders": (Outsider("bank", "xpub", True),)})
    refused(invitation, "invalid plan", charter={"scheme": "musig2"})
    refused(invitation, "one device alone", charter={"t": 1})
    refused(invitation, "invalid plan", charter={"t": 4})


def test_nor_one_without_one_of_the_devices(invitation):
    seats, at = planned(invitation)
    members = decode(decode(at.plan, Plan).charter, Charter).members
    refused(invitation, "invalid plan", charter={"members": members[:2]})
    with pytest.raises(Misbehaviour, match="not every device", check=has_code("invalid-plan")):
        seats[2].receive(heard(changed(at.plan, charter={"members": members[1:]})))


def test_a_plan_for_one_device_is_not_taken(invitation):
    """An attacker with the invitation poses as the server, and offers the phone a wallet in which nobody can be
    asked.
    """
    phone = seat(invitation, "phone")
    parts, made = [phone.me.part], [phone.commitment, bytes(32)]
    alone = encode(table(invitation, phone, threshold=1).make(parts, made))
    with raises_code(Misbehaviour, "invalid-plan", match="for 1 devices, expected 2"):
        phone.receive(heard(alone, wanted=2))
    with raises_code(PeerError, "unreadable-reply"):
        phone.receive(heard(alone, wanted=1))


def test_nor_one_for_fewer_or_more_than_were_to_meet(invitation):
    refused(invitation, "3 devices, expected 2", wanted=2)
    refused(invitation, "3 devices, expected 4", wanted=4)


def test_nor_parties_that_no_screen_names(invitation):
    seats, at = planned(invitation)
    roster = decode(decode(at.plan, Plan).roster, Roster)
    spy = party("client", "spy").part
    spies = (*roster.clients, type(roster.clients[0])("spy", spy.identity, spy.transport))
    with raises_code(Misbehaviour, "invalid-plan", match="summary would not show"):
        seats[2].receive(heard(changed(at.plan, roster={"clients": spies})))


def test_nor_a_role_that_no_screen_names(invitation):
    """Policies refer to roles, so a device posing as an approver's would take over that approver's vote."""
    seats, at = planned(invitation)
    roster = decode(decode(at.plan, Plan).roster, Roster)
    nodes = tuple(msgspec.structs.replace(node, role="phone") for node in roster.nodes)
    with raises_code(Misbehaviour, "invalid-plan", match="assigns a role"):
        seats[2].receive(heard(changed(at.plan, roster={"nodes": nodes})))
    seats = [*three(invitation), treasurer(invitation, "anna"), treasurer(invitation, "ben")]
    at = table(invitation, seats[0], people=2, set_up="company")
    for one in seats:
        at.receive(one.send(), 0)
    roster = decode(decode(at.plan, Plan).roster, Roster)
    annas = tuple(msgspec.structs.replace(client, person="anna") for client in roster.clients)
    with raises_code(Misbehaviour, "invalid-plan", match="assigns a role"):
        seats[2].receive(heard(changed(at.plan, roster={"clients": annas}), wanted=5))


def test_nor_a_policy_that_does_not_load_or_is_missing(invitation):
    seats, at = planned(invitation)
    good = decode(at.plan, Plan).policies
    for policies in (
        good[:2],
        (*good, good[0]),
        ("rubbish", *good[1:]),
        (good[0].replace("regtest", "signet"), *good[1:]),
    ):
        with raises_code(Misbehaviour, "invalid-plan"):
            seats[2].receive(heard(changed(at.plan, policies=policies)))


def test_nor_one_in_which_this_device_committed_to_something_else(invitation):
    refused(invitation, "commitment that this device did not make", commitments=(os.urandom(32),) * 3)


def test_a_policy_that_this_program_would_not_make_is_not_ready(invitation):
    _, at = planned(invitation)
    plan = decode(at.plan, Plan)
    roster = decode(plan.roster, Roster)
    for node, text in zip(roster.nodes, plan.policies, strict=True):
        assert built_in_name("solo", node, text, roster, READY)
        assert not built_in_name("solo", node, text.replace("then: ask\n", "then: approve\n"), roster, READY)
        assert not built_in_name("solo", node, f"{text}# the words are: guide dream same\n", roster, READY)
        assert not built_in_name("unknown", node, text, roster, READY)
        assert not built_in_name("company", node, text, roster, READY), "and nobody there could say its yes"


# Text that an attacker could put on a screen.


def test_no_word_of_the_table_is_shown(invitation):
    """An attacker between home and phone knows the code that home expects, and must not get the phone to display it."""
    home, phone, his = seat(invitation, "home"), seat(invitation, "phone"), seat(invitation, "phone")
    meet(table(invitation, home, nodes=2), home, his)
    wanted = " ".join(home.asked[0][1])
    for field in range(1, 6):
        said = [RELEASE, "full", "home", "regtest", 2, ["home"], b"", [], []]
        said[field] = [f"only here: {wanted}"] if field == 5 else f"only here: {wanted}"
        with pytest.raises((Refused, PeerError)) as caught:
            phone.receive(msgspec.msgpack.encode(said))
        assert wanted not in str(caught.value)


def test_names_cannot_move_the_cursor(invitation):
    for name in ("\x1b[2J", "home\n", "HOME", "a b", "x" * 32, ""):
        said = msgspec.msgpack.encode([RELEASE, "", "", "regtest", 3, [name], b"", [], []])
        with raises_code(PeerError, "unreadable-reply"):
            read_server_reply(said)


def test_no_name_stands_for_the_words_that_another_screen_expects(invitation):
    """Its name would appear in a prompt after the real devices, where it could spell out a confirmation code."""
    for name in ("dry-rose", "dry-rosebud", "1-dry-rose"):
        with pytest.raises(Refused) as caught:
            read_server_reply(encode(ServerReply(RELEASE, "words-differ", name, "regtest", 3, ())))
        assert "dry" not in str(caught.value)
        phone, his = seat(invitation, "phone"), seat(invitation, name)
        at = table(invitation, his, nodes=2)
        with raises_code(Refused, "pairing-conflict"):
            meet(at, his, phone)
        parts, made = [his.me.part, phone.me.part], [his.commitment, phone.commitment]
        with raises_code(Misbehaviour, "invalid-plan", match="mistaken for a confirmation code"):
            phone.receive(heard(encode(at.make(parts, made)), wanted=2))
    assert not any(
        map(could_be_words, ("home", "phone", "anna-phone", "offline", "pixel-8", "home-coordinator"))
    )


def test_each_trouble_has_a_sentence_of_our_own():
    for code in TROUBLE:
        with pytest.raises((Refused, PeerError)) as caught:
            read_server_reply(encode(ServerReply(RELEASE, code, "phone", "regtest", 3, ())))
        assert "{" not in str(caught.value)


# A device that lies to the pairing server.


def test_nobody_takes_a_seat_with_anothers_keys_or_name(invitation):
    """Otherwise one message could crash the server for everyone when it builds the plan."""
    home, offline, phone = three(invitation)
    at = table(invitation, home)
    meet(at, home, offline, rounds=1)
    thief = party("node", "thief")
    for stolen in ({"transport": home.me.part.transport}, {"host_pubkeys": home.me.part.host_pubkeys}):
        part = msgspec.structs.replace(thief.part, **stolen)
        with raises_code(Refused, "pairing-conflict"):
            sit(at, invitation, part, thief)
    renamed = msgspec.structs.replace(offline.me.part, name="home")
    with raises_code(Refused, "name-taken", match="home is"):
        sit(at, invitation, renamed, offline.me)
    meet(at, home, offline, phone)
    assert home.words


def sit(at, invitation, part, me):
    from cluster.protocol.roster.public_part import write_public_part

    made = commitment(part.identity, bytes(32))
    said = DeviceMessage(invitation.meeting, write_public_part(part, me.identity), made)
    return read_server_reply(at.receive(signed(said, me.identity), 0))


def test_nobody_speaks_for_another(invitation):
    home, offline, _ = three(invitation)
    at = table(invitation, home)
    home.receive(at.receive(home.send(), 0))
    forged = signed(read_device_message(home.send())[0], offline.me.identity)
    assert decode(at.receive(forged, 0), ServerReply).trouble == "unreadable"


def test_nobody_takes_the_role_of_another(invitation):
    """A till may spend once the owners of home and phone agree, so the phone must not be able to forge home's
    approval.
    """
    home, till, _ = three(invitation)
    phone = seat(invitation, "phone", party("node", "phone", roles=("home",)))
    at = table(invitation, home, set_up="shop")
    with raises_code(Refused, "pairing-conflict"):
        meet(at, home, phone, till)
    parts = [one.me.part for one in (home, phone, till)]
    plan = encode(at.make(parts, [one.commitment for one in (home, till, phone)]))
    with raises_code(Misbehaviour, "invalid-plan", match="assigns a role"):
        till.receive(heard(plan))


# The first device checks the plan against its request: codes do not reveal a false plan that all devices share.


def begun_at(at, threshold=2) -> PairingSetup:
    return PairingSetup(
        RequestedWallet("solo", "savings", threshold),
        at.wanted.nodes,
        at.wanted.people,
        at.wanted.beside,
        READY,
    )


def test_no_table_puts_its_own_client_in_the_place_of_the_first_devices(invitation):
    """It could request payments forever, and all screens would show the same codes."""
    seats = three(invitation)
    seats[0].begun = begun_at(table(invitation, seats[0]))
    with raises_code(Misbehaviour, "plan-other-parties", match="home-c"):
        # whose coordinator and client have the same names but other keys
        meet(table(invitation, seats[0]), *seats)
    assert seats[0].opening not in seats[0].send()


def test_no_table_changes_what_the_first_device_asked_for(invitation):
    seats = three(invitation)
    at = table(invitation, seats[0], threshold=2)
    seats[0].begun = begun_at(at, threshold=3)
    with raises_code(Misbehaviour, "plan-other-wallet"):
        meet(at, *seats)


def test_no_table_gives_the_spare_the_policy_of_an_everyday_device(invitation):
    """All screens would show it, with the same codes."""
    seats, at = planned(invitation, set_up="shop")
    seats[0].begun = PairingSetup(RequestedWallet("shop", "savings", 2), 3, 0, at.wanted.beside, READY)
    roster = decode(decode(at.plan, Plan).roster, Roster)
    loose = tuple(ready_policy(READY["solo"], node.name, roster) for node in roster.nodes)
    with raises_code(Misbehaviour, "plan-other-policies"):
        seats[0].receive(heard(changed(at.plan, policies=loose)))
    seats[0].receive(heard(at.plan))


def test_and_takes_the_plan_that_it_asked_for(invitation):
    seats = three(invitation)
    at = table(invitation, seats[0])
    seats[0].begun = begun_at(at)
    meet(at, *seats)
    assert seats[0].words
