"""What is odd in a profile, or in a set of profiles."""
