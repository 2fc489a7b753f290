"""What the control socket reports about channels, and the owner's commands for them."""
