"""An upgrade activates no waiting payee or amounts, and loses no name and no removal."""

from worlds.audited_worlds import audit_of, blamed
from worlds.spends import payment
from worlds.suppliers import ACME, COMPANY, COOLDOWN_MS, DAY_MS, OTHER, SupplierWorld

from cluster.admin.policy.payee_views import shown_at_node
from cluster.io.settings.payees import with_payee
from cluster.protocol.messages.changes.stored_payees import (
    StoredAddition,
    StoredAmounts,
    StoredRemoval,
    StoredReply,
    StoredReport,
)
from cluster.protocol.messages.codec import MessageSigner, encode
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.records.signer.payees import LIFE_MS, PayeeStatement
from cluster.protocol.records.table import note
from curve import tagged_hash
from taproot import Network, address_to_script

WITH_ACME = with_payee(COMPANY, "suppliers", ACME)
FORMS = {
    StoredAddition: (Kind.PAYEE_PROPOSAL, "assent/policy/payee"),
    StoredRemoval: (Kind.PAYEE_REMOVAL, "assent/policy/payee-removal"),
    StoredAmounts: (Kind.AMOUNTS_PROPOSAL, "assent/policy/amounts"),
}


def upgraded(world, form, *fields, end=None, id_of_another=False):
    """Restart each node with ann's proposal and ben's consent in its log, as release 15 stored them."""
    now_ms, (kind, tag) = world.now.wall_ms, FORMS[form]
    body = form(*fields, world.entropy(), now_ms, now_ms + LIFE_MS)
    key = tagged_hash(
        tag, world.roster.cluster_id, NO_ID, world.key("ben" if id_of_another else "ann"), encode(body)
    )

    def record(author, kind, body):
        signer = MessageSigner(world.seats[author].identity, world.roster.cluster_id, bytes(16))
        return note(
            PayeeStatement(now_ms, key, signer.send(kind, NO_ID, body, request_id=key, expires_at_ms=now_ms))
        )

    for name in world.node_names:
        world.stop(name)
        world.seats[name].disk += [
            record("ann", kind, body),
            record("ben", Kind.PAYEE_REPLY, StoredReply(True)),
        ]
        world.seats[name].disk += [record(name, Kind.PAYEE_REPORT, StoredReport(end))] if end else []
        world.restart(name)
    world.settle(11_000)
    return key


def to_repeat(world):
    shown = shown_at_node(world.node("node1"), world.now.wall_ms)
    return [bytes.fromhex(it.id) for it in shown if it.state == "upgraded" and not it.open_at]


def test_a_waiting_payee_and_waiting_amounts_end_and_the_owner_is_told_once():
    world = SupplierWorld()
    made = [
        upgraded(world, StoredAddition, (ACME,), "acme"),
        upgraded(world, StoredAmounts, world.parts({"usual": "1btc"})),
    ]
    world.wait(COOLDOWN_MS)
    assert ([world.ends(key) for key in made], world.text()) == ([{("upgraded", "none")}] * 2, COMPANY)
    assert [it.subject for it in world.seats["node1"].told if "propose it again" in it.text] == made
    assert to_repeat(world) == made
    world.add()
    assert (world.listing(), to_repeat(world)) == (world.everyone, made[1:])
    world.wait(LIFE_MS)
    assert to_repeat(world) == []
    assert not blamed(audit_of(world))


def test_an_added_payee_keeps_its_name():
    world = SupplierWorld(WITH_ACME)
    upgraded(world, StoredAddition, (ACME,), "acme", end="in-force")
    world.wait(100 * DAY_MS)
    for name in world.node_names:
        world.snapshot(name)
        world.restart(name)
    assert world.names() == world.names("node0") == {ACME: "acme"}
    assert not blamed(audit_of(world))


def test_a_removal_that_still_waited_takes_effect_and_warns_for_good():
    world = SupplierWorld(WITH_ACME)
    upgraded(world, StoredRemoval, (ACME,), "", ())
    assert not world.listing()
    world.wait(100 * DAY_MS)
    world.snapshot("node0")
    world.restart("node0")
    view = world.request(world.wallet, payment(world.wallet, script=address_to_script(ACME, Network.REGTEST)))
    assert world.node("node0").policies.payees.removed_among(view.subject) is not None
    world.add()
    assert world.listing() == world.everyone


def test_the_audit_still_checks_the_id_of_an_old_proposal():
    world = SupplierWorld()
    upgraded(world, StoredAddition, (OTHER,), "other", id_of_another=True)
    assert {name for name, _ in blamed(audit_of(world))} == world.everyone
