page: lightning-threats.md
heading: Lost or restored records

threats:
  - threat: get an old exit lock or a forgotten vouch from a member that was offline or restored, or keep it from exiting
    defence: it waits for a `back` step with its fresh nonce, vouches for neither the current commitment nor the next, and opens the current lock
    tests:
      - test_attack_old_lock.py
      - test_a_member_that_is_back_helps_to_exit_while_a_hostile_one_is_silent

  - threat: use a restored member's forgotten verdict, funding promise or payment
    defence: older verdicts are void; it neither funds nor gives up older channels, and refuses older invoices
    tests:
      - test_member_coming_back.py

  - threat: after the loss of all records, restart the log, exit with an old state, or retire a needed member
    defence: such members only sign claims, and a backup's notes block the change until the coins are back
    tests:
      - test_after_a_total_loss_no_member_retires_until_the_noted_coins_are_back
      - test_an_old_state_serves_the_claim_but_neither_an_exit_nor_the_log

  - threat: forge the notes in a backup
    defence: they are bounded and verified, and a sweep pays a fixed address
    tests:
      - test_a_backup_opens_without_notes_and_with_hostile_ones

  - threat: give the wallet again to a member that was restored to before it had it
    defence: after a start that the anchor does not prove, only a later key generation makes a wallet new
    tests:
      - test_attack_wallet_taken_twice.py

  - threat: use deleted history, or pass off a rollback as a deletion
    defence: promises and HTLC outputs stay at any age, and only archived records can go
    tests:
      - test_a_clock_set_forward_loses_no_promise
      - test_a_rollback_does_not_pass_for_a_deletion

  - threat: as a peer, stay away until a restored copy exits for an expired payment
    defence: members hold that exit back
    tests:
      - test_missed_expiries.py

remains:
  - >-
    Machines that are all restored from one copy can publish a revoked commitment: after `--force`, or if the copy
    has a receipt, a forward, a duty to close, or a payment whose exit they do not hold back. A hostile peer or host
    can also bring about such a close. Members refuse only after an honest peer has proved their state old, which
    needs w members and a host that has the book. If such an HTLC is overdue, the host waits ten seconds for that
    proof, members fifteen, and a spare coordinator not at all.
  - >-
    The coins kept for exits can still be taken by a spend that was signed before a peer opened its channel. A new
    or restored member may also count on coins that an unconfirmed spend uses, because it does not know that spend.
  - >-
    Justice can miss HTLCs of revoked commitments. A restored member relearns only those that more than f others
    report, yet new members later rely on its list like any other. If their other lists come from a hostile member
    and one that was offline, they can miss some HTLCs. Nothing shows whether the list is complete, and ignoring it
    would keep a 3-of-4 from replacing a lost member.
