"""Chain backends: block headers, the blocks relevant to a wallet, fee rates and transaction broadcast.

Start with `source`, the interface. The three backends are `nodes` (P2P), `electrum` and `core`, and `agreeing`
cross-checks several. A wallet's sync is in `cluster.io.walletdb`.

This package has no notion of a wallet. The caller passes output scripts and receives transactions as plain
values.
"""
