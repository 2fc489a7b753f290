"""The prompts, screens and options of `assent start` and `assent join`, which create a wallet by pairing devices.

Start with `terminal_owner`. The two commands themselves are in `assent.cli.device`, and their workflows are in
`assent._device.joining`.
"""
