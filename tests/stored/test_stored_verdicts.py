"""Up to release 15 a verdict's codes held facts too. Such verdicts still verify, and give today's fields."""

import pytest
from msgspec import msgpack
from worlds.spends import payment
from worlds.world import World

from assent._client.payment_state.database.unrecorded import verdicts_column, verdicts_in
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN, BadMessage, open_inner
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.messages.spending.signing import PayeeRefused, Report, SignerWait
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.table import read
from cluster.protocol.requests.service.payment_results import NodeVerdict

REASONS = ("policy-ask-people", "policy-wait")
FACTS = (
    "reported-60s-of-600s",
    "as-rescue",
    "people-1-of-2-treasurer",
    "people-1-of-3",
    "needs-person-ann",
    "needs-owner",
    "catching-up",
    "delay-until-1767225600",
    "approval-lasts-86400s",
    "output-3",
    "repeat-of-5f0c1234",
    "payee-removed-0-0-1767225600-0011223344556677",
    "refused-1-2-1767225600-40000-0011223344556677",
    "suspended-5f0c12345f0c1235",
    "used-up-1-0-86400",
    "once-approved-2-1-0-0-540s",
)
ANSWER = NodeVerdict("home", "online", "wait", REASONS, wait_left_s=540, delay_ends_ms=1_767_225_600_000)


@pytest.fixture(scope="module")
def old_verdict():
    world = World()
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    world.run(lambda: view.final is not None)
    letters = (msgpack.decode(said.letter) for said in world.seats["node0"].said)
    header, body = next(letter for letter in letters if letter[0][1] == Kind.VERDICT)

    def signed(codes):
        letter = msgpack.encode([header, [body[0], codes, *body[2:12]]])
        return SignedMessage(letter, world.seats["node0"].identity.sign(SIGNATURE_DOMAIN + letter))

    return signed


def test_a_signed_verdict_keeps_its_reasons_its_warnings_and_what_signers_act_on(old_verdict):
    signed = old_verdict([*REASONS, *FACTS])
    message = open_inner(signed, Kind.VERDICT)
    verdict = message.body
    assert (message.signed, verdict.codes, verdict.is_rescue) == (signed, REASONS, True)
    assert verdict.signer_wait == SignerWait(60, 600, is_reported=True)
    refusal = PayeeRefused(1, 2, 1_767_225_600, 40_000, bytes.fromhex("0011223344556677"))
    assert verdict.report == Report(forbidden=(3,), refusals=(refusal,))


@pytest.mark.parametrize(
    "codes", ["policy-ask", {"policy-ask": 1}, [7], [b"x"], None, ["Policy"], ["x"] * 33]
)
def test_malformed_codes_are_refused(old_verdict, codes):
    with pytest.raises(BadMessage, match="letter-form"):
        open_inner(old_verdict(codes), Kind.VERDICT)


def test_the_answers_in_a_wallets_database_are_read():
    stored = {"node": "home", "reach": "online", "decision": "wait", "codes": [*REASONS, *FACTS]}
    assert verdicts_in(msgpack.encode([stored])) == verdicts_in(verdicts_column([ANSWER])) == (ANSWER,)


def test_the_answers_in_a_clients_log_are_read():
    answer = ["home", "online", "wait", [*REASONS, *FACTS], False, [], []]
    record = read(Record("payment-answers", NO_WALLET, msgpack.encode([7, [[bytes(32), 7, [answer], True]]])))
    assert verdicts_in(msgpack.encode(record.answers[0].verdicts)) == (ANSWER,)
