# An example for Prometheus. Keep the jobs that you need. Their names must start with `assent` for alerts.yml.
global:
  scrape_interval: 30s
  evaluation_interval: 30s

rule_files: [alerts.yml]

scrape_configs:
  # `assent metrics` on this machine. It names the file with its token when it starts; copy that file here.
  - job_name: assent
    authorization: {credentials_file: metrics.token}
    static_configs:
      - targets: ["127.0.0.1:8734"]

  # The wallet service's HTTP API, with a token of scope `metrics`.
  - job_name: assent-service
    authorization: {credentials_file: service.token}
    static_configs:
      - targets: ["127.0.0.1:8733"]

  # `assent metrics --listen ... --certificate ... --key ... --token-file ...` on other machines, all with one token.
  - job_name: assent-remote
    scheme: https
    authorization: {credentials_file: remote.token}
    tls_config: {ca_file: ca.pem}
    static_configs:
      - targets: ["node1.example:8734", "node2.example:8734"]
