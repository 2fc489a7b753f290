"""The page's words for who must still act on a payment."""

import json
import shutil
import subprocess

import pytest
from handset.standin import PAGE
from msgspec import to_builtins
from msgspec.structs import replace

from cluster.protocol.requests.still_needed import Act, StillNeeded, sentence

pytestmark = pytest.mark.skipif(
    not shutil.which("node"), reason="NO TEST OF THE WORDS: node is not installed"
)

TREASURER = Act("approve", 1, ("ben", "cara"), "treasurer", 1, 2)


def said(expression, view="requests/still.mjs"):
    module = json.dumps((PAGE / "views" / view).as_uri())
    script = f"import({module}).then((page) => console.log(JSON.stringify({expression} ?? null)))"
    return json.loads(subprocess.run(["node", "-e", script], capture_output=True, check=True).stdout)


def answers(*acts):
    return json.dumps({"still": to_builtins(StillNeeded(acts, None, ""))})


def test_people_come_before_devices_and_only_devices_call_for_a_trip():
    cold = Act("connect", 1, ("vault",))
    assert said(f"page.stillLines({answers(cold, TREASURER)})") == [
        "1 of 2 treasurers; ben or cara must approve.",
        "“vault” must take part but is not connected. Switch it on or, if it is air-gapped, "
        "carry the request to it.",
    ]
    assert said(f"[{answers(TREASURER)}, {answers(cold, TREASURER)}].map(page.needsDevices)") == [False, True]


@pytest.mark.parametrize("kind", ["approve", "owner", "connect", "carry", "answer"])
@pytest.mark.parametrize("need", [0, 2])
def test_what_a_quorum_can_do_without_is_no_must_and_names_the_alternative(kind, need):
    act = Act(kind, 1, ("ann",), need=need, is_optional=True, instead=("home", "shop"))
    acts = answers(act, replace(act, instead=(), is_after_wait=True))
    now, later = said(f"page.stillLines({acts})")
    assert "must" not in now + later and "needs" not in now.lower()
    assert "ann" in now and now.endswith(" Or “home” and “shop” may sign instead.")
    assert later.endswith(" After a wait, other devices may sign instead.")


def test_a_refusal_that_leaves_no_quorum_is_named_and_calls_for_no_trip():
    act = Act("reconsider", 1, ("audit",))
    blocked = {"still": to_builtins(StillNeeded((act,), None, sentence(act)))}
    [line] = said(f"page.stillLines({json.dumps(blocked)})")
    assert "quorum can sign without audit" in line and "withdraw" in line
    assert said(f"page.needsDevices({json.dumps(blocked)})") is False


def test_an_unknown_demand_leaves_the_count_of_nodes_in_place():
    assert said(f"page.stillLines({answers(TREASURER, Act('unknown', 1, ('office',)))})") is None


def test_the_first_devices_sentence_serves_only_while_the_payment_waits():
    text = "1 of 2 treasurers; ben must approve"
    payments = json.dumps(
        [{"status": status, "explanation": text} for status in ("awaiting_approval", "failed")]
    )
    lines = f"{payments}.map((one) => page.stillLines({{ told: page.toldBy(one) }}) ?? null)"
    assert said(lines) == [[f"{text}."], None]
