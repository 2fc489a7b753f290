"""The air-gapped signer's workflows."""
