# tier: all
"""A node's log calls only those approvals counted that its verdict rested on."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from worlds.company import DAY_MS, HEAD, PEOPLE, TWO
from worlds.members import MemberWorld
from worlds.message_proofs import PATHS, request_proof
from worlds.node_logs import requests_of
from worlds.spends import STRANGER, payment

from cluster.io.settings.files import profile_of_texts
from cluster.signer.judge.always_asking import AlwaysAskingJudge
from cluster.signer.node.owner_commands import Answer, Freeze, Thaw
from taproot.framing import read_frame, write_frame

OWNER = HEAD + "    then: ask\n"
CHANGE = "change: {people: {treasurer: 1}, cooldown: 1h}\n"


class Firm(MemberWorld):
    def __init__(self, policy=TWO, **options):
        super().__init__(policy + CHANGE, people=PEOPLE, **options)
        self.wallet = self.make_wallet()
        self.wait(1_000)
        self.psbt = payment(self.wallet, script=STRANGER)

    def asks(self, psbt=None, life_ms=6 * DAY_MS):
        self.view = self.request(self.wallet, psbt or self.psbt, life_ms=life_ms)
        self.run(ms=1_000)
        return self

    def reply(self, *parties, yes=True):
        for party in parties:
            if party in self.people:
                self.says(party, self.view.subject.request_id, yes)
            else:
                self.answer(party, Answer(self.view.subject.request_id, yes))
            self.run(ms=1_000)
        return self

    def logged(self, root, node="node0"):
        """Return the last request's outcome, whose approvals counted, and why the others did not."""
        [entry] = [it for it in requests_of(self, root, node) if it.id == self.view.subject.request_id.hex()]
        self.entry = entry
        return (
            entry.outcome,
            [it.name for it in entry.approved_by],
            {it.name: it.why for it in entry.not_counted},
        )


def test_the_treasurers_count_at_a_signer_and_at_a_node_that_was_not_needed(tmp_path):
    firm = Firm().asks().reply("eve", "ann", "bob")
    assert firm.logged(tmp_path) == ("signed", ["ann", "bob"], {"eve": "role"})
    assert firm.entry.approved_by[1].roles == ("treasurer", "board")
    assert firm.entry.reported_signers == ("node0", "node1")
    assert firm.logged(tmp_path, "node2") == ("signed-by-others", ["ann", "bob"], {"eve": "role"})


def test_no_approval_counts_while_the_node_has_not_approved(tmp_path):
    assert Firm().asks().reply("ann").logged(tmp_path) == ("open", [], {"ann": "not-approved"})


def test_an_approval_older_than_the_tier_allows_has_lapsed(tmp_path):
    firm = Firm().asks().reply("ann")
    firm.wait(DAY_MS + 60_000)
    assert firm.reply("bob", "tom").logged(tmp_path) == ("signed", ["bob", "tom"], {"ann": "lapsed"})


def test_an_approval_lapses_with_the_request_that_was_shown(tmp_path):
    firm = Firm().asks(life_ms=600_000).reply("ann")
    firm.wait(700_000)
    assert firm.logged(tmp_path)[0] == "expired"
    assert firm.asks().reply("bob", "tom").logged(tmp_path) == ("signed", ["bob", "tom"], {"ann": "lapsed"})


def test_an_approval_counts_for_a_later_request_with_the_same_psbt(tmp_path):
    assert Firm().asks().reply("ann").asks().reply("bob").logged(tmp_path)[1] == ["ann", "bob"]


def test_an_approval_ends_when_its_request_is_withdrawn(tmp_path):
    firm = Firm().asks().reply("ann")
    closing = firm.wallet.wallet_id, [firm.view.subject.request_id]
    firm.perform("client", firm.client.close_requests(*closing, firm.now, firm.entropy()))
    firm.run(ms=2_000)
    assert firm.logged(tmp_path)[0] == "withdrawn"
    assert firm.asks().reply("bob", "tom").logged(tmp_path) == ("signed", ["bob", "tom"], {"ann": "lapsed"})


def test_an_approval_of_another_psbt_does_not_count(tmp_path):
    firm = Firm().asks().reply("ann")
    frame = read_frame(firm.psbt)
    other = write_frame([frame.global_map | {b"\xfc\x01x\x00": b"x"}, *frame.inputs, *frame.outputs])
    assert firm.asks(other).reply("bob", "tom").logged(tmp_path)[1:] == (
        ["bob", "tom"],
        {"ann": "other-psbt"},
    )


