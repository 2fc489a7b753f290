page: threats.md
heading: The computer that requests payments

threats:
  - threat: stealing the first device, with its node, client and coordinator
    defence: the thief gets only what needs no approval
    tests:
      - test_the_table_is_what_who_can_says

  - threat: wasting the coins in fees
    defence: unattended fees have small budgets, and a high fee asks the owners, even under a grant
    tests:
      - test_payments_refunds_and_the_rescue_ask_in_a_spike
      - test_a_grant_does_not_approve_a_high_fee

  - threat: any modified and re-signed PSBT
    defence: it is refused, or is within the policy as measured by another library
    tests:
      - test_a_random_mutation_is_refused_or_keeps_the_policy
      - test_a_thoughtful_edit_is_refused_or_keeps_the_policy
      - test_a_structured_lie_is_never_signed

  - threat: about ninety attacks on each set of built-in policies
    defence: each ends unsigned, with exactly the expected tags
    tests:
      - test_hostile_policies.py

  - threat: splitting a payment into outputs, concurrent requests or ever larger replacements
    defence: outputs are summed, the budget is checked at the order, and conflicting spends count as the largest
    tests:
      - test_a_payment_in_pieces_is_one_payment
      - test_requests_in_flight_together_share_one_budget
      - test_a_replacement_is_paid_for_once_and_never_less_than_its_most

  - threat: using an approval for something else, or much later
    defence: it covers one PSBT and ends with its request
    tests:
      - test_a_yes_to_one_spend_is_none_to_another
      - test_a_yes_ends_with_the_request_it_was_given_to

  - threat: adding an unintended spend
    defence: with `intents:`, only what a device signed in advance is signed, and only once
    tests:
      - test_intents.py

  - threat: exceeding a grant's amount, count or date, also by fees or across a restart
    defence: usage comes from the ledger of signed spends
    tests:
      - test_grants.py

  - threat: repeating a request until someone approves by reflex
    defence: a profile can require the number shown on the requesting device
    tests:
      - test_a_yes_without_the_number_is_not_enough_and_a_wrong_one_is_refused

  - threat: evading a deny rule with a script that has no address
    defence: in a deny rule, `anyone` matches every external output
    tests:
      - test_a_deny_of_anyone_is_not_slipped_by_a_script_without_an_address

  - threat: repeatedly paying the wallet's own distant addresses
    defence: the search for unused addresses is bounded
    tests:
      - test_whoever_moves_the_gap_ahead_costs_neither_memory_nor_time

  - threat: endless large requests that are refused
    defence: disk use has an hourly quota, and memory keeps only an id and a code
    tests:
      - test_requests_refused_for_ever_leave_an_id_and_a_code

  - threat: a false amount, missing prevout, foreign change, wrong derivation, extra input, wrong sighash type, absurd count or trailing bytes
    defence: each has its own refusal, and the wallet derives every script itself
    tests:
      - test_each_lie_is_refused_by_its_name

  - threat: change at an index that no scan reaches, also after spends of invented coins
    defence: an output is ours only below index 1,000, and otherwise a payment
    tests:
      - test_a_recovery_finds_every_sat_that_the_nodes_did_not_count_as_paid

  - threat: a library computing a wrong sighash
    defence: two libraries must agree
    tests:
      - test_taproot_reading.py

  - threat: a swapped address under a known name, also with one stolen node
    defence: each device says who is paid from its own knowledge, or from two nodes' verdicts
    tests:
      - test_no_node_and_no_approver_s_device_calls_a_stranger_known

  - threat: a note that overwrites the screen
    defence: control, escape and bidirectional characters are escaped, and the note is marked unverified
    tests:
      - test_a_text_is_one_line_and_repaints_nothing

  - threat: the first device drafting another payment for a phone or a partner's computer
    defence: the device compares the draft with what was entered, and shows what it signs
    tests:
      - test_a_phone_agrees_only_to_what_was_typed
      - test_what_the_page_shows_is_what_is_signed
      - test_another_draft_than_the_one_typed_is_not_confirmed

  - threat: a coordinator or another client closing a request, such as a rescue
    defence: a node needs the requesting client's withdrawal, or signed refusals that leave no quorum
    tests:
      - test_another_client_cannot_close_it
      - test_a_coordinator_cannot_close_it_with_another_message
      - test_a_coordinator_cannot_close_it_with_too_few_refusals

  - threat: collecting honest nodes' refusals with an invalid request under the same id
    defence: a node counts and shows only refusals that name the request's spend
    tests:
      - test_refusals_of_another_request_under_its_id_close_nothing_and_are_not_shown

  - threat: closing a request to regain its budget or reuse its approvals, or replaying it
    defence: a partial signature stays charged, approvals end with the request, and its id stays closed
    tests:
      - test_a_partial_signature_stays_charged_and_a_late_one_completes_nothing
      - test_a_new_request_for_the_same_transaction_is_asked_afresh_and_signed
      - test_an_approvers_approval_ends_with_the_request
      - test_neither_a_resend_nor_a_restart_reopens_it

  - threat: replacing a delayed request, so that rejections come too late
    defence: an owner's rejection goes to the open request for the same transaction, and an approver can reject a withdrawn request for an hour
    tests:
      - test_a_client_cannot_evade_a_rejection_by_replacing_its_request
      - test_a_client_cannot_evade_it_by_withdrawing_the_request_first

  - threat: flooding nodes or a disk with closings
    defence: each author has a quota on the board, and authors take turns
    tests:
      - test_a_full_quota_drops_only_its_authors_statements_and_the_links_fall_silent

  - threat: forging another client's request, or who has answered
    defence: each entry and vote carries its author's signature
    tests:
      - test_forged_entries_are_dropped
      - test_forged_misplaced_and_outdated_votes_are_dropped

  - threat: a stolen client requesting every coin, so that the other clients avoid them
    defence: "`--coins` and `--again` override the list"
    tests:
      - test_a_client_that_requests_every_coin_locks_none
      - test_the_owner_can_pay_in_spite_of_an_equal_payment

  - threat: a name or note that poses as another payee, an origin or a line of the screen
    defence: separators are escaped, and each text is marked as the requester's
    tests:
      - test_what_fits_is_read_back_exactly
      - test_a_name_cannot_imitate_a_line_of_the_screen

  - threat: a stolen client signs two PSBTs under one request id, to frame the coordinator
    defence: the id covers the whole PSBT
    tests:
      - test_a_client_that_signs_two_psbts_under_one_id_convicts_no_coordinator_of_its_order

  - threat: taking over the service
    defence: it has only the client's seed, so the attacker gains a stolen client
    tests:
      - test_the_service_has_neither_the_passphrase_nor_the_nodes_seed

  - threat: adding or altering a payment in the data directory, or sending it as a message
    defence: the service requests only stored attempts that the client's key has signed
    tests:
      - test_forged_and_altered_records_are_not_requested
      - test_an_instruction_holds_for_exactly_what_was_signed
      - test_a_machine_rejects_an_instruction

  - threat: another client, such as a web server's, answering a device or receiving its calls
    defence: a request is meant for one client, which only the device's owner changes
    tests:
      - test_only_the_client_that_was_asked_is_believed
      - test_another_client_gets_no_call_that_is_not_meant_for_it
      - test_a_phone_believes_another_client_only_once_its_owner_has_named_it

  - threat: a retry at another coordinator paying twice
    defence: it has the same token, and its refusal does not count while the first try is in doubt
    tests:
      - test_copies_of_a_call_draft_once_and_pay_once_and_are_never_refused_with_a_signature
      - test_a_retried_confirmation_is_not_called_refused_while_the_first_try_is_in_doubt

  - threat: a stolen first device, or nodes that it has misled, naming an address that no recovery would find
    defence: a device trusts only the chain and its owner about used addresses
    tests:
      - test_findable_addresses.py

  - threat: adding a queued payment or a batch to the data directory
    defence: the service drafts only what the client's key has signed
    tests:
      - test_a_queued_payment_without_the_clients_signature_is_never_requested
      - test_a_forged_batch_cannot_make_a_withdrawal_pay_its_members_again

