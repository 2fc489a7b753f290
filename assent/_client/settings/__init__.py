"""The settings of the wallet service, and who may use it.

Start with `service_config`, which parses service.yaml. The workflow that changes that file is in
`assent._device.settings`, and config.yaml is parsed in `cluster.process.settings`.
"""
