page: lightning-threats.md
heading: The host

threats:
  - threat: close a channel, or burn its fee, in the name of a low book or through a member's old state
    defence: each signer needs the reason in its own certified state, and caps the fee
    tests:
      - test_host_own_closes.py

  - threat: get the node key as a stolen client, another coordinator or a former host
    defence: members open its lock only for the host that t owners named last
    tests:
      - test_nobody_gets_an_opening_without_t_owners
      - test_the_later_of_two_changes_wins_also_in_a_freeze_and_a_replay_changes_nothing

  - threat: get two pre-signatures under one lock, or use one nonce twice
    defence: a signer makes one nonce for a lock, binds it to its signers, and signs once
    tests:
      - test_a_signer_makes_one_nonce_for_a_lock
      - test_a_nonce_answers_one_question
      - test_signers_are_named_before_the_nonce

  - threat: cancel the exit lock with a chosen nonce
    defence: c covers the nonces, and the peer must sign first
    tests:
      - test_attack_cancelled_lock.py

  - threat: use a book, index, funding coin or verdict twice
    defence: the state lists what was used
    tests:
      - test_the_second_use_is_refused

  - threat: sign with a channel's key through a PSBT
    defence: requests reach only the wallet's own branches
    tests:
      - test_no_member_takes_a_request_for_a_channels_key

  - threat: get our funding signed without an exit, or for a channel that is given up
    defence: each member checks it against the log and its own promises
    tests:
      - test_attack_early_funding.py
      - test_attack_forgotten_channel.py

  - threat: raise the commitment's fee, close to another script or at an old balance, or block a settle or exit by fee rates
    defence: members build each transaction from the certified state, within caps on fees and rates
    tests:
      - test_attack_fee_and_close.py
      - test_attack_fee_rates.py

  - threat: spend the exit coins through several quorums
    defence: such spends need w signers, or all
    tests:
      - test_attack_exit_coins.py

  - threat: pay more than was approved, retry beside a live HTLC, or report a failure and pay later
    defence: each HTLC counts against its payment, and only a certified end is a failure
    tests:
      - test_attack_payments.py

  - threat: keep a close out of the log, so that a payment which the peer took on chain shows as failed
    defence: the HTLC stays open until w members see that the peer does not hold it
    tests:
      - test_attack_hidden_close.py

  - threat: withhold the upgrade of the rules, to go on under lower ones
    defence: members acknowledge no other entry, and still exit
    tests:
      - test_no_other_entry_is_valid_and_no_commitment_is_signed
      - test_a_log_that_stopped_in_mid_entry_closes_by_force_and_loses_nothing

  - threat: get a preimage for too little, for HTLCs that can still be failed, or too late
    defence: members open it only for accepted HTLCs that they can still claim
    tests:
      - test_attack_preimages.py

  - threat: take the openings at the last block, and keep the preimage from the members
    defence: members pass signed openings on, and each gives the next 12 more blocks
    tests:
      - test_attack_last_block.py

  - threat: mix, withhold or flood the pieces of a state
    defence: a certified head names each piece, and each sender's head is finished apart
    tests:
      - test_state_transfer.py

  - threat: keep an honest member in the dark, or on a rival entry, until an HTLC is due
    defence: members exchange states and entries every minute, and exit with the highest lock
    tests:
      - test_attack_dark_member.py

  - threat: hide a deadline, preimage or secret behind kept duties
    defence: deadlines and closing channels are judged after every entry
    tests:
      - test_attack_kept_duties.py

  - threat: stop the host and every coordinator before a deadline
    defence: any member leads exits and claims
    tests:
      - test_members_alone.py

  - threat: break any one rule about channels
    defence: each tag has a hostile host that succeeds once only that rule is removed
    tests:
      - test_every_tag_has_an_attack_or_a_reason_why_there_can_be_none

  - threat: combine these attacks with crashes, outages, rollbacks and reorganisations
    defence: all rules together; a simulator counts the money
    tests:
      - test_only_fees_and_capped_dust_are_lost
      - test_a_run_loses_money_without_a_rule

remains:
  - >-
    A channel payment that the host never finishes keeps its part of the budget, and under a `min_blocks` rule
    blocks all other channel payments. If host and client both lose it before it enters the members' shared log,
    that lasts for up to 1,024 further log entries.
  - >-
    The host can keep a preimage from the members by silencing the oracles of a needed member, which then helps to
    reveal no preimage. So give every member of a 2-of-3 a chain backend, as mainnet demands.
  - >-
    A hostile host can overstate the reserve that `channel open --from` moves into the channel wallet; unattended,
    up to four times the default. It can also make a client set too many coins aside, which `pay --coins` still
    spends.
  - >-
    If the host dies within 30 seconds of a payment, members cannot punish the commitment that the peer has just
    revoked, unless the peer reconnects. That commitment still pays our balance.
  - >-
    A hostile host can stop the log, and with it every payment, or leave the fee rate of a channel that we fund as
    low as it was at the opening.
  - >-
    A hostile host can keep every payment's whole fee cap, delay a payment until its last block, give a false reason
    for a failure, show an old balance, and hide or invent a stuck channel.
  - >-
    A hostile host can close any channel at our cost, also in a freeze, by changing the set of signers again and
    again, which uses up the book.
  - >-
    A hostile host can replace an unconfirmed payment of the channel wallet with the fee of an approved exit.
  - >-
    A hostile host can give members a false alias, so that a new host cannot be paid through that peer until it has
    another channel.
  - >-
    A hostile host can withhold the Lightning node key, or give a false one to members that lack it. Unless t
    members have the true one, a new host can only close the channels by force.
  - >-
    A hostile host can hide a public route's receipt from the books, though not from the balance: the export shows
    it as `unexplained`. The same happens to those not yet booked when a host loses its records or leaves the
    roster, and to those paid just as the client changes over to new keys.
  - >-
    A wallet holds 128 channels at once, 64 new ones an hour, and 1,000 in all. Its host keeps at most 128 GiB of
    their books of secrets.