def test_a_withdrawn_approval_is_listed_with_the_rejection(tmp_path):
    firm = Firm().asks().reply("ann").reply("ann", yes=False)
    assert firm.logged(tmp_path) == ("refused", [], {"ann": "withdrawn"})
    assert [reply.name for reply in firm.entry.rejected_by] == ["ann"]


def test_a_suspended_approver_counts_only_at_the_other_nodes(tmp_path):
    firm = Firm().asks().reply("ann")
    firm.suspend("ann", "node0", "node1")
    firm.reply("bob", "tom")
    assert firm.logged(tmp_path)[1:] == (["bob", "tom"], {"ann": "suspended"})
    assert firm.logged(tmp_path, "node2")[1:] == (["ann", "bob", "tom"], {})


def test_a_freeze_cancels_the_approvals_before_it(tmp_path):
    firm = Firm().asks().reply("ann")
    for command in (Freeze, Thaw):
        for node in firm.node_names:
            firm.answer(node, command(firm.wallet.wallet_id))
    assert firm.asks().reply("bob", "tom").logged(tmp_path)[1:] == (["bob", "tom"], {"ann": "frozen"})


def test_the_requesters_own_approval_does_not_count(tmp_path):
    firm = Firm(client_of="ann").asks().reply("ann", "bob", "tom")
    assert firm.logged(tmp_path)[1:] == (["bob", "tom"], {"ann": "requester"})


def test_a_replaced_approver_keeps_her_name_and_loses_her_open_approval(tmp_path):
    firm = Firm().asks().reply("ann", "bob")
    paid = firm.view
    firm.asks(payment(firm.wallet, script=STRANGER, label="next")).reply("ann")
    amy = firm.newcomer("amy", "person", replaces="ann", roles=("treasurer",))
    change = firm.propose_members("node0", firm.edits(amy, removed=("ann",)))
    firm.vote(change, "node1", "node2", "bob", "tom")
    firm.wait(3 * DAY_MS)
    assert firm.epochs(*firm.node_names) == {2}
    assert firm.reply("bob", "tom").logged(tmp_path)[1:] == (["bob", "tom"], {"ann": "removed"})
    firm.view = paid
    assert firm.logged(tmp_path) == ("signed", ["ann", "bob"], {})


def test_the_owner_counts_only_at_the_own_node_and_after_taking_back_a_rejection(tmp_path):
    firm = Firm(OWNER).asks().reply("ann").reply("node0", yes=False)
    assert firm.logged(tmp_path)[0] == "refused"
    firm.reply("node0", "node1")
    assert firm.logged(tmp_path) == ("signed", ["node0"], {"ann": "not-needed"})
    assert firm.entry.approved_by[0].is_owner
    assert firm.entry.rejected_by == ()
    assert firm.logged(tmp_path, "node2") == ("signed-by-others", [], {"ann": "not-approved"})


def test_the_owner_does_not_count_where_the_policy_asks_only_approvers(tmp_path):
    firm = Firm().asks().reply("node0", "ann", "bob")
    assert firm.logged(tmp_path)[1:] == (["ann", "bob"], {"node0": "not-needed"})


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ("sent_up_to: 1_000sat", (["ann"], {"eve": "role"})),
        ("fee_rate_above: 900sat/vB", ([], {"ann": "unknown-tier", "eve": "unknown-tier"})),
    ],
)
def test_no_approval_is_said_to_count_if_that_depends_on_an_unknown_tier(tmp_path, condition, expected):
    first = f"tiers:\n  - {{name: first, when: {{{condition}}}, then: {{ask: {{people: {{intern: 1}}}}}}}}\n"
    policy = HEAD.replace("tiers:\n", first) + "    then: {ask: {people: {treasurer: 1}}}\n"
    assert Firm(policy).asks().reply("eve", "ann").logged(tmp_path)[1:] == expected


VETO = HEAD + "    then: {wait: {delay: 1h, cancel: [board]}}\n"


