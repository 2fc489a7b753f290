page: lightning-threats.md
heading: High fees and deadlines

threats:
  - threat: leave an accepted HTLC unsettled while fees are high
    defence: the anchor child and the HTLC-success share the coins, and Bitcoin Core gets the commitment as a package
    tests:
      - test_in_a_fee_spike_an_anchor_child_and_the_htlc_success_share_the_coins
      - test_full_mempools.py

remains:
  - >-
    An accepted HTLC is lost unless its claim confirms within 36 blocks. The peer can pin its commitment or a spend
    of an expired HTLC, and replacement cycling is not solved. Members do not watch mempools, so they pay for the
    peer's commitment only if it is unrevoked and a backend refuses ours.
  - >-
    Members exit 36 blocks before an accepted HTLC expires. That allows for two waits of 12 blocks until they reach
    each other, and one reorganisation of 5 blocks, but not a second. Nor does it allow for a third wait, which is
    needed if a reorganised close has left all mempools. A member prevents that wait if it has read the close from
    its backend.
  - >-
    The claim of an HTLC below 100,000 sat waits for those of much larger ones, so that it cannot put them at risk.
    Members exit at 48 or 60 blocks for it. If they reach each other only every 12 blocks, it can still be lost:
    when a payee reveals the preimages of larger forwards one by one, when another claim holds the only coin, or,
    below 12,500 sat, when hostile members had its preimage opened at the last block.
  - >-
    However large it is, one coin for forced closes serves only eight channels whose incoming payments expire
    together. Further such payments wait, and fail if those eight peers stay silent.
