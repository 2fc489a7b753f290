# For the two signers of a 2-of-3 whose third node is a till with `receive_only: true`, as in configs/shop.yaml. Each
# uses it under its own name, and `quorum` makes them sweep only with each other. Check it with `assent policy test`.
#
# `receive_only` takes effect at once. First name these two nodes under `change:` in the till's policy, or the till's
# owner can undo it alone after a day.
#
# Such a wallet is really a 2-of-2, so it is better to move to `assent start --set-up shop`, or to let the till sign:
#
# 1. If a signer is already lost, replace it first, without --spare. The till's owner approves too, since its share is
#    needed to make the new ones. After 14 days the shop can pay again, from the same addresses.
# 2. On the till, run `assent policy upgrade --force`. Both other owners must consent, and it waits for 72 hours.
#    The till then signs whatever is approved on it with its passphrase, so only the owners may know that passphrase.

schema: 1
name: phone
network: regtest
zone: Europe/Berlin
lists:
  cold-storage: [bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d]
limits:
  amount: {sent: unlimited}
  fee: {max: 50_000sat, max_rate: 100sat/vB}
  velocity: [{window: 24h, count: 6}]
tiers:
  - name: empty-the-till
    when: {pays_only: cold-storage, each_above: 0.01btc}
    then: approve
    quorum: {roles: [phone, safe]}
    notify: true
  - {name: consolidate, when: {consolidation: true, fee_rate_up_to: 3sat/vB}, then: approve}
  - name: refund
    when: {pays_only: anyone, round_trip: false, sent_up_to: 0.02btc, hours: 09:00-20:00}
    then: {ask: owner, wait: {delay: 30min, expires: 24h}}
tests:
  wallet: {nodes: [till, phone, safe], threshold: 2, me: phone}
  at: 2026-11-24 10:30
  cases:
    - {name: a sweep, pay: {cold-storage: 0.4btc}, inputs: 40, quorum: [phone, safe], expect: approve}
    - {name: never with the till, pay: {cold-storage: 0.4btc}, quorum: [phone, till], expect: refuse, tag: policy-quorum-roles}
    - {name: a cheap consolidation, pay: {own: 0.2btc}, inputs: 80, rate: 2sat/vB, expect: approve}
    - {name: an expensive one, pay: {own: 0.2btc}, inputs: 80, rate: 9sat/vB, expect: refuse}
    - {name: a refund waits, pay: {stranger: 0.01btc}, expect: wait, tag: policy-wait}
    - {name: an approved refund, pay: {stranger: 0.01btc}, owner: true, waited: 1h, expect: approve}
    - {name: a refund at night, pay: {stranger: 0.01btc}, at: 2026-11-24 23:10, expect: refuse, tag: policy-hours}
    - {name: a theft, pay: {stranger: 1btc}, owner: true, waited: 1h, expect: refuse, tag: policy-tier-sent}
