"""What the screens say while a payment waits under the enterprise's policy."""

import pytest
from worlds.office import Office

from assent._client.signing.awaited_words import awaited_condition, awaited_text
from assent._client.signing.errors import outcome_error
from assent._client.signing.verdicts import Verdicts
from assent.cli.request_rows import after_rejection, approval_rows
from cluster.admin.signing.request_details import approvals_at_approver, approvals_at_node
from cluster.signer.node.owner_commands import Answer


def without_cold(time="wed 10:00"):
    office = Office()
    office.stop("cold")
    office.run(ms=60_000)
    return office.pays(time)


def answers(office, *names, yes):
    for name in names:
        office.answer(name, Answer(office.view.subject.request_id, yes))
    office.run(ms=7_000)


def at_desk(office):
    """Return what `pay` prints while it waits, its error, and the payment's explanation."""
    view, verdicts = office.view, Verdicts(office.roster)
    shown = "\n".join(event.describe() for event in (*verdicts.events(view), *verdicts.missing_nodes(view)))
    return shown, str(outcome_error(view, verdicts, "", heard=True)), awaited_text(verdicts.answers())


def at_node(office, name):
    node = office.node(name)
    return approvals_at_node(node, node.ticket(office.view.subject.request_id), office.now.wall_ms)


def at_ann(office):
    ann = office.person("ann")
    office.perform("ann", ann.look(None, office.now, office.entropy()))
    office.run(ms=1_000)
    return approvals_at_approver(ann, ann.views[office.view.subject.request_id])


@pytest.mark.parametrize(
    ("refusing", "needed"),
    [("audit", "audit"), ("audit treasury", "audit"), ("operations treasury", "operations or treasury")],
)
def test_every_screen_names_the_refusal_that_leaves_no_quorum(refusing, needed):
    office = without_cold()
    answers(office, *refusing.split(), yes=False)
    seen = at_node(office, refusing.split()[0]), at_node(office, "security"), at_ann(office)
    for text in (*at_desk(office), *(approval_rows(approvals, office.people)[-1] for approvals in seen)):
        assert f"no quorum can sign without {needed}," in text
        assert "approve after all" in text and "withdraw" in text
        assert "to connect" not in text and "reach cold" not in text
        assert "still needed" not in text
    assert not any("can still sign" in after_rejection(approvals) for approvals in seen)
    assert not seen[2].wait_for("ann")


def test_the_payment_goes_on_if_that_owner_approves_after_all():
    office = without_cold()
    answers(office, "audit", yes=False)
    assert not office.is_signed_by("wed 13:00")
    assert f"`assent approve {office.view.subject.request_id.hex()[:16]}` on audit" in at_desk(office)[1]
    answers(office, "audit", yes=True)
    assert at_ann(office).wait_for("ann")
    office.reply("ann", "ben")
    assert not office.is_signed_by("wed 14:55")
    assert office.is_signed_by("wed 15:05")


def test_a_refusal_that_the_cold_node_can_make_up_for_still_calls_for_it():
    office = without_cold()
    answers(office, "treasury", yes=False)
    assert "waiting for cold to connect" in at_desk(office)[0]
    assert "others can still sign" in after_rejection(at_node(office, "treasury"))


@pytest.mark.parametrize("arrived", [2, 3])
def test_nobody_is_sent_to_the_cold_node_while_the_refusals_arrive(arrived):
    office = without_cold("wed 20:00")
    office.view.state = "asking"
    for node in [node for node in office.view.nodes.values() if node.refuses][arrived:]:
        node.verdict = None
    assert "to connect" not in at_desk(office)[0]


def test_a_delay_alone_is_not_shown_as_an_act_with_a_deadline():
    office = without_cold()
    office.reply("ann", "ben")
    for text in (*at_desk(office)[:2], approval_rows(at_ann(office), office.people)[-1]):
        assert "only time is still needed: the policy's delay ends at" in text


@pytest.mark.parametrize("condition", ["only_delay", "no_quorum"])
def test_what_a_request_lacks_is_known_whatever_the_sentences(condition, monkeypatch):
    for name in ("verdict_words.delay_text", "awaited_words.delay_text", "verdict_words.sentence"):
        monkeypatch.setattr(f"assent._client.signing.{name}", lambda _: "in other words")
    office = without_cold()
    if condition == "only_delay":
        office.reply("ann", "ben")
    else:
        answers(office, "audit", yes=False)
    verdicts, approvals = Verdicts(office.roster), at_ann(office)
    verdicts.events(office.view)
    assert awaited_condition(verdicts.answers()) == condition
    row = approval_rows(approvals, office.people)[-1]
    assert ("only time" in row, "still needed" in row) == (condition == "only_delay",) * 2
