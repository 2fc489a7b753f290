"""A node's checks of a proposed channel wallet, and the first policy that it gives that wallet."""
