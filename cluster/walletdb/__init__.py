"""What a wallet holds, as the chain says it: coins and history, and payments on their way."""
