"""Lists a wallet's channels for programs and screens, with their capacity and findings."""
