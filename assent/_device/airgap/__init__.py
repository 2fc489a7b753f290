"""The air-gapped signer's workflows, and the online end of its round trips."""
