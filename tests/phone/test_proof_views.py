"""A request to sign a text on the phone. The worker is a stand-in, whose answers come from a real node."""

from handset.viewer import SOLO
from worlds.message_proofs import approve_proof, request_proof
from worlds.proof_texts import PLAIN, WORST, part

from cluster.protocol.requests.subject import request_number

IS_IN_ORDER = """(() => {
  const [lead, text, caution, yes] = ['.lead', 'blockquote', '.notice.warn', '.acts .yes']
    .map((it) => document.querySelector(it));
  const tops = [lead, text, caution, yes].map((it) => it.getBoundingClientRect().top);
  return tops.every((top, at) => !at || top > tops[at - 1]) && text.scrollHeight <= text.clientHeight + 1
    && text.scrollWidth <= text.clientWidth && text.clientHeight < 1000;
})()"""


def asks(at, text=PLAIN, *parts):
    views = []

    def ask():
        views.extend(request_proof(at.world, at.wallet, text, paths) for paths in parts or [part(0, 1)])
        at.world.run(ms=1_500)

    at.worker.goes_on(ask)
    at.phone.reads("home asks to sign a text")
    at.opens("approval", id=views[0].subject.request_id.hex())
    at.phone.sees("home asks to sign a text")
    return views


def approved(at):
    answers = [said["request"] for said in at.worker.said if said.get("request", {}).get("do") == "answer"]
    return [answer["id"] for answer in answers if answer["yes"]]


def test_a_proof_is_approved_only_with_the_passkey_and_never_looks_like_a_payment(handler, looked):
    at = handler()
    [view] = asks(at)
    for words in ("moves no coins", "login or a contract", "savings", PLAIN):
        assert words in at.phone.text
    assert at.wallet.public.address(*part(0, 1)) in "".join(at.phone.text.split())
    looked(at.phone, "proof-short")
    at.phone.face(knows=False)
    at.phone.press("Approve")
    at.phone.idle()
    assert approved(at) == []
    at.phone.face(knows=True)
    at.phone.press("Approve")
    at.phone.sees("You approved the text")
    looked(at.phone, "proof-approved")
    at.phone.press("Done")
    at.phone.reads("Sign a text for 1 address")
    assert at.phone.run("document.querySelector('.activity .sum').textContent") == ""
    looked(at.phone, "proof-in-list")
    at.phone.press("Sign a text for 1 address")
    at.phone.at("proof")
    at.send("home", view)
    at.phone.sees("The text is signed")
    at.phone.reload()
    at.phone.at("home")
    at.opens("proof", id=view.subject.request_id.hex())
    at.phone.sees("The text is signed")


def test_each_text_is_shown_whole_as_text_and_before_the_buttons(handler, looked):
    at = handler(is_app=True)
    for name, text in WORST.items():
        asks(at, text)
        at.phone.resize(360, 640)
        assert at.phone.run("document.querySelector('blockquote').textContent") == text
        assert at.phone.run(IS_IN_ORDER), name
        assert at.phone.run("[window.hit, document.querySelector('main img')]") == [None, None]
        if name != "imitation":  # the check for a terminal's spellings would find its amount
            looked(at.phone, f"proof-{name.replace(' ', '-')}")
        at.phone.press("Refuse")
        at.phone.sees("You refused the text")
        at.phone.press("Done")
        at.phone.at("home")


def test_reserves_are_approved_together_except_a_part_that_was_refused_elsewhere(handler, looked):
    at = handler()
    *parts, refused = asks(at, PLAIN, *map(part, range(4)))
    at.phone.reads("Approve all 4")
    at.worker.goes_on(lambda: (approve_proof(at.world, refused, ["home"], yes=False), at.world.run(ms=2_000)))
    at.phone.reads("Approve all 3")
    looked(at.phone, "proof-reserves")
    at.phone.press("Approve all 3")
    at.phone.sees("You approved the text")
    assert approved(at) == [view.subject.request_id.hex() for view in parts]
    at.opens("approval", id=refused.subject.request_id.hex())
    at.phone.reads("refused this text")
    at.phone.press("Approve")
    at.phone.reads("Tick the box first")
    assert len(approved(at)) == 3


def test_a_policy_can_demand_the_number(handler):
    at = handler(SOLO + "proofs: {match: true}\n")
    [view] = asks(at)
    number = request_number(view.subject.request_id)
    at.phone.type("The number on", f"{(int(number) + 1) % 10**6:06}")
    at.phone.press("Approve")
    at.phone.reads("not the number of this request")
    at.phone.type("The number on", number)
    at.phone.press("Approve")
    at.phone.sees("You approved the text")
