"""How devices meet: one invitation, one plan, and a few words that cover all of it; pure, and trusted by nobody."""
