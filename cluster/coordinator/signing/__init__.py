"""Takes a request to its signature: asks nodes and approvers, chooses the signers, and aggregates."""
