"""Finalises a PSBT in one call, by the steps that a signer takes one at a time."""

from taproot import finish, read_spend, signing_tasks


def finalise(psbt, wallet, signatures, *, leaf=None):
    spend = read_spend(psbt, wallet, leaf=leaf if leaf in wallet.recovery_leaves else None)
    return finish(psbt, spend, signing_tasks(psbt, spend, wallet, leaf), signatures)
