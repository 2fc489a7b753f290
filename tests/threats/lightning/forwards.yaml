page: lightning-threats.md
heading: Forwarded payments

threats:
  - threat: add a refused forward, or use its verdicts past a hidden close, a freeze or a changed policy
    defence: w members judge that one certified forward, each by its present policy and its own view
    tests:
      - test_attack_forward_verdicts.py

  - threat: spend the coins that a forward's claims need, or bind coins by an unapproved forward
    defence: coins are kept for forwards that are added or may be approved
    tests:
      - test_only_a_forward_that_may_be_approved_binds_coins_even_after_both_channels_have_closed

  - threat: strip a forward's preimage as an Electrum server
    defence: only members that verify witnesses approve, and a verified block overrides a server's
    tests:
      - test_tags_of_forward_verdicts.py
      - test_a_server_that_lists_the_whole_block_cannot_replace_verified_witnesses

  - threat: get a refused forward into a commitment, or use its verdicts twice or after `unforward`
    defence: only a certified `sign` adds it, with w verdicts that name its entry
    tests:
      - test_a_refused_forward_reaches_no_commitment_and_leaves_the_next_channel_alone
      - test_a_rival_of_unforward_gets_no_commitment_of_ours_with_the_htlc
      - test_verdicts_add_one_htlc_and_end_with_their_forward

  - threat: send more, for longer or under another hash than what came in
    defence: the log compares both HTLCs
    tests:
      - test_tags_of_forward_entries.py

  - threat: forward an HTLC that can still vanish or has a use, or open our invoice's lock by a forward of its hash
    defence: an irrevocable HTLC is accepted or forwarded, never both
    tests:
      - test_only_an_irrevocable_htlc_without_a_use_is_forwarded
      - test_a_forward_with_the_hash_of_our_invoice_does_not_pay_it

  - threat: fail the incoming HTLC and take ours, also by replacing our timeout 5 blocks deep
    defence: w members must see ours gone at 6, and the log must have no preimage
    tests:
      - test_attack_forward_entries.py
      - test_a_timeout_that_is_replaced_five_blocks_deep_was_never_gone

  - threat: keep a forward's verdicts until the incoming HTLC has expired, or keep a member from hearing of it
    defence: members tell each other, and exit 2 blocks after our expiry even without our HTLC
    tests:
      - test_attack_forwards_without_host.py

  - threat: make members lose a preimage by a rival entry, a restart, an annex, a batch or a replaced block
    defence: they store it from any source, and do not state that ours is gone
    tests:
      - test_the_preimage_of_an_entry_that_lost_to_a_rival_outlasts_restarts_and_reaches_the_fellows
      - test_a_claim_downstream_claims_both_forwards_of_its_hash_and_no_other

  - threat: use kept verdicts while the exit is kept from confirming
    defence: a member that holds the exit signs no commitment with a forward
    tests:
      - test_kept_verdicts_get_no_signature_while_the_exit_is_kept_from_confirming

  - threat: take the only coin from a claim, or split the members' order, by a forward without verdicts or a preimage shown to one
    defence: only what is certified as accepted or added counts
    tests:
      - test_attack_unapproved_forwards.py

  - threat: let 8 forwards expire while the wallet has one coin, or occupy it with a small one
    defence: their fees grow for 288 blocks, and small ones go last
    tests:
      - test_attack_forwards_on_chain.py

  - threat: as one peer, hold all 8 places
    defence: the host keeps two for the others, and a failed forward holds none
    tests:
      - test_one_peer_leaves_two_places_to_the_others_also_if_it_has_two_channels

remains:
  - >-
    A peer that delays a forward's timeout takes that forward, up to the policy's `open` each time. A forward's
    timeout and claim also pay at most half its amount, so high fees can lose a small forward, beyond the cap on
    dust. A hostile host can also delay one below 100,000 sat with larger ones, each of which closes another
    channel.
  - >-
    If members exit with an uncertified commitment that settles a forward, only those that opened the exit know its
    preimage. The forward is lost unless an honest one of them reaches the others before the incoming HTLC expires.
  - >-
    A hostile peer or payee can hold a forward, and so delay a change of members for about 12 days. Two peers can
    hold all 8 places for forwards.
