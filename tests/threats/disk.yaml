page: threats.md
heading: A disk or an old copy of it

threats:
  - threat: an altered database, or a truncated or corrupted log
    defence: records are hash-chained, and the log head is kept beside the database
    tests:
      - test_an_altered_chain_is_found
      - test_an_older_copy_is_noticed
      - test_each_truncation_and_each_flipped_bit_is_noticed_or_changes_nothing

  - threat: a rollback of a node's disk
    defence: its anchor or peers detect it, and it enters quarantine
    tests:
      - test_each_earlier_copy_is_noticed_by_peers_alone
      - test_each_earlier_copy_is_noticed_by_the_anchor_alone
      - test_a_node_in_quarantine_signs_nothing_through_any_restart
      - test_no_quarantine_that_ends_refills_a_budget

  - threat: a rollback including the anchor, with a coordinator that hides answers or heartbeats
    defence: peers refuse to sign with a node that shows a shorter log than before
    tests:
      - test_with_anchor_and_disk_put_back_and_answers_withheld_no_peer_signs_with_it
      - test_no_peer_signs_with_a_chain_below_what_it_wrote_down_though_all_heartbeats_are_hidden

  - threat: an anchor that is missing, damaged, foreign, replaceable by others, or another file
    defence: the node waits for its peers or does not start, and overwrites nothing
    tests:
      - test_missing_damaged_or_anothers_it_vouches_for_nothing
      - test_a_node_says_that_its_anchor_vouches_for_nothing
      - test_bad_input_is_one_line_and_leaves_nothing
      - test_another_file_in_its_place_is_not_written_over

  - threat: two processes running one node
    defence: peers detect and refuse both
    tests:
      - test_two_live_boot_ids_of_one_node_are_an_alarm_and_both_are_refused
      - test_a_restart_with_messages_late_and_out_of_order_is_no_alarm
      - test_no_delay_or_reordering_of_honest_messages_raises_a_doubt

  - threat: a stolen disk, or a guessable passphrase
    defence: the seed is encrypted, the share is never stored, and a weak passphrase gets a warning
    tests:
      - test_sealed.py
      - test_a_very_weak_one_is_accepted_with_a_warning_that_reaches_no_log

remains:
  - >-
    A stolen disk shows the books: balances, addresses, payees and notes. Sealing them would make `assent balance`
    need the passphrase, so encrypt the disk.
  - >-
    Peers detect a rollback or a stale state store only if a reachable honest peer holds a message that the node
    signed after the copy was made. A rejection or freeze can vanish unnoticed if no later heartbeat reached a peer,
    or if all machines lost power seconds later.
  - >-
    Up to t-1 peers may falsely deny having a later message of the node. A restarted node therefore waits for t
    peers, so that one is honest. In an n-of-n wallet it has only n-1, and all may lie. A node whose rollback they
    hide counts among the malicious nodes that a policy assumes.
  - >-
    An anchor file on the same disk is restored with it, so keep it on another. If both are restored, the node
    starts unless a peer objects within 2 s, and a coordinator can withhold objections. Honest peers that know of
    its later records still refuse to sign with it.
  - >-
    A restored node obeys removed members if its coordinator hides both their removal and the peers' replies.
    Compare `assent roster show` with another node before you set a policy or end a quarantine. A phone restored
    from its link gives you no such pause, because it has its policies at once.
  - >-
    While an air-gapped signer is being removed, its peers do not tell it how far its record log had got, so only
    its anchor file detects a rollback.
  - >-
    A node that lacks a change of members obeys the parties that it removed, and cannot tell withheld replies from
    peers that are off. It must go on without them, or t seed phrases would not be enough to spend. This concerns a
    node that is recovered from an older backup and hears no peer for 10 s, one whose quarantine ends before a
    current peer has replied, a disk that is restored with its anchor, and a recovered air-gapped signer. A removed
    party still needs t nodes that are behind or malicious.
