"""What a coordinator and an air-gapped signer both know about bundles."""
