global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  # Every agent that publishes the service gossip. The agent on this host knows them all.
  - job_name: gossip
    http_sd_configs:
      - url: http://127.0.0.1:8500/v1/gossip/targets?service=gossip
        refresh_interval: 15s
    relabel_configs:
      - source_labels: [__meta_gossip_node]
        target_label: node
