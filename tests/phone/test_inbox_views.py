"""A proposed payee and the addresses of a policy change on a phone, with a real node in a simulated world."""

import pytest
from handset.viewer import SOLO
from worlds.suppliers import ACME, address

from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import PolicyProposed
from policy.profile.payee_lists import packed, payees_digest
from taproot import Network, address_to_script

pytestmark = pytest.mark.slow


def listing(*entries):
    lines = "".join(f"    - {entry}\n" for entry in ("own", *entries))
    policy = SOLO.replace("change: {cooldown", "change: {nodes: [role1], payees: friends, cooldown")
    return policy.replace("    - own\n", lines, 1)


def proposes(at, text, **more):
    proposal = PolicyProposed(text, NO_WALLET, **more)
    at.worker.goes_on(lambda: (at.world.answer("home", proposal), at.world.run(ms=2_000)))
    at.phone.press("home wants looser rules")
    at.phone.sees("home wants looser rules")


def addresses(phone):
    return phone.run("[...document.querySelectorAll('main .address')].map((one) => one.textContent)")


def test_a_payee_is_shown_in_full_and_approved(handler, looked):
    at = handler(listing())
    world, node = at.world, at.world.node("home")
    payees = node.policies.payee_gate.opened()

    def propose():
        act = lambda turn: payees.propose([ACME], "Acme & Sons", NO_WALLET, turn)  # noqa: E731
        world.perform("home", node.visited(act, world.now, world.entropy()))
        world.run(ms=6_000)

    at.worker.goes_on(propose)
    at.phone.reads("home proposes a payee")
    looked(at.phone, "payee-banner")
    at.phone.press("home proposes a payee")
    at.phone.reads("The proposer calls it “Acme & Sons”")
    assert addresses(at.phone) == [ACME] and "the owner of phone" in at.phone.text
    looked(at.phone, "payee-proposed")
    at.phone.press("Approve")
    at.phone.reads("Done")
    at.phone.idle()
    [dossier] = payees.dossiers.values()
    assert dossier.replies[world.seats["phone"].identity.public]


def test_a_change_lists_added_and_removed_addresses_however_many(handler, looked):
    at = handler(listing(address(9)))
    proposes(at, listing(f"{ACME}  # Acme"))
    assert addresses(at.phone) == [ACME, address(9)]
    assert "Removed" in at.phone.text and "calls it “Acme”" in at.phone.text
    looked(at.phone, "change-addresses")
    at.phone.press("Stop this change")
    many = [address(number) for number in range(10, 710)]
    proposes(at, listing(address(9), *many))
    assert sorted(addresses(at.phone)) == sorted(many)
    at.phone.press("Approve")
    at.phone.at("home")
    assert (
        at.world.seats["phone"].identity.public
        in at.world.node("home").policies.own.pending[NO_WALLET].agreed
    )


def test_a_change_with_a_payee_file_can_only_be_stopped(handler, looked):
    at, data = handler(listing()), packed([address_to_script(ACME, Network.REGTEST)])
    digest = payees_digest(data)
    proposes(at, listing(f"file:staff.csv#{digest.hex()}"), payees=((digest, data),))
    at.phone.reads("A phone cannot approve it")
    assert at.phone.run("[...document.querySelectorAll('.acts button')].map((one) => one.textContent)") == [
        "Stop this change"
    ]
    looked(at.phone, "change-file")
