# A configuration of Prometheus for one cluster: put in your nodes. docs/monitoring.md has the rest.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - bravo.alerts.yml
  - bravo.rules.yml

scrape_configs:
  # Each node, never a load balancer: a node counts only what it leads.
  - job_name: bravo
    # With TLS on the public port:
    # scheme: https
    # tls_config: { ca_file: client-ca.pem }
    static_configs:
      - targets: ["bravo-1.internal:7700", "bravo-2.internal:7700", "bravo-3.internal:7700"]

# Where alerts go:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["alertmanager.internal:9093"]
