"""The numbered lines that tell an owner what to carry where during a set-up."""

from __future__ import annotations

from dataclasses import replace

from assent._device.joining.steps import ADMISSION_STEPS, SET_UP_STEPS, Step, step_of
from cluster.features.airgap.device.envelope import Content, unwrap

__all__ = ["back_line", "there_line"]

_THERE = {
    Step(1): "where you choose its passphrase and write down its seed phrase",
    Step(3): "which receives the wallet's plan",
    Step(5): "with the words and codes that the other devices show",
    Step(5, is_extra=True): "which still needs the other devices' approvals",
    Step(7): "which begins to generate the key",
    Step(9): "which checks its share of the key",
    Step(11): "which saves its backup",
    Step(11, is_extra=True): "which then shows the first address",
    Step(1, ADMISSION_STEPS): "where you choose its passphrase and write down its seed phrase",
    Step(3, ADMISSION_STEPS): "which receives the plan",
    Step(5, ADMISSION_STEPS): "with this device's words and code, and bring back its code",
}


def there_line(bundle: bytes, what: str, signer: str) -> str:
    """Return the instruction to carry `what`, which holds `bundle`, to the signer."""
    step = step_of(unwrap(bundle))
    if step is None:
        return f"Carry {what} to {signer}."
    return f"{step}: carry {what} to {signer}, {_THERE[step]}."


def back_line(bundle: Content, answer: Content, what: str) -> str:
    """Return the instruction to carry back `what`, which holds the answer to `bundle`."""
    brought, step = step_of(bundle), step_of(answer)
    if step is None:
        return f"Carry {what} back to an online device."
    if brought is not None and brought.is_extra:
        step = replace(step, is_extra=True)
    return f"{step}: carry {what} back to the {'first' if step.total == SET_UP_STEPS else 'inviting'} device."
