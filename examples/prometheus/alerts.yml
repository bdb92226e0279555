groups:
  - name: gossip
    rules:
      - alert: GossipAgentDown
        expr: up{job="gossip"} == 0
        for: 1m
        annotations:
          summary: "The agent on {{ $labels.node }} does not answer. Its host may have failed: gossip why {{ $labels.node }}"

      # A service without instances keeps a series while it has a release, or a load balancer misses it.
      - alert: GossipServiceDown
        expr: >
          max by (service) (gossip_service_traffic)
          unless max by (service) (gossip_service_traffic{traffic="active", state!="critical"})
        for: 1m
        annotations:
          summary: "No instance of {{ $labels.service }} is healthy: gossip why {{ $labels.service }}"

      - alert: GossipIsolated
        expr: gossip_view_isolated == 1 or gossip_view_synced == 0
        for: 5m
        annotations:
          summary: "The agent on {{ $labels.node }} has lost its cluster. Run gossip doctor there"

      - alert: GossipHandlerFailed
        expr: increase(gossip_handler_failures_total[10m]) > 0
        annotations:
          summary: "An event handler on {{ $labels.node }} failed. See the log of the agent"

      - alert: GossipEntriesNotSaved
        expr: gossip_entries_saved == 0
        for: 5m
        annotations:
          summary: "The agent on {{ $labels.node }} cannot write its entries to the disk: gossip info"

      - alert: GossipStoreConflict
        expr: gossip_entries_store_conflict == 1
        for: 1m
        annotations:
          summary: "The agent on {{ $labels.node }} has another store than its seeds, and uses no entries: gossip doctor"

      - alert: GossipEntriesNearlyFull
        expr: gossip_entries_size_bytes / gossip_entries_limit_bytes > 0.9
        for: 15m
        annotations:
          summary: "The key-value store is nearly full. Delete entries, or raise kv_limit on all agents"

      - alert: GossipCredentialExpires
        expr: gossip_credential_faults > 0
        for: 15m
        annotations:
          summary: "A token or certificate on {{ $labels.node }} expires soon, or cannot be read. Run gossip doctor there"

      - alert: GossipDNSCopyOutdated
        expr: gossip_dns_update_blocked == 1 or gossip_dns_secondaries_behind > 0
        for: 5m
        annotations:
          summary: "Another DNS server does not get the changes of {{ $labels.node }}: gossip status"

      - alert: GossipRolloutPaused
        expr: max(gossip_rollouts{state="paused"}) > 0
        for: 10m
        annotations:
          summary: "A rollout is paused, so hosts may run different releases: gossip rollout ls"

      - alert: GossipRolloutRolledBack
        expr: time() - max(gossip_rollout_rolled_back_timestamp_seconds > 0) < 3600
        annotations:
          summary: "A rollout was rolled back in the last hour: gossip rollout ls"

      # The next three rules need all agents to agree, because an isolated agent also loses its gateways.
      - alert: GossipSiteNotUp
        expr: max by (site) (gossip_site_up) == 0
        for: 1m
        annotations:
          summary: "The copy of the site {{ $labels.site }} is not current, so failover skips it: gossip sites"

      - alert: GossipGatewayProblems
        expr: min by (site, gateway) (gossip_site_gateway_problems) > 0
        for: 10m
        annotations:
          summary: "The gateway {{ $labels.gateway }} has problems with the site {{ $labels.site }}: gossip sites"

      - alert: GossipFailoverCannotWork
        expr: max by (rule) (gossip_failover_rule_works) == 0
        for: 5m
        annotations:
          summary: "No site would take over by the failover rule for {{ $labels.rule }}: gossip failover check"

      # The rule for * also covers services that never had another site.
      - alert: GossipFailoverLost
        expr: >
          max by (service) (gossip_failover_standby_instances{rule="*"}) == 0
          and max by (service) (max_over_time(gossip_failover_standby_instances[1d])) > 0
        for: 5m
        annotations:
          summary: "No site would take over {{ $labels.service }} any more: gossip failover check"

      - alert: GossipLinkWillFail
        expr: max by (site, gateway) (gossip_site_gateway_faults) > 0
        for: 5m
        annotations:
          summary: "The gateway {{ $labels.gateway }} cannot connect to {{ $labels.site }} again, or a token or certificate expires soon: gossip sites"

      # Without the label site, so that a move to a third site does not restart the wait.
      - alert: GossipLongFailover
        expr: max by (service) (gossip_failover_active)
        for: 30m
        annotations:
          summary: "The clients of {{ $labels.service }} have used another site for 30 minutes: gossip failover list"

      # This rule needs a job that scrapes gossip-lbsync. Only HAProxy counts requests.
      - alert: GossipRequestsFail
        expr: >
          sum by (service) (increase(lbsync_failed_requests_total[1m])) >= 10
          and sum by (service) (rate(lbsync_failed_requests_total[1m])) > 0.5 * sum by (service) (rate(lbsync_requests_total[1m]))
        for: 1m
        annotations:
          summary: "Over half of the requests to {{ $labels.service }} fail: gossip status"
