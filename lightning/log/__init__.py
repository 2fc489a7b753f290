"""The log of a channel wallet: its state, the steps that change it, and what members promise about them."""
