package config

import (
	"math"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/x/suggest"
)

// consulRule says what happens to keys of Consul's agent files. It has exactly one of the fields
// setting, address, unused and refused.
type consulRule struct {
	// keys are separated by spaces, and nested as in "ports.http". A rule also covers the keys
	// inside its keys, unless they have their own.
	keys string

	setting string                // gets the value
	adapt   func(any) (any, bool) // converts the value for the setting; may be nil
	address bool                  // a part of the addresses; see translateListeners
	unused  string                // why the key has no effect
	refused string                // what to do instead; an error, unless the value is off
}

// consulShared are the keys that have the same name and meaning in both programs.
const consulShared = "advertise_addr_wan tagged_addresses " +
	"check checks datacenter disable_coordinates enable_script_checks enable_syslog leave_on_terminate " +
	"log_level node_meta node_name reconnect_timeout recursors rejoin_after_leave retry_interval retry_join service services " +
	"skip_leave_on_interrupt start_join syslog_facility"

// consulRules covers the other keys of Consul 1.0 to 1.17. Of several keys for one setting, the
// later one wins, as in Consul. A key that restricts access, or whose loss would change answers,
// is refused.
var consulRules = []consulRule{
	{keys: "bind_addr serf_lan", setting: "bind"},
	{keys: "advertise_addr", setting: "advertise"},
	{keys: "advertise_addr_wan_ipv4", setting: "tagged_addresses", adapt: asTaggedAddress("wan_ipv4")},
	{keys: "advertise_addr_wan_ipv6", setting: "tagged_addresses", adapt: asTaggedAddress("wan_ipv6")},
	{keys: "encrypt", setting: "encrypt_key"},
	{keys: "retry_max", setting: "retry_max_attempts"},
	{
		keys:    "log_json",
		setting: "log_format",
		adapt: func(v any) (any, bool) {
			on, ok := v.(bool)
			if on {
				return "json", ok
			}
			return "text", ok
		},
	},
	{keys: "domain alt_domain", setting: "dns_alt_zones", adapt: asList},
	{keys: "recursor", setting: "recursors", adapt: asList},
	{keys: "dns_config.node_ttl", setting: "dns_node_ttl"},
	{keys: "dns_config.service_ttl.*", setting: "dns_service_ttl"},
	{keys: "dns_config.enable_truncate", setting: "dns_answers", adapt: asWholeAnswers},
	{keys: "dns_config.a_record_limit", setting: "dns_answers"},
	{keys: "cert_file tls.defaults.cert_file tls.https.cert_file", setting: "tls_cert"},
	{keys: "key_file tls.defaults.key_file tls.https.key_file", setting: "tls_key"},
	{keys: "unix_sockets.group", setting: "socket_group"},
	{keys: "unix_sockets.mode", setting: "socket_mode"},
	{keys: "limits.http_max_conns_per_client", setting: "http_max_connections_per_client"},
	{keys: "telemetry.statsd_address", setting: "statsd_addr"},
	{keys: "telemetry.statsite_address", setting: "statsite_addr"},
	{keys: "client_addr addresses.http addresses.https addresses.dns ports.http ports.https ports.dns", address: true},

	// Security.
	{
		keys: "acl acl_agent_master_token acl_agent_token acl_datacenter acl_default_policy acl_down_policy " +
			"acl_enable_key_list_policy acl_enforce_version_8 acl_master_token acl_replication_token acl_token acl_ttl " +
			"enable_acl_replication",
		refused: "gossip cannot use Consul's tokens and policies; " +
			"create tokens with '" +
			suggest.Command("gossip token new") + "', and set tokens_file and default_level",
	},
	{
		keys: "verify_incoming verify_incoming_https tls.defaults.verify_incoming tls.https.verify_incoming",
		refused: "to require certificates of HTTPS clients, set tls_client_ca and tls_client_levels; " +
			"between members, only keyring_file protects",
	},
	{
		keys: "verify_outgoing verify_server_hostname verify_incoming_rpc auto_encrypt auto_config tls.internal_rpc " +
			"tls.defaults.verify_outgoing tls.defaults.verify_server_hostname tls.https.verify_outgoing",
		refused: "members have no certificates; the key in keyring_file encrypts their traffic, " +
			"and all hosts with it trust each other",
	},
	{
		keys: "tls_min_version tls_cipher_suites tls_prefer_server_cipher_suites tls.defaults.tls_min_version " +
			"tls.defaults.tls_cipher_suites tls.https.tls_min_version tls.https.tls_cipher_suites",
		refused: "the agent always accepts TLS 1.2 and 1.3, with the cipher suites of Go",
	},
	{
		keys:    "http_config.block_endpoints http_config.allow_write_http_from",
		refused: "limit clients with tokens_file and default_level",
	},
	{keys: "http_config.response_headers", refused: "add headers in a reverse proxy"},
	{keys: "serf_lan_allowed_cidrs", refused: "limit the gossip port in a firewall"},
	{keys: "unix_sockets.user", refused: "the sockets belong to the user of the agent; give access with socket_group"},
	{keys: "audit", refused: "there is no audit log; the log of the agent does not record reads"},
	{
		keys:    "connect config_entries",
		refused: "there is no service mesh, so traffic between services is neither encrypted nor authorized",
	},
	{keys: "enable_agent_tls_for_checks", refused: "checks send no client certificate; use a script check"},
	{keys: "limits.request_limits", refused: "the limits are kv_write_rate and http_max_connections_per_client"},
	{keys: "segment segments partition", refused: "run a cluster for each, with its own cluster and keyring_file"},
	{
		keys:   "ca_file ca_path tls.defaults.ca_file tls.defaults.ca_path tls.https.ca_file tls.https.ca_path server_name",
		unused: "there are no servers to verify; the authority of HTTPS clients is tls_client_ca",
	},
	{
		keys:   "encrypt_verify_incoming encrypt_verify_outgoing",
		unused: "an agent with a key sends and accepts only encrypted gossip, unless encrypt_mode is set",
	},
	{keys: "disable_keyring_file", unused: "the agent saves keys only in keyring_file"},
	{keys: "enable_local_script_checks", unused: "script checks in files always run; others require enable_script_checks"},
	{keys: "disable_remote_exec", unused: "there is no remote exec; events run only the commands of event_handlers"},
	{keys: "ui ui_config ui_dir ui_content_path", unused: "the web page is always at http_addr, with the access rules of the API"},
	{
		keys:    "discard_check_output check_output_max_size",
		refused: "the output of checks is kept; limit it with output_max_size in each check",
	},

	// Functions that gossip lacks, or has in another form.
	{
		keys: "watches",
		refused: "use event_handlers: 'entry:PREFIX=COMMAND' for keys, 'user:NAME=COMMAND' for events; " +
			"for services, use gossip-lbsync or 'consul watch'",
	},
	{keys: "dns_config.only_passing", refused: "instances with a warning get traffic, unless their weights.warning is 0"},
	{
		keys:    "retry_join_wan start_join_wan primary_gateways translate_wan_addrs",
		refused: "datacenters are linked by site blocks on their gateways (docs/reference/agent/sites.md)",
	},
	{keys: "dns_config.service_ttl", unused: "for the TTL of one service, set dns_services"},
	{keys: "dns_config.soa", unused: "for the TTL of negative answers, set dns_negative_ttl"},
	{
		keys:   "dns_config.udp_answer_limit dns_config.disable_compression dns_config.enable_additional_node_meta_txt",
		unused: "dns_answers and dns_udp_size limit the size of answers",
	},
	{
		keys:   "dns_config.recursor_timeout dns_config.recursor_strategy",
		unused: "the agent asks the recursors in their order, each for 2s",
	},
	{keys: "ports.serf_lan", unused: "gossip agents must not join Consul's agents, so they use the port of bind, by default 7946"},
	{keys: "gossip_lan", unused: "profile sets the timing"},
	{keys: "advertise_reconnect_timeout", unused: "reconnect_timeout applies to all members"},
	{keys: "advertise_addr_ipv4 advertise_addr_ipv6", unused: "a member has one address in its site, advertise"},
	{keys: "locality", unused: "use tags, and dns_order = \"nearest\""},
	{
		keys:   "log_file log_rotate_bytes log_rotate_duration log_rotate_max_files log_sublevels",
		unused: "the agent logs to standard output, and with enable_syslog to syslog",
	},
	{keys: "pid_file", unused: "the agent writes no PID file; use a service manager"},
	{keys: "auto_reload_config", unused: "run '" +
		suggest.Command("gossip reload") +
		"' after a change; certificates and tokens are read again without it"},
	{keys: "telemetry", unused: "metrics are always at /metrics of http_addr, with gossip's names"},
	{keys: "limits.kv_max_value_size limits.txn_max_req_len", unused: "a value has at most 512 KiB, and there are no transactions"},
	{
		keys: "limits.https_handshake_timeout http_config.max_header_bytes default_query_time max_query_time " +
			"check_update_interval disable_http_unprintable_char_filter",
		unused: "the agent has a fixed value",
	},

	// Parts of Consul that gossip does not need.
	{
		keys: "server bootstrap bootstrap_expect autopilot performance non_voting_server read_replica raft_protocol raft_boltdb " +
			"raft_logstore raft_snapshot_interval raft_snapshot_threshold raft_trailing_logs rpc ports.server limits.rpc_rate " +
			"limits.rpc_max_burst limits.rpc_max_conns_per_client limits.rpc_handshake_timeout " +
			"limits.rpc_client_timeout server_rejoin_age_max",
		unused: "there are no servers; all agents are equal",
	},
	{
		keys: "cache use_streaming_backend discovery_max_stale http_config.use_cache dns_config.allow_stale dns_config.max_stale " +
			"dns_config.use_cache dns_config.cache_max_age",
		unused: "each agent answers from its own data",
	},
	{
		keys: "primary_datacenter primary_gateways_interval " +
			"serf_wan serf_wan_allowed_cidrs ports.serf_wan gossip_wan reconnect_timeout_wan retry_interval_wan retry_max_wan peering",
		unused: "datacenters are linked by site blocks (docs/reference/agent/sites.md)",
	},
	{
		keys: "addresses.grpc addresses.grpc_tls ports.grpc ports.grpc_tls ports.proxy_min_port ports.proxy_max_port " +
			"ports.sidecar_min_port ports.sidecar_max_port ports.expose_min_port ports.expose_max_port tls.grpc xds " +
			"enable_central_service_config",
		unused: "there is no service mesh and no gRPC port",
	},
	{keys: "session_ttl_min", unused: "there are no sessions"},
	{keys: "node_id disable_host_node_id", unused: "node_name identifies a member"},
	{keys: "snapshot_agent", unused: "back up entries with '" +
		suggest.Command("gossip kv export") + "'"},
	{keys: "enable_debug experiments dns_config.prefer_namespace", unused: "gossip has no such function"},
	{
		keys:   "disable_update_check disable_anonymous_signature license_path reporting cloud",
		unused: "the agent needs no license and contacts no vendor",
	},
}

