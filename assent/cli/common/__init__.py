"""What all commands share: options, output, prompts, and opening a node or a client. Start with `call`."""
