page: threats.md
heading: A member who changes the cluster

threats:
  - threat: one node with all other members changing the roster, or reusing a signature
    defence: a link needs a quorum of nodes whose owners approve, and a signature counts once, for one proposal and epoch
    tests:
      - test_one_node_with_every_person_client_and_coordinator_changes_nothing
      - test_a_signature_counts_once_and_only_for_its_own_link

  - threat: lowering the quorum with a wallet of the thieves' own
    defence: only a wallet that every node acknowledged can lower it, and larger wallets keep their members
    tests:
      - test_a_wallet_of_thieves_alone_does_not_set_the_quorum
      - test_a_wallet_that_not_everybody_acknowledged_does_not_set_the_quorum
      - test_a_small_quorum_neither_adds_to_a_larger_wallet_nor_removes_from_it

  - threat: removing an approver to escape a policy or a rejection
    defence: the policy's demands stay, and so does the rejection
    tests:
      - test_a_removal_lowers_no_demand
      - test_a_removed_treasurers_rejection_stands

  - threat: counting a member and their successor as two, or reusing a name or key
    defence: the successor takes the one place, and nothing else is used twice
    tests:
      - test_a_replaced_treasurer_and_the_successor_are_not_two
      - test_a_name_or_key_is_never_used_again_and_a_successor_gains_nothing

  - threat: a stolen node choosing its successor's amounts or rescue address
    defence: its policy is compared with the other nodes' notes
    tests:
      - test_a_stolen_home_does_not_choose_its_successors_rules
      - test_an_edited_policy_does_not_pass_as_ready_whatever_a_note_claims

  - threat: quickly adding a client that a policy favours
    defence: it waits like a change of approvers
    tests:
      - test_a_client_that_a_policy_tells_apart_is_not_added_at_once

  - threat: a thief blocking their own removal
    defence: nobody has a veto, and other changes, freezes and floods do not restart the delay
    tests:
      - test_a_thief_cannot_block_the_removal
      - test_another_change_neither_stops_nor_restarts_a_removal

  - threat: a stolen device acting while its removal waits
    defence: each owner suspends it at once; a suspended approver can still stop a payment, but not a rescue
    tests:
      - test_a_suspended_partys_approvals_and_proposals_are_void
      - test_nobody_signs_with_a_suspended_node
      - test_a_suspended_coordinator_gets_no_signature_while_another_is_left
      - test_a_suspended_treasurer_can_stop_a_payment_but_not_the_rescue

  - threat: a suspended device paying through the wallet service
    defence: the service asks its node before each instruction, and a suspension withdraws what waits
    tests:
      - test_a_suspended_device_may_only_look_and_an_unreadable_node_stops_everybody
      - test_suspending_a_device_withdraws_its_unsigned_payment_and_no_other

  - threat: thieves suspending honest members, or ending their own suspension
    defence: only a node's owner suspends there, and ending it takes a new proposal and its delay
    tests:
      - test_two_thieves_neither_protect_each_other_nor_suspend_anybody
      - test_an_old_proposal_to_resume_does_not_end_a_new_suspension

  - threat: one stolen node making two rival epochs final
    defence: a node acknowledges only one line unless its owner overrules that, and two final rivals raise an alarm
    tests:
      - test_the_honest_nodes_agree_again_once_they_exchange_their_links
      - test_rivals_that_share_an_honest_node_never_both_become_final
      - test_only_the_passphrase_frees_a_node_that_acknowledged_a_loser
      - test_a_device_that_sees_two_final_rivals_raises_an_alarm_and_keeps_its_epoch

  - threat: bringing a removed key back with a rival link, a new wallet, or an old backup or disk
    defence: a key that either rival removes stays out, no link forks behind a final epoch, and a node waits for a later epoch that it hears of
    tests:
      - test_a_recovered_node_waits_for_the_epoch_that_a_peer_reports
      - test_a_quarantine_ends_only_once_the_node_has_caught_up
      - test_a_backup_with_false_links_is_refused
      - test_a_late_rival_does_not_readmit_a_removed_key
      - test_stolen_seeds_cannot_fork_behind_a_final_epoch
      - test_a_node_that_signed_a_stronger_rival_does_not_acknowledge
      - test_a_new_wallet_does_not_readmit_a_removed_party

  - threat: a coordinator hiding a proposal from the node that would object
    defence: the short delay applies only if every node but the named spares has been told
    tests:
      - test_hiding_a_proposal_from_a_node_forfeits_the_short_delay

  - threat: shortening the delay with clocks or false ages
    defence: a computer counts by its policy clock, and a phone needs its peers' reports and a later approval
    tests:
      - test_nothing_shortens_an_online_nodes_delay
      - test_one_lying_peer_does_not_end_a_phones_delay
      - test_a_phone_signs_only_if_its_owner_approves_after_the_delay

  - threat: a removed client finishing an open request
    defence: requests are judged again in each epoch
    tests:
      - test_a_removed_clients_open_request_is_never_signed_and_its_messages_are_not_heard
      - test_nothing_is_signed_for_a_client_that_a_link_in_the_same_bundle_removes

  - threat: tills handing out the addresses of a moved wallet, or a thief stopping deposits
    defence: they stop at the marks of two nodes, which owners must have approved
    tests:
      - test_a_successor_stops_the_client_a_till_and_the_nodes
      - test_one_node_stops_nobody_else_however_often_it_marks
      - test_owners_see_the_old_wallet_and_a_rejected_successor_marks_nothing

  - threat: changing members to refill a budget, reuse a nonce or escape `never_only`
    defence: a new epoch keeps budgets and drops nonces, and a new node counts in every set, with its budgets used up
    tests:
      - test_a_change_refills_no_budget_and_reuses_no_nonce
      - test_a_new_node_does_not_escape_never_only_until_a_loosening_names_it
      - test_a_change_of_nodes_refills_no_budget

  - threat: other nodes making an honest one deal its share to a thief
    defence: it deals only after its own owner's approval and its own delay, which is at least that of its slowest payment
    tests:
      - test_a_node_deals_only_after_its_own_owner_has_approved_and_its_own_delay_has_passed
      - test_a_link_that_arrives_early_does_not_shorten_a_dealers_delay
      - test_dealing_waits_as_long_as_the_slowest_payment

  - threat: dealing for other holders or a lower threshold than the owners saw, also by combining changes
    defence: a node deals only to holders that its owner approved, under no higher threshold
    tests:
      - test_a_link_must_have_the_threshold_and_holders_that_the_owners_approved
      - test_a_node_does_not_deal_for_a_sum_of_changes_that_its_owner_has_not_seen

  - threat: stalling the resharing to keep a stolen node in
    defence: the removal takes effect before any dealing
    tests:
      - test_a_stalled_resharing_keeps_no_removed_key_in

  - threat: a retiring node staying in, or spending its budget again through its successor
    defence: it is out once the new shares count or a link calls it lost or stolen, and the successor's budgets start used up
    tests:
      - test_a_retiring_node_cannot_stay_by_withholding_its_acknowledgement
      - test_a_retiring_node_that_any_link_calls_lost_or_stolen_is_out
      - test_a_successor_does_not_spend_again_what_the_retiring_node_has_just_spent

  - threat: a small quorum taking over a larger wallet with new nodes
    defence: they count there only once t of its holders have signed
    tests:
      - test_a_small_quorum_neither_adds_a_node_to_a_larger_wallet_nor_removes_one
      - test_nodes_that_a_small_quorum_added_do_not_help_it_to_remove_from_a_larger_wallet

  - threat: dealing a wrong share, or accusing an honest dealer
    defence: an accusation opens one ciphertext to everybody
    tests:
      - test_a_wrong_share_ends_the_change_and_names_its_dealer
      - test_a_false_accusation_is_not_stored_and_stops_nothing

  - threat: finishing a dead change late, so that members part
    defence: the higher number counts, and a node acknowledges only one line
    tests:
      - test_a_dead_change_that_finishes_after_the_next_is_final_is_refused
      - test_a_node_that_acknowledged_one_epoch_acknowledges_no_rival

  - threat: a recovered node helping a second rival
    defence: it certifies and acknowledges nothing until it has a new seed phrase
    tests:
      - test_a_recovered_node_deals_and_pays_but_receives_only_with_a_new_seed

  - threat: giving a newcomer another wallet's addresses
    defence: the proposal has the digest of the wallet
    tests:
      - test_a_newcomer_takes_no_other_wallet_and_no_wild_address_index