// asList adapts a string for a setting that is a list. It reports false for any other type.
func asList(v any) (any, bool) {
	_, ok := v.(string)
	return []any{v}, ok
}

// asWholeAnswers adapts enable_truncate, with which resolvers get all instances from Consul. No DNS
// message has room for the resulting number of records.
func asWholeAnswers(v any) (any, bool) {
	on, ok := v.(bool)
	if on {
		return float64(math.MaxUint16), ok
	}
	return float64(0), ok
}

// consulRuleOf returns the rule that lists a key, or nil. Of two keys, the one with the higher rank
// is later in the table. group reports whether keys inside this key have rules.
func consulRuleOf(key string) (rule *consulRule, rank int, group bool) {
	n := 0
	for i := range consulRules {
		for listed := range strings.FieldsSeq(consulRules[i].keys) {
			n++
			if listed == key {
				rule = &consulRules[i]
				rank = n
			}
			if rest, ok := strings.CutPrefix(listed, key); ok && strings.HasPrefix(rest, ".") {
				group = true
			}
		}
	}
	return rule, rank, group
}

// isConsulKey reports whether only Consul has a key at the top of a file.
func isConsulKey(key string) bool {
	rule, _, group := consulRuleOf(strings.ToLower(key))
	return rule != nil || group
}

// isOff reports whether a value of Consul turns nothing on: it is null, false or "", has only such
// values in it, or is a block with enabled = false.
func isOff(value any) bool {
	switch v := value.(type) {
	case []any:
		return !slices.ContainsFunc(v, func(item any) bool { return !isOff(item) })
	case map[string]any:
		for _, item := range v {
			if !isOff(item) {
				return v["enabled"] == false
			}
		}
		return true
	}
	return value == nil || value == false || value == ""
}
