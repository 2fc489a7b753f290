"""What all commands share: options, output, prompts, passphrases, and opening a node or a client."""
