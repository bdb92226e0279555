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
      - {series: 'gossip_entries_store_conflict{node="web-1"}', values: "1x10"}
      - {series: 'gossip_entries_size_bytes{node="web-1"}', values: "95x20"}
      - {series: 'gossip_entries_limit_bytes{node="web-1"}', values: "100x20"}
      - {series: 'gossip_rollouts{state="paused", node="web-1"}', values: "1x20"}
      - {series: 'gossip_rollout_rolled_back_timestamp_seconds{node="web-1"}', values: "0 0 100x70"}
    alert_rule_test:
      - eval_time: 2m
        alertname: GossipStoreConflict
        exp_alerts:
          - exp_labels: {node: web-1}
            exp_annotations: {summary: "The agent on web-1 has another store than its seeds, and uses no entries: gossip doctor"}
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

  # The last instance is deregistered. Later, the service is removed from the load balancer.
  - interval: 1m
    input_series:
      - {series: 'gossip_service_traffic{service="web", state="serving", traffic="active"}', values: "1 1 stale"}
      - {series: 'gossip_service_traffic{service="web", state="down", traffic="none"}', values: "_x3 0x120 stale"}
    alert_rule_test:
      - eval_time: 2h
        alertname: GossipServiceDown
        exp_alerts:
          - exp_labels: {service: web}
            exp_annotations: {summary: "No instance of web is healthy: gossip why web"}
      - {eval_time: 125m, alertname: GossipServiceDown, exp_alerts: []}

  # The agent web-2 is isolated. It alone has lost the site ap and the gateway gw-2.
  - interval: 1m
    input_series:
      - {series: 'gossip_site_up{site="us", node="web-1"}', values: "1 0 0 0 1"}
      - {series: 'gossip_site_up{site="us", node="web-2"}', values: "0x4"}
      - {series: 'gossip_site_up{site="ap", node="web-1"}', values: "1x4"}
      - {series: 'gossip_site_up{site="ap", node="web-2"}', values: "0x4"}
      - {series: 'gossip_site_gateway_problems{site="us", gateway="gw-1", node="web-1"}', values: "2x20"}
      - {series: 'gossip_site_gateway_problems{site="us", gateway="gw-1", node="web-2"}', values: "1x20"}
      - {series: 'gossip_site_gateway_problems{site="us", gateway="gw-2", node="web-1"}', values: "0x20"}
      - {series: 'gossip_site_gateway_problems{site="us", gateway="gw-2", node="web-2"}', values: "1x20"}
      - {series: 'gossip_failover_active{service="web", site="us", node="web-1"}', values: "1x14 stale"}
      - {series: 'gossip_failover_active{service="web", site="ap", node="web-1"}', values: "_x15 1x20 stale"}
      - {series: 'gossip_failover_active{service="db", site="us", node="web-1"}', values: "1x20 stale"}
    alert_rule_test:
      - {eval_time: 1m, alertname: GossipSiteNotUp, exp_alerts: []}
      - eval_time: 3m
        alertname: GossipSiteNotUp
        exp_alerts:
          - exp_labels: {site: us}
            exp_annotations: {summary: "The copy of the site us is not current, so failover skips it: gossip sites"}
      - {eval_time: 4m, alertname: GossipSiteNotUp, exp_alerts: []}
      - {eval_time: 9m, alertname: GossipGatewayProblems, exp_alerts: []}
      - eval_time: 11m
        alertname: GossipGatewayProblems
        exp_alerts:
          - exp_labels: {site: us, gateway: gw-1}
            exp_annotations: {summary: "The gateway gw-1 has problems with the site us: gossip sites"}
      - {eval_time: 29m, alertname: GossipLongFailover, exp_alerts: []}
      - eval_time: 31m
        alertname: GossipLongFailover
        exp_alerts:
          - exp_labels: {service: web}
            exp_annotations: {summary: "The clients of web have used another site for 30 minutes: gossip failover list"}
      - {eval_time: 37m, alertname: GossipLongFailover, exp_alerts: []}

  # Only the isolated agent web-2 doubts the rule for api. The service cron never had another site.
  - interval: 1m
    input_series:
      - {series: 'gossip_failover_rule_works{rule="web", node="web-1"}', values: "0x20"}
      - {series: 'gossip_failover_rule_works{rule="api", node="web-1"}', values: "1x20"}
      - {series: 'gossip_failover_rule_works{rule="api", node="web-2"}', values: "0x20"}
      - {series: 'gossip_failover_standby_instances{rule="*", service="db", node="web-1"}', values: "2 0x20"}
      - {series: 'gossip_failover_standby_instances{rule="*", service="cron", node="web-1"}', values: "0x20"}
      - {series: 'gossip_site_gateway_faults{site="us", gateway="gw-1", node="web-1"}', values: "1x20"}
      - {series: 'gossip_site_gateway_faults{site="us", gateway="gw-2", node="web-1"}', values: "0x20"}
      - {series: 'gossip_credential_faults{node="web-1"}', values: "1x20"}
      - {series: 'gossip_credential_faults{node="web-2"}', values: "0x20"}
    alert_rule_test:
      - eval_time: 7m
        alertname: GossipFailoverCannotWork
        exp_alerts:
          - exp_labels: {rule: web}
            exp_annotations: {summary: "No site would take over by the failover rule for web: gossip failover check"}
      - eval_time: 7m
        alertname: GossipFailoverLost
        exp_alerts:
          - exp_labels: {service: db}
            exp_annotations: {summary: "No site would take over db any more: gossip failover check"}
      - eval_time: 7m
        alertname: GossipLinkWillFail
        exp_alerts:
          - exp_labels: {site: us, gateway: gw-1}
            exp_annotations: {summary: "The gateway gw-1 cannot connect to us again, or a token or certificate expires soon: gossip sites"}
      - eval_time: 16m
        alertname: GossipCredentialExpires
        exp_alerts:
          - exp_labels: {node: web-1}
            exp_annotations: {summary: "A token or certificate on web-1 expires soon, or cannot be read. Run gossip doctor there"}

  - interval: 15s
    input_series:
      - {series: 'lbsync_requests_total{service="web"}', values: "0+100x20"}
      - {series: 'lbsync_failed_requests_total{service="web"}', values: "0+60x20"}
      - {series: 'lbsync_requests_total{service="api"}', values: "0+100x20"}
      - {series: 'lbsync_failed_requests_total{service="api"}', values: "0+40x20"}
      - {series: 'lbsync_requests_total{service="idle"}', values: "0+1x20"}
      - {series: 'lbsync_failed_requests_total{service="idle"}', values: "0+1x20"}
    alert_rule_test:
      - eval_time: 3m
        alertname: GossipRequestsFail
        exp_alerts:
          - exp_labels: {service: web}
            exp_annotations: {summary: "Over half of the requests to web fail: gossip status"}

  - interval: 1m
    input_series:
      - {series: 'gossip_dns_update_blocked{node="key"}', values: "1x10"}
      - {series: 'gossip_dns_update_blocked{node="restart"}', values: "0 0 0 0 0 1 1 0"}
      - {series: 'gossip_dns_update_blocked{node="transfer"}', values: "0x10"}
      - {series: 'gossip_dns_secondaries_behind{node="transfer"}', values: "2x10"}
    alert_rule_test:
      - eval_time: 6m
        alertname: GossipDNSCopyOutdated
        exp_alerts:
          - exp_labels: {node: key}
            exp_annotations: {summary: "Another DNS server does not get the changes of key: gossip status"}
          - exp_labels: {node: transfer}
            exp_annotations: {summary: "Another DNS server does not get the changes of transfer: gossip status"}
