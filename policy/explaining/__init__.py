"""Plain-language explanations of profiles and verdicts, and the policy language reference."""
