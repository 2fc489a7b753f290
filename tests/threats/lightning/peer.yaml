page: lightning-threats.md
heading: The peer

threats:
  - threat: hide a preimage by stripping a block's witnesses, in a batch or behind an annex
    defence: members check the witness commitment, and read every item of every witness
    tests:
      - test_a_block_without_its_witnesses_is_refused_and_fetched_from_a_fellow
      - test_attack_hidden_preimage.py

  - threat: name our delayed key as the peer's payment key, so that a false point hides our output
    defence: the peer's anchor proves no point
    tests:
      - test_attack_false_point.py

  - threat: fund us with a wrong, missing or shallow coin
    defence: w members each see the exact coin 6 deep
    tests:
      - test_attack_false_funding.py

  - threat: publish a commitment that most members never saw
    defence: one member's claim is enough for the others to verify it
    tests:
      - test_one_member_that_knows_the_commitment_gets_it_swept

  - threat: "publish a revoked commitment: from before a change of members, with a batched second level, or while the host spoils every claim"
    defence: old and new members lead justice themselves, and follow each input to its output
    tests:
      - test_a_newcomer_finds_and_signs_justice_for_an_htlc_from_before_its_time
      - test_bad_day_with_lnd.py
      - test_attack_batched_second_level.py

  - threat: let a close vanish with its block
    defence: each member whose backend showed it broadcasts it again, and then its claims
    tests:
      - test_removed_closes.py

  - threat: announce an address in our network, or one that reveals ours
    defence: only public IP addresses are called, through `socks` or if the peer's last connection was direct
    tests:
      - test_signed_addresses.py

remains:
  - >-
    A funding peer's revoked commitment can give our money to a miner: at most 141,100 sat with a `commitment_rate`
    of 50 sat/vB. At that rate the peer alone reaches 76,600 sat, with 30 HTLCs of its own. In a channel above
    766,000 sat, a higher rate lets it reach the whole cap alone.
  - >-
    If a peer takes an HTLC from a revoked commitment and is punished, the payment stays failed, and members that
    saw the preimage before its end refuse that invoice again.
  - >-
    A hostile peer can keep a payment pending by failing an HTLC that it has taken on chain, until justice is 6
    blocks deep.
  - >-
    A hostile peer can hold its own channel's payments until they expire, and drop requests for an offer's invoice.
