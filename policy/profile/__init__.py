"""The typed profile, and the values it is made of."""
