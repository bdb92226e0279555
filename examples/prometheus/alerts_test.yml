rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="gossip", node="web-1"}', values: "1 0 0 0 0 0"}
      - {series: 'up{job="gossip", node="web-2"}', values: "1 1 0 1 1 1"}
      - {series: 'gossip_view_isolated{node="web-1"}', values: "0 1 1 1 1 1 1 1"}
      - {series: 'gossip_service_traffic{service="db", state="down", traffic="none", node="web-1"}', values: "1x10"}
      - {series: 'gossip_service_traffic{service="web", state="critical", traffic="none", node="web-1"}', values: "1x10"}
      - {series: 'gossip_service_traffic{service="web", state="serving", traffic="active", node="web-2"}', values: "1x10"}
      - {series: 'gossip_handler_failures_total{node="web-2"}', values: "0 0 0 1 1 1"}
      - {series: 'gossip_entries_saved{node="web-1"}', values: "0x10"}
      - {series: 'gossip_entries_size_bytes{node="web-1"}', values: "95x20"}
      - {series: 'gossip_entries_limit_bytes{node="web-1"}', values: "100x20"}
      - {series: 'gossip_rollouts{state="paused", node="web-1"}', values: "1x20"}
      - {series: 'gossip_rollout_rolled_back_timestamp_seconds{node="web-1"}', values: "0 0 100x70"}
    alert_rule_test:
      - eval_time: 11m
        alertname: GossipRolloutPaused
        exp_alerts:
          - exp_annotations: {summary: "A rollout is paused, so hosts may run different releases: gossip rollout ls"}
      - {eval_time: 1m, alertname: GossipRolloutRolledBack, exp_alerts: []}
      - eval_time: 3m
        alertname: GossipRolloutRolledBack
        exp_alerts:
          - exp_annotations: {summary: "A rollout was rolled back in the last hour: gossip rollout ls"}
      - {eval_time: 65m, alertname: GossipRolloutRolledBack, exp_alerts: []}
      - eval_time: 3m
        alertname: GossipAgentDown
        exp_alerts:
          - exp_labels: {job: gossip, node: web-1}
            exp_annotations: {summary: "The agent on web-1 does not answer. Its host may have failed: gossip why web-1"}
      - eval_time: 3m
        alertname: GossipServiceDown
        exp_alerts:
          - exp_labels: {service: db}
            exp_annotations: {summary: "No instance of db is healthy: gossip why db"}
      - eval_time: 3m
        alertname: GossipIsolated
        exp_alerts: []
      - eval_time: 7m
        alertname: GossipIsolated
        exp_alerts:
          - exp_labels: {node: web-1}
            exp_annotations: {summary: "The agent on web-1 has lost its cluster. Run gossip doctor there"}
      - eval_time: 5m
        alertname: GossipHandlerFailed
        exp_alerts:
          - exp_labels: {node: web-2}
            exp_annotations: {summary: "An event handler on web-2 failed. See the log of the agent"}
      - eval_time: 6m
        alertname: GossipEntriesNotSaved
        exp_alerts:
          - exp_labels: {node: web-1}
            exp_annotations: {summary: "The agent on web-1 cannot write its entries to the disk: gossip info"}
      - eval_time: 16m
        alertname: GossipEntriesNearlyFull
        exp_alerts:
          - exp_labels: {node: web-1}
            exp_annotations: {summary: "The key-value store is nearly full. Delete entries, or raise kv_limit on all agents"}
