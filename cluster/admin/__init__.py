"""What a running node or coordinator answers to its owner's commands. Pure."""
