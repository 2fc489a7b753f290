"""What the Bitcoin network says: headers, the blocks that matter to a wallet, rates, and how a transaction gets there.

Nothing here knows a wallet: the caller gives output scripts, and gets transactions as plain values.
"""
