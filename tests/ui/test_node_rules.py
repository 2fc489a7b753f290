# tier: all
"""A treasurer's views of the enterprise's policies in Chromium, with fixed replies in place of a cluster."""

from profiles.shipped import texts
from ui.test_bookkeeping import look
from ui.test_overview import act, pytestmark, served  # noqa: F401

from cluster.admin.policy.node_policies import NodePolicies, NodePolicy, NotShown
from cluster.features.phone.device.policy_facts import policy_facts


def test_each_nodes_rules_and_payees_are_shown_under_its_name():
    files = {name: texts(f"enterprise/{name}") for name in ("treasury", "security", "audit")}
    policies = [NodePolicy(name, 1, "ab" * 32, 0, file.text, file.base) for name, file in files.items()]
    policies.append(NodePolicy("operations", 1, None, 0, "<img src=x onerror='window.hit=1'>", None))
    shown = NodePolicies("savings", 3, tuple(policies), (NotShown("cold", "no-answer"),))
    replies = {"node-policies": policy_facts(shown), "payee-list": {"payees": [], "is_known": True}}

    def answer(body):
        return {"reply": replies[body["act"]]} if body["act"] in replies else act(body)

    with served(answer) as (server, browser):
        page = browser.phone(server.new_link(), width=1280, height=800)
        page.at("home")
        for place, text in (("Payees", "list payroll"), ("Rules", "Rules of security")):
            page.press(place)
            page.reads(text)
            assert "cold did not answer" in page.text and "rules of operations are invalid" in page.text
            look(page, f"treasurer-{place.lower()}")