remains:
  - >-
    A stolen client can fill memory at every node and coordinator, by 16 MiB per 30 days, with approved requests
    that an external signer never completes.
  - >-
    A stolen client can exhaust budgets even with coins that do not exist, because an unusable signature still
    counts.
  - >-
    A compromised first device can hide a payment that a phone refused and others signed. The phone learns of it
    without that device's reports only if the app was open, and its owner, not its policy, had refused. Alarms about
    such payments, also in the dashboard, compare the newest 100 transactions with the refusals of the last 90 days:
    at most 100 by the owner and 100 by the policy. Whoever holds the unlocked phone can dismiss an alarm.
  - >-
    The phone cannot verify that a payment was broadcast or confirmed. The first device can also report a signed
    payment as failed or cancelled, so that you pay again. The phone notices that only while it can match the report
    to the transaction, and otherwise warns when you review an equal payment.
  - >-
    A device without chain data relies on the first device to say that a transaction's lock time has been reached.
    On mainnet, its own clock reveals a lock time that is more than about five weeks ahead.
  - >-
    Whoever has the key of the client that devices ask can take their calls from any machine, until that client is
    replaced.
  - >-
    Without a state store, nothing stops a second running copy of the client. The copy that started last gets the
    calls, and a malicious coordinator can have both make one payment.
  - >-
    Payment keys, notes, tokens and the queue are lost with the client's record log. The restored client refuses
    programs and `--key` until `assent service resume`; after that, a script that repeats an old key pays again
    unless the nodes still remember it. Repeating an unconfirmed payment may also pay twice, unless a coordinator or
    its own node still lists it.
  - >-
    A client that is restored from a copy of its folder is held only if it notices. Otherwise it pays its queue and
    missed keys again, unless the nodes still remember them. A stolen client can get another held, by sending change
    to that one's indexes.
  - >-
    Two clients can pay the same bill if the second uses a key or `--again`; a key gives only a warning. They also
    can if they draft at the same instant, if neither a coordinator nor the second client's node lists the first
    request, if that is part of a batch, or if one retries what the other has withdrawn.
  - >-
    If a client and its coordinator are lost together, only a client beside a node that saw the signature lists a
    signed payment that is in no block. Check there before you repeat one.
  - >-
    A new coordinator lacks the payments that were signed before it joined, because nodes pass it only open
    requests. So a client's replacement can repeat its predecessor's unconfirmed payment, unless an older
    coordinator or its own node lists it.
  - >-
    A `bitcoin:` link is not signed, so anyone can pair their invoice with another person's address. Once the
    invoice is paid, the same amount to that address counts as a repeat, unless it has `--again` or a key.
  - >-
    A phone or partner can cancel on the chain only a transaction whose request it has stored, and trusts the first
    device to say which that is.
  - >-
    The nodes remember a payment's key only where each quorum has a node that signed it or saw it signed. Two nodes
    of a 2-of-4 can sign again what the other two signed while they were off.
  - >-
    In a cluster with approvers, a client or coordinator learns from the verdicts whether an address that it names
    is listed or was paid.
  - >-
    A payee file is not searched for look-alikes. A node counts a signed payment's payee as paid, even if the client
    never sent it. Whoever gets another spend of that payment's coins signed makes its payees new again.
