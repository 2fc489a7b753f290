"""A treasurer's view of the nodes' rules on a phone, with a fixed reply in place of the nodes."""

from worlds.suppliers import COMPANY, address

from cluster.admin.policy.node_policies import NodePolicies, NodePolicy, NotShown
from cluster.features.phone.device.approver.person_policies import MAX_TEXT_CHARS, explain_within_limits
from cluster.features.phone.device.policy_facts import policy_facts

MARKUP = "<img src=x onerror=window.hit=1>"
NOTICES_A_DAY_LATER = """import("./views/rules/node-rules.mjs").then(({ gaps, nodePolicies }) => {
  const { now } = Date, read = nodePolicies({ chores: { every: () => "" } }, "savings");
  Date.now = () => now() + 86_400_000;
  const notices = gaps(read);
  Date.now = now;
  return notices.map((notice) => notice.textContent).join();
})"""


def test_gaps_are_named_markup_stays_text_and_offline_rules_are_marked(handler, looked):
    names = [MARKUP, "W" * 60, *(f"Shop {letter}" for letter in "ABCDEFG")]
    payees = "".join(f"    - {address(n)}  # {name}\n" for n, name in enumerate(names, 1))
    texts = {"home": COMPANY.replace("    - own\n", payees, 1), "shop": MARKUP, "audit": "#" * MAX_TEXT_CHARS}
    policies = tuple(NodePolicy(node, 1, None, 0, text, None) for node, text in texts.items())
    shown = NodePolicies(
        "savings", 3, policies, (NotShown("cold", "no-answer"), NotShown("office", "refused"))
    )
    reply = policy_facts(shown, [*map(explain_within_limits, policies)])
    at = handler()
    phone = at.phone
    at.worker.acts["node-policies"] = lambda wallet: reply
    at.opens("rules-and-payees", wallet="savings")
    for text in (
        "cold did not answer",
        "office has suspended you",
        "shop are invalid",
        "audit are too large",
    ):
        phone.reads(text)
    assert MARKUP in phone.text and not phone.run("document.querySelectorAll('main img').length")
    looked(phone, "rules-with-gaps")
    phone.type("Search by name or address", "nobody")
    phone.reads("No address in the rules matches")
    assert "out of date" not in phone.text
    assert "out of date" in phone.run(NOTICES_A_DAY_LATER)
    at.worker.events.put({"event": "line", "up": False})
    phone.reads("These rules may be out of date")
    phone.run("document.querySelectorAll('details').forEach((fold) => { fold.open = true; })")
    assert "Rules of home" in phone.text and phone.misfits() == []


def test_default_rules_are_folded_apart_however_they_are_worded(handler):
    shown = NodePolicies("savings", 3, (NodePolicy("home", 1, None, 0, COMPANY, None),), ())
    reply = policy_facts(shown)
    [group] = reply["groups"]
    for sentence in group["sentences"]:
        sentence["text"] = sentence["text"].replace("(by default)", "(preset)")
    at = handler()
    at.worker.acts["node-policies"] = lambda wallet: reply
    at.opens("rules-and-payees", wallet="savings")
    at.phone.reads("Standard rules")
    folds = at.phone.run("[...document.querySelectorAll('details')].map((fold) => fold.textContent)")
    [with_defaults] = [fold for fold in folds if "(preset)" in fold]
    assert with_defaults.startswith("Standard rules")


def test_an_address_that_is_only_blocked_has_no_button_to_remove_it(handler):
    text = COMPANY.replace("    - own\n", f"    - {address(1)}  # Acme\n  blocked: [{address(2)}]\n", 1)
    text += "deny:\n  - {name: blocked, when: {pays_any: blocked}}\n"
    reply = policy_facts(NodePolicies("savings", 3, (NodePolicy("home", 1, None, 0, text, None),), ()))
    assert len(reply["payees"]) == 2
    at = handler()
    at.worker.acts["node-policies"] = lambda wallet: reply
    at.opens("rules-and-payees", wallet="savings")
    at.phone.reads("Payees in the rules")
    labels = at.phone.run("[...document.querySelectorAll('.places button')].map((made) => made.ariaLabel)")
    assert labels == ["Remove Acme"]
