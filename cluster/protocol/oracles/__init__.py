"""What UTXO oracles sign, and the rules by which a node believes it (docs/internals/records-and-time.md).

An oracle signs either `attestations` of blocks or `statements` about coins. The code that runs or asks one is in
`cluster.features.oracles`.
"""
