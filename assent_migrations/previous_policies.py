"""The ready policies of releases 0.6 to 0.15 that have changed since, without their test cases.

Existing nodes hold them. They are recognised by their exact text, so never edit them.
"""

from __future__ import annotations

from collections.abc import Mapping

__all__ = ["PHRASES_OF_14", "PHRASES_OF_15", "PREVIOUS_POLICIES"]

_SOLO = """\
# The everyday devices of one person or a shop. The spare has drawer.yaml.
#
# True threshold: any two of the three devices, or their seed phrases, can spend everything. This policy binds only
# a device that is not stolen. Whoever steals the first device can have another one sign the first two tiers.

schema: 1
name: solo
network: regtest

lists:
  friends:           # known payees; `assent policy allow ADDRESS` adds one
    - own

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # the budgets are in the tiers, so that a payment above them asks and is not refused

# Budgets are for the whole wallet, and in a 2-of-3 each device signs half. A payment with one input and change costs
# 7_700 sat at 50 sat/vB, so a device signs 6 of them a day as pocket money, or 12 a week to known payees. A thief can
# waste no more than that in fees. A higher fee, or one above the amount sent, falls to the tiers that ask.
tiers:
  - name: pocket-money
    when:
      pays_only: anyone
      sent_up_to: 200_000sat
      velocity: {window: 24h, sum: 1_000_000sat, fees: 100_000sat}
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
  - name: known
    when:
      pays_only: [friends, own]
      sent_up_to: 0.1btc
      velocity: {window: 7d, sum: 1btc, fees: 200_000sat}
      fee_up_to: 100_000sat
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
  - name: larger
    when: {pays_only: anyone, sent_up_to: 1btc}
    then: ask
  - name: everything   # the owner also types the number that the requesting device shows
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

# `assent rescue` sweeps all coins to an address of another wallet, even while this wallet is frozen.
# The owner approves it on each signing device.
# The fee limit is enough for 250 coins at 300 sat/vB.
# rescue:
#   to: ADDRESS
#   fee: 5_000_000sat
#   then: {ask: {match: true}}

change: {cooldown: 48h}          # a looser policy waits for two days, in which it can be cancelled
"""

_COUPLE = """\
# The device of each partner in a couple. The spare has couple-spare.yaml.
#
# True threshold: any two of the three devices, or their seed phrases, can spend everything. So one partner with the
# spare can take all. This policy binds only a device that runs it, so a third party should keep the spare.

schema: 1
name: couple
network: regtest

lists:
  friends:           # known payees; `assent policy allow ADDRESS` adds one, with the other partner's consent
    - own

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # the budgets are in the tiers, so that a payment above them asks and is not refused

# In a 2-of-3 each device signs half of a budget, and both partners' devices sign every unattended payment. So pocket
# money is 500_000 sat a day for the two together, of which 50_000 sat may be fees, and known payees get 0.1 btc in
# 30 days. A higher fee, or one above the amount sent, falls to the tier that asks.
#
# Above pocket money the two partners sign, or after 3 days one of them and the spare. Either partner's rejection
# ends the wait. `roles` and `change` name the partners' devices.
tiers:
  - name: pocket-money
    when:
      pays_only: anyone
      sent_up_to: 200_000sat
      velocity: {window: 24h, sum: 1_000_000sat, fees: 100_000sat}
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
  - name: known
    when:
      pays_only: [friends, own]
      sent_up_to: 0.02btc
      velocity: {window: 30d, sum: 0.2btc, fees: 400_000sat}
      fee_up_to: 100_000sat
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
    quorum: {roles: [ann, bob], or_after: 3d}
  - name: together     # the owner also types the number that the requesting device shows
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    quorum: {roles: [ann, bob], or_after: 3d}
    notify: true

# `assent rescue` sweeps all coins to an address of another wallet, even while this wallet is frozen.
# Any two devices sign it without a wait, so choose a wallet that both partners trust.
# The fee limit is enough for 250 coins at 300 sat/vB.
# rescue:
#   to: ADDRESS
#   fee: 5_000_000sat
#   then: {ask: {match: true}}

# A looser policy takes both partners' consent, and two days. A change of members without one of them takes 14 days.
change: {nodes: [ann, bob], cooldown: 48h}
"""

