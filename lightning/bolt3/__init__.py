"""The transactions of a simple Taproot channel of the final type: BOLT 3 as `bolt-simple-taproot.md` changes it.

Start with `commitment`. The transactions that sweep a commitment's outputs to the wallet are in `lightning.claims`.
"""

from lightning.bolt3.scripts import funding_script
from lightning.bolt3.tx import wire_channel_id

__all__ = ["funding_script", "wire_channel_id"]
