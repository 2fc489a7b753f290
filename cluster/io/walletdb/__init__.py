"""The wallet database: UTXOs and history from the chain, pending payments, swaps and labels.

Start with `database`, and then `sync`. The modules that connect to the configured chain backends and to swap
providers are here too. The tables that index payments are in `assent._client.payment_state.database`.
"""
