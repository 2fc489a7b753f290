page: lightning-threats.md
heading: A channel member

threats:
  - threat: get both the exit and the secret of one commitment
    defence: a secret needs w vouches, and a member that opened the lock or signed a close gives none
    tests:
      - test_attack_exit_and_revoke.py

  - threat: fill a member's disk before a deadline
    defence: it keeps 1 GiB for exits and claims
    tests:
      - test_attack_full_disk.py

  - threat: withhold the certificate of a change of members, or have new members revoke an exit by old shares
    defence: old members exit until they have it and then pass it on, w must retire and vouch, and a retired one opens nothing
    tests:
      - test_attack_withheld_members.py
      - test_a_withheld_certificate_neither_stops_an_exit_nor_lets_one_be_revoked

  - threat: withhold, delay or falsify the peer's old HTLC outputs for a new or restored member
    defence: a new member needs the lists of any t old ones, and a restored one stores what more than f state
    tests:
      - test_new_members_acknowledge_only_with_the_retirements_and_the_old_htlc_outputs
      - test_an_old_member_that_drips_its_pages_does_not_delay_the_new_members
      - test_an_old_member_that_repeats_anothers_pages_does_not_cut_off_a_slow_honest_one
      - test_a_restored_member_gets_the_old_htlc_outputs_but_not_those_that_one_member_makes_up

  - threat: as a member, flood the others, displace their nonces, use up their allowances, or make up an entry to force an exit
    defence: allowances and nonces are kept for each sender, claims are paced, and such an entry needs f + 1 acknowledgements
    tests:
      - test_hostile_fellow.py
      - test_invented_claims_cost_few_orders_and_take_no_turn_of_an_honest_member
      - test_a_fellow_that_keeps_starting_again_makes_a_member_send_nothing_to_the_others

  - threat: give honest members different signatures of the peer, or two commitments, so that they sign no claim together
    defence: signers take the claim's valid signatures, and prefer the certified commitment
    tests:
      - test_duties_under_attack.py

  - threat: hide, forge or replay a member's address
    defence: members sign numbered statements, and all must state that they have reached f+1 listeners
    tests:
      - test_member_addresses.py

  - threat: connect to a member's port as a stranger or a removed member
    defence: only the keys of the wallet's members are admitted
    tests:
      - test_only_the_current_fellows_are_admitted

remains:
  - >-
    Where t ≤ 2f, as in a 2-of-3, hostile members can make the others release a preimage although the wallet lacks
    coins for a forced close. The HTLC is lost unless a coin arrives before it expires.
  - >-
    Members need a coordinator to learn the first address at which another member listens. They need one again if
    all listeners move at once, and may if one moves while the other is hostile. No setting overrides an address.
  - >-
    A hostile member can make the others connect to any address, write some megabytes a day to their disks, and
    exhaust the memory of a listener or, by listening itself, of any member, forcing a restart.
  - >-
    By never confirming that it has reached the listeners, a hostile member can keep the wallet from counting as
    safe without its host, which blocks new channels on mainnet.
  - >-
    A member that missed an exit raises a false alarm for its fee, unless it is shown the commitment within two
    minutes.
  - >-
    A change of members passes on the HTLC outputs of every old commitment, and payments stop meanwhile. A recovery
    may search a whole book. With the largest book, each takes hours, by our estimate.
