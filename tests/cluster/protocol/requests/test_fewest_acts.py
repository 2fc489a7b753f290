"""Every device says who must still act on a request, from the verdicts of real nodes."""

import pytest
from msgspec.structs import replace
from worlds.company import CANCEL, DAY_MS, HEAD, PEOPLE, TWO, Company
from worlds.policed import PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.started import StartedWorld

from assent._client.signing.awaited_words import awaited_text
from assent._client.signing.errors import outcome_error
from assent._client.signing.events import NodeDelays
from assent._client.signing.verdict_words import decided
from assent._client.signing.verdicts import Verdicts
from assent.cli.request_rows import approval_rows, status_rows
from assent.events import Level
from cluster.admin.dates import local_date
from cluster.admin.signing.request_details import approvals_at_approver, approvals_at_node
from cluster.admin.signing.request_shown import request_shown
from cluster.protocol.messages.spending.signing import NO_REPORT, Report, RoleCount
from cluster.protocol.requests.fewest_acts import Stance, fewest_acts
from cluster.signer.node.owner_commands import Answer

ASKS = HEAD + "    then: ask\n"
APPROVES = HEAD + "    then: approve\n"


def requested(world, life_ms=2 * DAY_MS):
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet, script=STRANGER), life_ms=life_ms)
    world.run(ms=7_000)
    return view


def mixed(*policies, threshold=2):
    world = PolicedWorld("", threshold, len(policies), people=PEOPLE)
    for name, policy in zip(world.node_names, policies, strict=True):
        world.adopt(name, policy)
    return world


def says(world, view, name):
    world.says(name, view.subject.request_id, True)
    world.run(ms=7_000)


def at_client(world, view):
    return Verdicts(world.roster).still_needed(view)


def at_node(world, view, name):
    node = world.node(name)
    return approvals_at_node(node, node.ticket(view.subject.request_id), world.now.wall_ms)


def at_approver(world, view, name):
    person = world.person(name)
    world.perform(name, person.look(None, world.now, world.entropy()))
    world.run(ms=1_000)
    return approvals_at_approver(person, person.views[view.subject.request_id])


def test_one_treasurer_of_the_ready_company_is_sent_to_another_and_not_to_the_spare():
    world = StartedWorld("company")
    wallet = world.make_wallet()
    world.stop("spare")
    world.run(ms=30_000)
    view = world.request(wallet, payment(wallet, script=STRANGER))
    world.run(ms=7_000)
    assert at_client(world, view).text == "0 of 2 treasurers; 2 of tara, tess and theo must approve"
    says(world, view, "tara")
    expected, verdicts = "1 of 2 treasurers; tess or theo must approve", Verdicts(world.roster)
    for approvals in (at_approver(world, view, "tara"), at_node(world, view, "office")):
        assert approval_rows(approvals, world.people) == [
            "  people who approved: tara",
            f"  still needed: {expected}",
        ]
    events = [*verdicts.events(view), *verdicts.missing_nodes(view)]
    shown = "\n".join(event.describe() for event in events if event.level is not Level.DETAIL)
    error = outcome_error(view, verdicts, "", heard=True)
    for text in (shown, str(error)):
        assert f"still needed by {local_date(view.asked.expires_at_ms)}: {expected}" in text
        assert "spare" not in text and "owner" not in text
    assert error.code == "awaiting-approval"
    assert awaited_text(verdicts.answers()) == expected
    says(world, view, "tess")
    assert view.final is not None


def test_a_node_that_is_off_is_named_only_if_no_quorum_can_do_without_it():
    world = mixed(TWO, TWO, TWO)
    view = requested(world)
    world.stop("node2")
    world.run(ms=60_000)
    assert at_approver(world, view, "ann").still.names("connect") == []
    world.stop("node1")
    world.run(ms=60_000)
    still = at_approver(world, view, "ann").still
    assert still.text.endswith("; node1 or node2 must take part, but cannot be reached")


def test_the_further_demand_of_one_node_is_named_only_if_that_node_is_needed():
    stricter = TWO.replace("{people:", "{owner: true, people:")
    world = mixed(TWO, TWO, stricter)
    view = requested(world)
    assert at_client(world, view).text == "0 of 2 treasurers; 2 of ann, bob and tom must approve"
    world.answer("node1", Answer(view.subject.request_id, False))
    world.run(ms=2_000)
    assert at_client(world, view).text.endswith("must approve; the owner of node2 must approve")


def test_a_role_that_the_verdicts_demand_is_named_although_enough_nodes_approve():
    demands = APPROVES + "    quorum: {roles: [role2]}\n"
    world = mixed(demands, demands, ASKS)
    view = requested(world)
    assert at_client(world, view).text == at_node(world, view, "node0").still.text
    assert at_client(world, view).text == "the owner of node2 must approve"


def test_an_owner_is_not_told_to_approve_what_the_needed_nodes_policy_refuses():
    demands = APPROVES + "    quorum: {roles: [role2]}\n"
    world = mixed(demands, demands, APPROVES + "deny: [{name: all, when: {pays_any: anyone}}]\n")
    text = at_client(world, requested(world)).text
    assert text == "no quorum can sign without node2, which refused; the requester can withdraw the payment"


