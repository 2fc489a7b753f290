"""The machine that holds a share: it judges, asks its owner, and signs."""
