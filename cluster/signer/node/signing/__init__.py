"""How an approved request ends at a node: it is signed on a coordinator's order (`orders`), or closed."""
