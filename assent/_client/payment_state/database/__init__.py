"""The tables of a wallet database that index payments. The record log is the truth, and rebuilds them.

`tables` writes the records into them, and `index` looks payments up. The tables of coins and transactions are in
`cluster.io.walletdb`.
"""
