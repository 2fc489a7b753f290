# For each node of a 2-of-3 that pays only Lightning invoices (docs/guides/pay-an-invoice.md). Small invoices go to any
# payee, known nodes may receive more, and the owner is asked about the rest.

schema: 1
name: invoices
network: regtest

lists:
  friends:           # `assent policy allow node:KEY` adds one; a custodian's key covers all its customers
    - own

limits:
  amount: {sent: 0.02btc}
  swaps: {fee: 5_000sat, fee_share: 1%, timeout: 14d, open: 3}
  velocity:
    - {window: 7d, sum: 0.1btc}  # counts every locked amount, even if it is refunded

tiers:
  - name: small
    when: {pays_only: invoices, sent_up_to: 200_000sat, velocity: {window: 24h, sum: 1_000_000sat}}
    then: approve
  - name: known      # also matches refunds
    when: {pays_only: [friends, own], sent_up_to: 0.01btc}
    then: approve
  - name: larger
    when: {pays_only: [invoices, friends]}
    then: ask

change: {cooldown: 48h}

tests:
  - {name: a small invoice, pay: {invoices: 100_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: approve}
  - {name: a larger one, pay: {invoices: 200_001sat}, expect: ask, tag: policy-ask}
  - {name: an address, pay: {stranger: 100_000sat}, expect: refuse, tag: policy-destination}
  - {name: a dear provider, pay: {invoices: 101_001sat}, swap: {fee: 1_001sat}, expect: refuse, tag: policy-swap-fee}
  - {name: locked for long, pay: {invoices: 100_000sat}, swap: {timeout: 15d}, expect: refuse, tag: policy-swap-timeout}
  - {name: a fourth at once, pay: {invoices: 100_000sat}, swap: {open: 3}, expect: refuse, tag: policy-swap-open}
  - {name: expired, pay: {invoices: 100_000sat}, swap: {expired: true}, expect: refuse, tag: policy-invoice-expired}
  - {name: paid before, pay: {invoices: 100_000sat}, swap: {twice: true}, owner: true, expect: refuse, tag: policy-invoice-twice}
  - {name: a refund, pay: {own: 100_000sat}, refund: true, expect: approve}
  - {name: a refund at a rebuilt node, pay: {own: 100_000sat}, refund: true, recovered: 1h, expect: ask, tag: policy-ask}
  - {name: a refund to another, pay: {stranger: 100_000sat}, refund: true, owner: true, expect: refuse, tag: policy-swap-refund}
