"""Chain backends: block headers, the blocks relevant to a wallet, fee rates and transaction broadcast.

This package has no notion of a wallet. The caller passes output scripts and receives transactions as plain
values.
"""