remains:
  - >-
    A node that is replaced with `--retire` signs until the new shares count, so a stalled change keeps it in until
    the owners suspend it.
  - >-
    The date shown for a change is the nodes' own forecast, and a stolen node can sign earlier than it reports.
  - >-
    A malicious proposer can make two changes whose ids begin alike, so a script must give the whole id.
  - >-
    Whoever has the keys of most nodes, also those of an earlier roster, can offer a client a false wallet, and two
    nodes can offer an approver one. So compare a new wallet's fingerprint with that on your nodes.
  - >-
    A signature cannot be taken back. A withdrawn proposal still becomes a link if a quorum of nodes had signed it.
  - >-
    A coordinator can withhold an approver's refusal, and the refusal of an owner who had first approved.
  - >-
    A malicious proposer and coordinator together can pass off a running node as a spare to nodes that have no
    record of it: new or recovered ones, and those that only ever ran beside it for less than an hour at a time. The
    approvers then have to notice its name.
  - >-
    While a lost node is in the roster, no epoch becomes final.
  - >-
    A wallet with fewer than t nodes left cannot change its members. Neither a newcomer nor a removed approver can
    then consent to a change of the policy that all wallets share.
  - >-
    The proposer can withdraw a proposal until it is signed, so a stolen device must not be the one that proposes.
  - >-
    As many stolen nodes as the quorum for changes gain no say in a wallet that needs more, but they can obstruct
    it: their rivals can displace its newcomers until an epoch is final, and they can use up the 1,024 links.
  - >-
    Two rivals can both become final if they share no honest node, or if the shared ones lose their records or are
    overruled by their owners. No rule prevents that in a 2-of-3 while two nodes may replace a lost third. Only a
    device that is shown both raises the alarm, and a coordinator can keep the sides apart.
  - >-
    A backup does not show which wallets are newer than a link. At a node restored from one, a removed party stays
    in every wallet whose t exceeds the link's signatures.
  - >-
    A silent new holder can stall a change, and so can a malicious coordinator, or two that choose different
    dealers.
  - >-
    A stalled change keeps a retiring node signing until the owners suspend it. A coordinator that shows the share
    link only to the successor lets that node's budgets refill meanwhile.
  - >-
    A stolen node can still finish a change that was dealt to it. If that change needs every node, the others are
    then too few, and only the earlier shares can move the coins: t seed phrases with the earlier backup.
  - >-
    An honest member that is wrongly called lost can, with a malicious one's help, end up on a separate chain of
    epochs. Rivals can also keep each other from becoming final, and one that calls a chosen dealer lost or stolen
    makes new holders ignore its contribution. `assent wallet refresh` then starts a higher change.
  - >-
    A dealer that colludes with a new holder can make that holder's share zero, and all t dealers together can
    cancel a coefficient. The change then fails with no culprit.
  - >-
    A dealer's owner must approve every change since the last dealing, even one that a later change undoes.
  - >-
    Old holders that have not heard of a change still sign with each other, and with a stolen device.
  - >-
    t holders of any earlier epoch can admit a newcomer, if a quorum of the roster signs too. They have the key
    anyway.