_COMPANY = """\
# Each node of a company with five nodes and three treasurers. Clerks request payments. Known suppliers are paid
# within a budget, and any two treasurers approve everything else, each on a device of their own.
#
# True threshold: any three of the five nodes, or their seed phrases, can spend everything. Treasurers hold no share,
# so their approval binds only the nodes that are not stolen.

schema: 1
name: company
network: regtest

lists:
  suppliers:         # known payees; `assent policy allow ADDRESS` at each node adds one
    - own

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 2_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # the budgets are in the tiers, so that a payment above them asks and is not refused

# Budgets are for the whole wallet, and in a 3-of-5 each node signs half. A payment with one input and change costs
# 7_700 sat at 50 sat/vB, so a node signs 38 of them a week. A thief of one node can waste at most the whole fee
# budget. A higher fee, or one above the amount sent, goes to the treasurers.
tiers:
  - name: usual
    when:
      pays_only: [suppliers, own]
      sent_up_to: 0.5btc
      velocity: {window: 7d, sum: 5btc, fees: 600_000sat}
      fee_up_to: 200_000sat
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
  - name: by-two-treasurers
    when: {pays_only: anyone}
    then: {ask: {people: {treasurer: 2}}}
    notify: true

# `assent rescue` sweeps all coins to an address of another wallet, even while this wallet is frozen.
# It needs the owners of the three signing nodes and any one treasurer.
# The fee limit is enough for 250 coins at 300 sat/vB.
# rescue:
#   to: ADDRESS
#   fee: 5_000_000sat
#   then: {ask: {owner: true, people: {treasurer: 1}}}

change: {people: {treasurer: 2}, cooldown: 48h}   # a looser policy needs two treasurers, and then waits for two days
"""

_DRAWER = """\
# The spare: a device that is air-gapped or usually switched off. It signs only what its owner approves on its screen.
#
# True threshold: in a 2-of-3, the spare and any one other device, or their seed phrases, can spend everything. Keep
# it in another place than the everyday devices.

schema: 1
name: drawer
network: regtest

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # no budget is needed, because every payment asks

tiers:
  - name: seen
    when: {pays_only: anyone, sent_up_to: 1btc}
    then: ask
  - name: everything   # the owner also types the number that the requesting device shows
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

# `assent rescue` sweeps all coins to an address of another wallet, even while this wallet is frozen.
# The owner approves it on each signing device.
# The fee limit is enough for 250 coins at 300 sat/vB.
# rescue:
#   to: ADDRESS
#   fee: 5_000_000sat
#   then: {ask: {match: true}}

change: {cooldown: 48h}          # a looser policy waits for two days, in which it can be cancelled
"""

PREVIOUS_POLICIES: Mapping[str, str] = {
    "solo": _SOLO,
    "couple": _COUPLE,
    "company": _COMPANY,
    "drawer": _DRAWER,
}
"""The text of each policy in releases 0.6 to 0.13, by name."""

PHRASES_OF_14: Mapping[str, Mapping[str, str]] = {
    "tiers": {
        "Each device allows half of one.\n"
        "# With `counts: unasked`, that of `larger` leaves out only the payments of `largest`.": (
            "They count the payments of all tiers, and\n"
            "# each device allows half: five payments a day, and twice the amount of `larger`."
        ),
        "sat, counts: unasked}": "sat}",
    },
    "company": {
        "supplier or amount, but one proposal\n# and one consent of each treasurer change every node.": (
            "supplier, but one proposal and one\n# consent of each treasurer add it at every node."
        ),
        ", amounts: true}": "}",
    },
}
"""What release 0.14 had in place of 0.15's phrases, by policy. They also fit once the owner's tiers are filled in."""

_OWN_WAIT = "# So does a new payee, from when you approve it on this device.\n"

PHRASES_OF_15: Mapping[str, Mapping[str, str]] = {
    "solo": {
        " --name NAME` proposes one to all devices": "` adds one",
        _OWN_WAIT: "",
        ", payees: friends}": "}",
    },
    "couple": {
        " --name NAME` proposes one to both partners": "` adds one, with the other partner's consent",
        "# A new payee needs the same as a looser policy, but one proposal changes both devices.\n": "",
        ", payees: friends}": "}",
    },
    "tiers": {
        "lists:\n"
        "  friends:           # payees that you can pay by name; the tiers treat them like anyone else\n"
        "    - own\n\n": "",
        _OWN_WAIT: "",
        ", payees: friends}": "}",
    },
}
"""What release 0.15 had in place of today's phrases, by policy."""
