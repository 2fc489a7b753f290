page: lightning-threats.md
heading: A swap provider

threats:
  - threat: a provider offers an output that it can take without paying
    defence: the client and every node rebuild the output
    tests:
      - test_a_false_offer_is_one_line_and_leaves_nothing
      - test_tag_refuses_citing_exactly_it

  - threat: a coordinator attaches another request's proof to an output
    defence: the client signed the PSBT, and a proof matches one payment hash
    tests:
      - test_a_coordinator_that_swaps_proofs_between_requests_gets_nothing

  - threat: a second lockup for one invoice, also after a crash or disk loss
    defence: a node stores the hash and signs again only a conflicting spend, and a restored node refuses older invoices
    tests:
      - test_every_node_knows_an_invoice_for_ever_and_a_start_reads_only_open_swaps
      - test_of_two_lockups_that_are_asked_for_at_once_one_is_signed
      - test_one_psbt_does_not_lock_twice
      - test_a_node_killed_at_every_step_loses_no_proof_and_signs_no_hash_twice
      - test_what_is_not_known_refuses

  - threat: a second lockup without its proof, under the invoice's approval
    defence: an approval covers only the PSBT that was shown
    tests:
      - test_a_yes_to_an_invoice_is_not_a_yes_to_its_lockup_without_the_proof
      - test_an_approval_does_not_sign_another_psbt
      - test_an_invoice_that_it_has_paid_is_not_paid_again

  - threat: a second lockup through a malicious node in two quorums of a 2-of-3
    defence: only the budget, since each honest node signs once
    tests:
      - test_one_evil_node_has_an_invoice_paid_twice_only_within_the_budget

  - threat: a refund to a thief, or a policy that keeps coins locked
    defence: a refund pays only this wallet, and the owner's approval overrides budgets and tiers
    tests:
      - test_a_refund_stays_possible_on_the_worst_day

  - threat: losing the refund terms with a disk
    defence: nodes, state stores and later backups have them
    tests:
      - test_a_swap_outlives_the_disks_of_client_and_nodes
      - test_a_backup_brings_the_refund_back

  - threat: get a loop out's preimage by locking too little, too late, to another script, in a coinbase or 5 deep, or by showing an old tip
    defence: the preimage stays sealed until the client's own backend shows a safe output
    tests:
      - test_attack_loop_out_provider.py

  - threat: get it from a client that has slept or returns late, or stop the claim's fee from rising
    defence: the tip's age is checked last, a late claim waits for the payment's end, and a stored output needs no scan
    tests:
      - test_loop_out_troubles.py

  - threat: wait for a loop out's client to be lost, or give the recovered one a false order or preimage
    defence: members keep the order with its sealed secrets, and the client takes only what it has signed
    tests:
      - test_recovered_loop_outs.py

  - threat: as a stolen client, free `loop_out.open` by waiting, or by showing change, a deposit, a channel's close or one claim twice
    defence: time frees nothing, and a return must spend the output of the order's terms, once, to a change address
    tests:
      - test_tags_of_loops.py

  - threat: free it by a restore, a new policy, a false failure or changing quorums
    defence: debts are stored, forgiving them loosens the policy, a restored member lends nothing, and each allows only its part
    tests:
      - test_attack_loop_debts.py

remains:
  - >-
    A stolen client can omit a swap's proof, so that the lockup counts as a payment to an unknown address. It can
    also sign another invoice for the same hash with its own key, so use an allowlist of Lightning nodes, not a
    denylist.
  - >-
    An owner's approval of a refund also overrides a tier's approvers, delay and quorum, and `fee.max_share`. Miners
    can then receive up to `fee.max` of that lockup.
  - >-
    If a swap's signers and a channel payment's share no honest node, only the client keeps one invoice from being
    paid both ways.
