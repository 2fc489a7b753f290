page: threats.md
heading: An approver or a partner

threats:
  - threat: paying a refused payee with nodes that were off, restored, new or air-gapped
    defence: rejections are passed on, also in bundles, and a node gets no order before it has confirmed them
    tests:
      - test_nodes_that_were_off_do_not_pay_the_payee_without_her
      - test_a_node_gets_no_order_for_the_payee_until_it_has_confirmed_the_rejection
      - test_the_signer_pays_the_refused_payee_only_with_her

  - threat: replaying a rejection to prolong or revive it
    defence: it ends at its signed expiry, and the release that took it back never expires
    tests:
      - test_neither_a_late_arrival_nor_a_replay_prolongs_it
      - test_taking_it_back_is_passed_on_and_no_replay_revives_it

  - threat: one partner and the spare paying at once, or against the other
    defence: honest devices wait 3 days (`quorum.or_after`), and a signed refusal is stored and ends the wait
    tests:
      - test_nothing_large_is_paid_against_a_partners_rejection
      - test_a_rejection_in_the_last_minute_holds_after_restarts_and_for_the_next_request

  - threat: shortening that wait with a clock, or by lying to an air-gapped spare
    defence: each computer counts by its own policy clock, and the spare takes the bundle's lowest age
    tests:
      - test_forged_clocks_do_not_shorten_the_wait_even_if_the_owners_confirm_them
      - test_an_air_gapped_spare_believes_no_age_that_the_other_partners_node_contradicts

  - threat: forging, replaying or reading a node's policy on its way, or asking for it without being an approver
    defence: the node checks the asker in its own roster, and signs and encrypts the answer for that query
    tests:
      - test_a_forged_or_earlier_answer_is_not_shown
      - test_each_policy_is_its_nodes_own_and_the_coordinator_reads_none
      - test_a_node_answers_only_a_present_approvers_fresh_query_about_its_wallet

  - threat: drafting a rejected payment again, for other approvers
    defence: for 7 days its payees need the approver who rejected
    tests:
      - test_two_others_cannot_pay_a_refused_payee_without_her
      - test_only_a_true_bump_of_a_signed_payment_goes_without_her

  - threat: provoking many rejections, to push one out
    defence: none is dropped while it binds
    tests:
      - test_many_rejections_push_none_out_and_cover_no_other_payee

remains:
  - >-
    In a couple, one partner with the spare can take all. The wait of 3 days binds only devices that run the policy.
    The rescue has no wait, and the spare has no daily limit on small payments (pocket money), although its keeper
    approves each payment.
  - >-
    A hostile coordinator can hide a partner's request or rejection, and the payment is then signed after the wait.
    With a lying node it can also make a phone or an air-gapped spare believe that the wait is over, and then only
    that device's owner can stop the payment. In a couple, the first device is both coordinator and node, so the
    spare's keeper should ask the other partner before approving.
  - >-
    An approver's rejection is passed on only while a running machine has it, and only 4,096 of one approver's at a
    time. An air-gapped signer gets those that the coordinator has at the export. A quorum of nodes that lack it or
    are hostile signs without that approver. A hostile coordinator can withhold a rejection, the warnings about it,
    and an air-gapped signer's refusal.
  - >-
    Whoever unlocks an approver's device reads the books and every policy, until she is suspended or removed. A
    stolen node can show her a false policy under its own name, and a stolen client a false balance, history or
    name.
  - >-
    An approver who owns a node can approve a rescue that they request from that node.
  - >-
    A newcomer treats a node owner's earlier rejection only as a warning.
  - >-
    A node heeds a suspended approver's rejection of a payee until it has the suspension by its own owner or by
    enough other nodes, which a hostile coordinator can withhold. Suspend the approver there too. Stolen nodes count
    among those.
