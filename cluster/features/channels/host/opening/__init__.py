"""Opens a channel that we fund, and the negotiation that an opening needs whichever side funds it."""
