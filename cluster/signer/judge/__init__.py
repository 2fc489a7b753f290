"""Policy evaluation at a node, and the state that it needs: profiles, spending history, clock and freezes."""
