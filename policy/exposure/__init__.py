"""Who can sign what, and the worst loss."""
