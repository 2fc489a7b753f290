"""A device without a network: what its bundles hold, and what it does with them; pure."""