def test_an_approval_that_has_lapsed_is_asked_for_again():
    world = mixed(TWO, TWO, TWO)
    view = requested(world)
    says(world, view, "ann")
    world.advance(DAY_MS + 60_000)
    world.run(ms=20_000)
    says(world, view, "bob")
    assert at_client(world, view).text == "1 of 2 treasurers; ann or tom must approve"
    assert at_node(world, view, "node0").still.text == at_client(world, view).text


@pytest.mark.parametrize(
    ("ask", "text"),
    [
        ("{distinct: 2}", "1 of 2 different approvers; bob or eve must approve"),
        ("{people: {treasurer: 1, board: 1}}", "0 of 1 approver of role board; bob must approve"),
        ("{people: {treasurer: 3}}", "1 of 3 treasurers; only bob can approve"),
    ],
)
def test_roles_are_counted_apart_and_the_requester_is_left_out(ask, text):
    company = Company(HEAD + f"    then: {{ask: {ask}}}\n", client_of="tom")
    company.says("ann")
    company.world.run(ms=7_000)
    assert at_client(company.world, company.view).text.startswith(text)


def test_a_delay_is_shown_with_its_end_and_the_people_whom_it_does_not_replace():
    both = CANCEL.replace("{wait:", "{ask: {people: {treasurer: 1}}, wait:")
    world = mixed(both, both, both)
    view = requested(world)
    assert at_client(world, view).text == "0 of 1 treasurer; ann, bob or tom must approve"
    says(world, view, "ann")
    still = at_client(world, view)
    assert still.acts == ()
    world.advance(still.delay_ends_ms - world.now.wall_ms - 120_000)
    assert not world.run(lambda: view.final is not None, ms=30_000)
    assert world.run(lambda: view.final is not None, ms=100_000)


def test_without_the_reports_it_says_unknown():
    world = mixed(TWO, TWO, TWO)
    view = requested(world)
    for node in view.nodes.values():
        node.verdict = replace(node.verdict, report=NO_REPORT)
    stances = {world.roster.name_of(key): Stance.of(node.verdict) for key, node in view.nodes.items()}
    assert fewest_acts(view.subject, world.roster, stances, []).text.startswith("it is unknown what 2 of")
    verdicts = Verdicts(world.roster)
    verdicts.events(view)
    assert "waiting for the approvers in the policy of" in str(outcome_error(view, verdicts, "", heard=True))


def test_a_node_that_lies_about_people_cannot_lengthen_the_advice():
    world = mixed(TWO, TWO, TWO)
    view = requested(world)
    liar = view.nodes[world.seats["node0"].identity.public]
    liar.verdict = replace(liar.verdict, report=Report((RoleCount("x", 0, 99),), ("mallory",)))
    assert at_client(world, view).text == "0 of 2 treasurers; 2 of ann, bob and tom must approve"


def test_a_needed_node_that_lies_cannot_name_strangers_as_approvers():
    world = mixed(TWO, TWO)
    view = requested(world)
    liar = view.nodes[world.seats["node0"].identity.public]
    liar.verdict = replace(
        liar.verdict, report=replace(liar.verdict.report, people=("support-at-evil-example",))
    )
    assert at_client(world, view).text == "0 of 2 treasurers; 2 of ann, bob and tom must approve"


def test_a_restarted_node_that_waits_for_its_clock_is_not_said_to_wait_for_oracles():
    week = "days: [mon, tue, wed, thu, fri, sat, sun]"
    policy = f"{TWO}zone: UTC\ndeny: [{{name: closed, unless: {{{week}}}, when: {{pays_any: anyone}}}}]\n"
    world = mixed(policy, policy, policy)
    view = requested(world)
    for name in ("node1", "node2"):
        world.stop(name)
    world.restart("node0")
    world.run(ms=20_000)
    verdict, node = view.nodes[world.seats["node0"].identity.public].verdict, world.node("node0")
    assert verdict.codes == ("policy-chain-fresh",)
    shown = request_shown(node, world.watch.judges["node0"], node.ticket(view.subject.request_id), world.now)
    verdicts = Verdicts(world.roster)
    [waiting] = [event.describe() for event in verdicts.events(view) if isinstance(event, NodeDelays)]
    for text in (decided(verdict.decision, verdict.codes), waiting, status_rows(shown, ())[0]):
        assert "a confirmed clock" in text
        assert "oracles" not in text
    assert "enough other nodes run to confirm" in verdicts.remedies()[0]


def test_an_approver_is_not_asked_again_while_her_approval_is_on_its_way():
    world = mixed(TWO, TWO, TWO)
    view = requested(world)
    at_approver(world, view, "ann")
    world.says("ann", view.subject.request_id, True)
    ann = world.person("ann")
    still = approvals_at_approver(ann, ann.views[view.subject.request_id]).still
    assert still.text == "1 of 2 treasurers; bob or tom must approve"
    world.run(ms=7_000)
    assert at_approver(world, view, "ann").still == still
