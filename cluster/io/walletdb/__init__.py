"""The wallet database: UTXOs and history from the chain, pending payments, swaps and labels."""
