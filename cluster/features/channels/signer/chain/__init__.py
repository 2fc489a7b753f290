"""A member's view of its channels on the chain, and the claims that it signs by that view."""
