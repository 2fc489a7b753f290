"""What clients ask of a host, its answers, and what follows from them about each channel."""