@pytest.mark.parametrize("client_of", ["", "bob"])
@pytest.mark.parametrize("is_same", [False, True])
def test_the_approval_that_lifts_a_rejection_counts(tmp_path, client_of, is_same):
    firm = Firm(VETO, client_of=client_of).asks().reply("bob", yes=False)
    if is_same:
        firm.reply("bob").asks().reply("eve")
    else:
        firm.asks(payment(firm.wallet, script=STRANGER, label="2")).reply("eve", "bob")
    firm.wait(2 * 3_600_000)
    assert firm.logged(tmp_path) == ("signed", ["bob"], {"eve": "not-needed"})


def test_no_approval_is_needed_for_a_rejection_that_is_old_or_not_heeded(tmp_path):
    firm = Firm(VETO).asks().reply("bob", yes=False)
    firm.wait(8 * DAY_MS)
    firm.asks(payment(firm.wallet, script=STRANGER, label="2")).reply("eve", yes=False)
    firm.asks(payment(firm.wallet, script=STRANGER, label="3")).reply("eve", "bob")
    firm.wait(2 * 3_600_000)
    assert firm.logged(tmp_path) == ("signed", [], {"eve": "not-needed", "bob": "not-needed"})


def test_the_owner_counts_after_lifting_the_own_rejection_under_a_tier_that_asks_nobody(tmp_path):
    firm = Firm(VETO).asks().reply("node0", yes=False).reply("node0")
    firm.wait(2 * 3_600_000)
    assert firm.logged(tmp_path)[1:] == (["node0"], {})


def test_the_owner_counts_if_the_node_asked_although_its_last_verdict_does_not_say_so(tmp_path):
    class AlwaysAsking(Firm):
        def judge(self, name):
            return AlwaysAskingJudge(self.roster, self.key(name), profile_of_texts, self.seats[name].chain)

    firm = AlwaysAsking(HEAD + "    then: approve\n").asks().reply("node0", "node1")
    assert firm.logged(tmp_path) == ("signed", ["node0"], {})
    assert firm.entry.codes == ("policy-tier",)


@pytest.mark.parametrize("yes", [True, False])
def test_a_reply_has_the_time_of_its_arrival_and_its_senders_date_is_a_claim(tmp_path, yes):
    firm = Firm().asks()
    firm.wait(3 * DAY_MS)
    request_id, ann = firm.reply("bob").view.subject.request_id, firm.person("ann")
    firm.perform("ann", ann.look(None, firm.now, firm.entropy()))
    assert firm.run(lambda: request_id in ann.views)
    early = replace(firm.now, wall_ms=firm.now.wall_ms - DAY_MS // 2)
    firm.perform("ann", ann.says(request_id, yes, early, firm.entropy()))
    firm.run(ms=5_000)
    firm.logged(tmp_path)
    bobs, anns = *firm.entry.approved_by, *firm.entry.not_counted, *firm.entry.rejected_by
    assert anns.unverified_time < bobs.time <= anns.time
    assert bobs.unverified_time is None


def test_the_requesters_approval_counts_if_it_lifts_the_rejection_of_a_text(tmp_path):
    firm = Firm(client_of="bob")
    firm.view = request_proof(firm, firm.wallet, "Audit")
    firm.reply("bob", yes=False)
    firm.view = request_proof(firm, firm.wallet, "Audit")
    assert firm.reply("ann", "node0", "node1").logged(tmp_path)[0] == "open"
    assert firm.reply("bob").logged(tmp_path) == ("signed", ["ann", "node0", "bob"], {})


def test_a_proof_has_its_text_its_addresses_and_the_approvers_of_the_rule_for_proofs(tmp_path):
    firm = Firm()
    firm.view = request_proof(firm, firm.wallet, "Audit\n2026")
    assert firm.reply("eve", "ann", "node0", "node1").logged(tmp_path) == (
        "signed",
        ["ann", "node0"],
        {"eve": "role"},
    )
    entry = firm.entry
    assert (entry.kind, entry.proof_text, entry.txid, entry.sats) == ("proof", "Audit\n2026", None, None)
    assert entry.proof_addresses == tuple(map(firm.wallet.public.address, PATHS))


def test_a_rejection_is_listed_until_its_release(tmp_path):
    firm = Firm().asks().reply("ann").reply("ann", yes=False)
    assert firm.logged(tmp_path) == ("refused", [], {"ann": "withdrawn"})
    assert [reply.name for reply in firm.entry.rejected_by] == ["ann"]
    assert firm.reply("ann").asks().reply("bob").logged(tmp_path) == ("signed", ["ann", "bob"], {})
    assert not firm.entry.rejected_by
