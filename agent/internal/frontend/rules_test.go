package frontend_test

import (
	"time"

	"github.com/gossip/gossip/agent/api"
)

// A rule describes what a route or command does for a token with a scope. Its request is sent with
// "mine" and with "other" in place of NAME. The agent of the test has, for both names: the service
// NAME with the ID NAME-1 and the ttl check NAME-ttl, the service NAME-tag of a tag, NAME-x on the
// external node NAME.host, the entry NAME/key, and handlers for the event NAME.
// Each rule gets them anew.
type rule struct {
	access access
	// For HTTP, request is what follows the path of the route; body may be set. For RPC, it is a
	// function from NAME to the body, or nil.
	request any
	body    string
	logs    string // the operation in the log, if the request changes something
	warns   string // the request of a refusal that is logged although the scope allows it
	fails   string // part of the error that is expected inside the scope
}

type access int

const (
	named  access = iota + 1 // allowed for "mine", refused for "other"
	listed                   // shows "mine", and never "other"
	open                     // allowed, and never shows "other"
	whole                    // concerns the whole host or cluster: refused
)

const service = `{"ID": "NAME-2", "Name": "NAME"}`

// httpRules has a rule for each route. Each also holds for a token of the level operate.
var httpRules = map[string]rule{
	"GET /metrics": {access: listed},

	"GET /v1/status/leader":          {access: open},
	"GET /v1/status/peers":           {access: open},
	"GET /v1/coordinate/nodes":       {access: open},
	"GET /v1/coordinate/node/":       {access: open, request: "n1"},
	"GET /v1/catalog/datacenters":    {access: open},
	"GET /v1/catalog/nodes":          {access: listed},
	"GET /v1/catalog/services":       {access: listed},
	"GET /v1/catalog/service/":       {access: named, request: "NAME"},
	"GET /v1/catalog/node/":          {access: listed, request: "n1"},
	"GET /v1/catalog/node-services/": {access: listed, request: "n1"},
	"GET /v1/health/service/":        {access: named, request: "NAME"},
	"GET /v1/query/":                 {access: named, request: "NAME/execute"},
	"GET /v1/health/checks/":         {access: named, request: "NAME"},
	"GET /v1/health/node/":           {access: listed, request: "n1"},
	"GET /v1/health/state/":          {access: listed, request: "any"},

	"PUT /v1/agent/reload":       {access: whole},
	"PUT /v1/agent/leave":        {access: whole},
	"PUT /v1/agent/join/":        {access: whole, request: "127.0.0.1:1"},
	"PUT /v1/agent/force-leave/": {access: whole, request: "n1"},
	"PUT /v1/catalog/register":   {access: named, body: `{"Node": "NAME.host", "Address": "10.0.0.1", "Service": {"Service": "mine"}}`, logs: "external-register"},
	"PUT /v1/catalog/deregister": {access: named, body: `{"Node": "NAME.host"}`, logs: "external-deregister"},

	"GET /v1/agent/self":                 {access: listed},
	"GET /v1/agent/members":              {access: listed},
	"GET /v1/agent/services":             {access: listed},
	"GET /v1/agent/checks":               {access: listed},
	"GET /v1/agent/service/":             {access: named, request: "NAME-1"},
	"GET /v1/agent/health/service/id/":   {access: named, request: "NAME-1"},
	"GET /v1/agent/health/service/name/": {access: named, request: "NAME"},
	"PUT /v1/agent/service/register":     {access: named, body: service, logs: "service-register"},
	"PUT /v1/agent/service/deregister/":  {access: named, request: "NAME-1", logs: "service-deregister"},
	"PUT /v1/agent/service/maintenance/": {access: named, request: "NAME-1?enable=true&reason=secret", logs: "service-maintenance"},
	"PUT /v1/agent/maintenance":          {access: whole, request: "?enable=true"},
	"PUT /v1/agent/check/register":       {access: named, body: `{"Name": "c", "ServiceID": "NAME-1", "TTL": "1h"}`, logs: "check-register"},
	"PUT /v1/agent/check/deregister/":    {access: named, request: "NAME-ttl", logs: "check-deregister"},
	"PUT /v1/agent/check/pass/":          {access: named, request: "NAME-ttl"}, // a routine report
	"PUT /v1/agent/check/warn/":          {access: named, request: "NAME-ttl?note=secret", logs: "check-warning"},
	"PUT /v1/agent/check/fail/":          {access: named, request: "NAME-ttl", logs: "check-critical"},
	"PUT /v1/agent/check/update/":        {access: named, request: "NAME-ttl", body: `{"Status": "warning"}`, logs: "check-warning"},

	"GET /v1/kv/":         {access: named, request: "NAME/key"},
	"PUT /v1/kv/":         {access: named, request: "NAME/key", body: "secret", logs: "kv-put"},
	"DELETE /v1/kv/":      {access: named, request: "NAME/?recurse", logs: "kv-delete-prefix"},
	"GET /v1/event/list":  {access: listed},
	"PUT /v1/event/fire/": {access: named, request: "NAME", body: "secret", logs: "event"},

	"GET /v1/gossip/view":          {access: listed},
	"GET /v1/gossip/events":        {access: listed, request: "?rollouts&sites"},
	"GET /v1/gossip/info":          {access: listed},
	"GET /v1/gossip/recent":        {access: open},
	"GET /v1/gossip/why":           {access: listed, request: "/n1"},
	"POST /v1/gossip/doctor":       {access: whole},
	"GET /v1/gossip/attention":     {access: open},
	"GET /v1/gossip/balancers":     {access: named, request: "?service=NAME"},
	"GET /v1/gossip/requests":      {access: named, request: "?service=NAME"},
	"GET /v1/gossip/deploys":       {access: named, request: "?service=NAME"},
	"GET /v1/gossip/entries":       {access: listed},
	"GET /v1/gossip/checks":        {access: listed, request: "?node=n1"},
	"GET /v1/gossip/history":       {access: named, request: "?key=NAME/key"},
	"GET /v1/gossip/replication":   {access: named, request: "?key=NAME/key"},
	"GET /v1/gossip/targets":       {access: named, request: "?service=NAME"},
	"POST /v1/gossip/event":        {access: named, request: "?name=NAME&payload=secret", logs: "event"},
	"GET /v1/gossip/level/read":    {access: open},
	"GET /v1/gossip/level/write":   {access: open},
	"GET /v1/gossip/level/operate": {access: open},

	"GET /v1/gossip/sites":    {access: open},
	"GET /v1/gossip/failover": {access: open},

	"GET /v1/gossip/failover/check": {access: open},

	"GET /v1/gossip/dns-label": {access: open, request: "?name=mine"},

	"POST /v1/gossip/entries/put":    {access: named, request: "?key=NAME/key", body: "secret", logs: "kv-put"},
	"POST /v1/gossip/entries/delete": {access: named, request: "?key=NAME/key", logs: "kv-delete"},

	"POST /v1/gossip/entries/protect":   {access: named, request: "?key=NAME/protected", logs: "kv-protect"},
	"POST /v1/gossip/entries/unprotect": {access: named, request: "?key=NAME/protected", logs: "kv-unprotect"},

	"GET /v1/gossip/rollouts":         {access: listed},
	"GET /v1/gossip/rollouts/status":  {access: named, request: "?key=NAME/rolled"},
	"GET /v1/gossip/rollouts/diff":    {access: named, request: "?key=NAME/rolled"},
	"POST /v1/gossip/rollouts/start":  {access: named, body: `{"key": "mine/key", "options": {"service": "NAME"}, "dry_run": true}`},
	"POST /v1/gossip/rollouts/undo":   {access: named, request: "?key=NAME/key", fails: "no such rollout"},
	"POST /v1/gossip/rollouts/pause":  {access: named, request: "?key=NAME/key", logs: "rollout-pause", fails: "no such rollout"},
	"POST /v1/gossip/rollouts/resume": {access: named, request: "?key=NAME/key", logs: "rollout-resume", fails: "no such rollout"},
	"POST /v1/gossip/rollouts/abort":  {access: named, request: "?key=NAME/key", logs: "rollout-abort", fails: "no such rollout"},

	"POST /v1/gossip/rollouts/approve":    {access: named, request: "?key=NAME/key", logs: "rollout-approve", fails: "no such rollout"},
	"POST /v1/gossip/rollouts/skip-watch": {access: named, request: "?key=NAME/key", logs: "rollout-skip-watch", fails: "no such rollout"},
	"POST /v1/gossip/rollouts/repeat":     {access: named, request: "?key=NAME/key", fails: "no such rollout"},
	"GET /v1/gossip/releases":             {access: named, request: "?key=NAME/key"},
}

func always(body any) func(string) any { return func(string) any { return body } }

// rpcRules has a rule for each command.
var rpcRules = map[string]rule{
	api.CommandHandshake:       {access: open, request: always(api.HandshakeRequest{Version: api.Version}), fails: "already"},
	api.CommandAuth:            {access: open, request: always(api.AuthRequest{AuthKey: "wrong"}), fails: "Invalid", warns: "RPC auth"},
	api.CommandStop:            {access: open, request: always(api.StopRequest{})},
	api.CommandMembers:         {access: listed},
	api.CommandMembersFiltered: {access: listed, request: always(api.MembersFilteredRequest{Name: "n1"})},
	api.CommandStats:           {access: listed},
	api.CommandGetCoordinate:   {access: open, request: always(api.CoordinateRequest{Node: "n1"})},
	api.CommandWhy:             {access: listed, request: always(api.WhyRequest{Node: "n1", All: true})},
	api.CommandVersions:        {access: open, request: always(api.VersionsRequest{})},
	api.CommandStream:          {access: open, request: always(api.StreamRequest{})}, // see TestStreams
	api.CommandRespond:         {access: open, request: always(api.RespondRequest{}), fails: "No pending"},
	api.CommandWatch:           {access: named, request: func(n string) any { return api.WatchRequest{Services: []string{n}} }},

	api.CommandForceLeave:   {access: whole, request: always(api.ForceLeaveRequest{Node: "mine"})},
	api.CommandJoin:         {access: whole, request: always(api.JoinRequest{})},
	api.CommandLeave:        {access: whole},
	api.CommandTags:         {access: whole, request: always(api.TagsRequest{Tags: map[string]string{"role": "other"}})},
	api.CommandMonitor:      {access: whole, request: always(api.MonitorRequest{LogLevel: "info"})},
	api.CommandInstallKey:   {access: whole, request: always(api.KeyRequest{Key: "secret"})},
	api.CommandUseKey:       {access: whole, request: always(api.KeyRequest{})},
	api.CommandRemoveKey:    {access: whole, request: always(api.KeyRequest{})},
	api.CommandListKeys:     {access: whole},
	api.CommandCheckKey:     {access: whole, request: always(api.CheckKeyRequest{})},
	api.CommandDoctor:       {access: whole, request: always(api.DoctorRequest{})},
	api.CommandReload:       {access: whole, request: always(api.ReloadRequest{})},
	api.CommandInvite:       {access: whole, request: always(api.InviteRequest{})},
	api.CommandClusterFound: {access: whole, request: always(api.ClusterFoundRequest{})},
	api.CommandClusterAdopt: {access: whole, request: always(api.ClusterRequest{})},
	api.CommandClusterMerge: {access: whole, request: always(api.ClusterRequest{Check: true})},
	api.CommandKVFreeze:     {access: whole, request: always(api.KVFreezeRequest{Frozen: true})},
	api.CommandKVReaders:    {access: whole, request: always(api.KVReadersRequest{})},
	api.CommandKVRestore:    {access: whole, request: always(api.KVRestoreRequest{})},
	api.CommandBackup:       {access: whole, request: always(api.BackupRequest{})},
	api.CommandUndamp:       {access: whole, request: always(api.UndampRequest{})},

	api.CommandEvent:         {access: named, logs: "event", request: func(n string) any { return api.EventRequest{Name: n, Payload: []byte("secret")} }},
	api.CommandEventReceipts: {access: named, logs: "event", request: func(n string) any { return api.EventReceiptsRequest{Name: n} }},
	api.CommandQuery:         {access: named, logs: "query", request: func(n string) any { return api.QueryRequest{Name: n, Timeout: time.Millisecond} }},

	api.CommandKVList:      {access: listed, request: always(api.KVListRequest{Prefix: true})},
	api.CommandKVWatch:     {access: named, request: func(n string) any { return api.KVWatchRequest{Prefix: n} }},
	api.CommandKVHistory:   {access: named, request: func(n string) any { return api.KVHistoryRequest{Key: n + "/key"} }},
	api.CommandKVStatus:    {access: named, request: func(n string) any { return api.KVStatusRequest{Key: n + "/key"} }},
	api.CommandKVRoom:      {access: named, request: func(n string) any { return api.KVRoomRequest{Sizes: []api.KVSize{{Key: n + "/key"}}} }},
	api.CommandTokenList:   {access: whole, request: always(api.TokenListRequest{})},
	api.CommandTokenNew:    {access: whole, request: always(api.Token{Name: "t", Level: "read"})},
	api.CommandTokenRemove: {access: whole, request: always(api.TokenRemoveRequest{Name: "t"})},
	api.CommandTokenExport: {access: whole, request: always(api.TokenExportRequest{})},
	api.CommandTokenImport: {access: whole, request: always(api.TokenImportRequest{})},

	api.CommandKVProtected: {access: listed, request: always(api.KVProtectedRequest{})},
	api.CommandKVProtect:   {access: named, logs: "kv-protect", request: func(n string) any { return api.KVProtectRequest{Key: n + "/protected"} }},
	api.CommandKVWrite: {access: named, logs: "kv-put", request: func(n string) any {
		return api.KVWriteRequest{Writes: []api.KVWrite{{Key: "mine/first"}, {Key: n + "/key", Value: []byte("secret")}}}
	}},

	api.CommandRolloutList:   {access: listed, request: always(api.RolloutListRequest{})},
	api.CommandRolloutStatus: {access: named, request: func(n string) any { return api.RolloutStatusRequest{Key: n + "/rolled"} }},
	api.CommandRolloutStart: {access: named, request: func(n string) any {
		return api.RolloutStartRequest{Key: n + "/key", Options: api.RolloutOptions{Service: "mine"}, DryRun: true}
	}},
	api.CommandRolloutUndo: {access: named, fails: "no such rollout", request: func(n string) any { return api.RolloutUndoRequest{Key: n + "/key"} }},
	api.CommandRolloutControl: {access: named, logs: "rollout-pause", fails: "no such rollout", request: func(n string) any {
		return api.RolloutControlRequest{Key: n + "/key", Action: api.RolloutPause}
	}},

	api.CommandRequests:     {access: named, request: func(n string) any { return api.RequestsRequest{Service: n} }},
	api.CommandDeployStatus: {access: named, request: func(n string) any { return api.DeployStatusRequest{Service: n} }},
	api.CommandDeployLog:    {access: named, request: func(n string) any { return api.DeployLogRequest{Service: n, ID: "1", Host: "n1"} }},
	api.CommandDeployRetire: {access: named, logs: "deploy-retire", fails: "is still on", request: func(n string) any {
		return api.DeployRetireRequest{Service: n}
	}},
	api.CommandDeployAnnounce: {access: named, logs: "deploy-announce", request: func(n string) any {
		return api.DeployAnnounceRequest{Service: n, Release: "v1"}
	}},

	api.CommandGate: {access: named, request: func(n string) any {
		return api.GateRequest{Nodes: []string{"n1"}, Service: n, Step: api.GateNote}
	}},

	api.CommandServices: {access: listed, request: always(api.ServicesRequest{})},
	api.CommandServiceRegister: {access: named, logs: "service-register", request: func(n string) any { // takes over an ID
		return api.ServiceRegisterRequest{Definition: []byte(`{"id": "` + n + `-1", "name": "mine"}`)}
	}},
	api.CommandExternalRegister: {access: named, logs: "external-register", request: func(n string) any { // takes over an ID
		return api.ExternalRegisterRequest{Node: n + ".host", Definition: []byte(`{"id": "x", "name": "mine", "address": "10.0.0.1"}`)}
	}},
	api.CommandExternalDeregister: {access: named, logs: "external-deregister", request: func(n string) any {
		return api.ExternalDeregisterRequest{Node: n + ".host", ID: "x"}
	}},
	api.CommandServiceDeregister:  {access: named, logs: "service-deregister", request: func(n string) any { return api.ServiceDeregisterRequest{ID: n + "-1"} }},
	api.CommandServiceMaintenance: {access: named, logs: "service-drain-end", request: func(n string) any { return api.ServiceMaintenanceRequest{ID: n + "-1", Drain: true} }},
	api.CommandCheckUpdate:        {access: named, request: func(n string) any { return api.CheckUpdateRequest{ID: n + "-ttl", Status: "passing"} }},
	api.CommandContainersReport: {access: named, request: func(n string) any {
		return api.ContainersReportRequest{States: []api.ContainerState{{ID: n + "-1"}}}
	}},
	api.CommandServiceUpdate: {access: named, logs: "service-resume", request: func(n string) any {
		return api.ServiceUpdateRequest{Service: n + "-1", Action: api.UpdateResume, Force: true, BalancerTimeout: time.Millisecond}
	}},
	api.CommandBalancer:       {access: named, request: func(n string) any { return api.BalancerRequest{Name: "lb", Services: []string{n + "-tag"}} }},
	api.CommandBalancerForget: {access: whole, fails: "no load balancer", request: always(api.BalancerForgetRequest{Node: "lb"})},
	api.CommandSites:          {access: open, request: always(api.SitesRequest{})},
	api.CommandSiteIdentity:   {access: open, request: always(api.SiteIdentityRequest{})},
	api.CommandSiteAccept:     {access: whole, request: always(api.SiteAcceptRequest{Name: "us"})},
	api.CommandSiteForget:     {access: whole, request: always(api.SiteForgetRequest{Name: "us"})},
	api.CommandFailoverList:   {access: open, request: always(api.FailoverListRequest{})},
	api.CommandFailoverCheck:  {access: open, request: always(api.FailoverCheckRequest{})},
	api.CommandFailoverSet:    {access: named, logs: "failover-set", request: func(n string) any { return api.FailoverRule{Service: n} }},
	api.CommandFailoverDelete: {access: named, logs: "failover-delete", fails: "no failover rule", request: func(n string) any {
		return api.FailoverDeleteRequest{Service: n}
	}},
	// These need a random ID, which only the stream of an allowed request has.
	api.CommandServiceUpdateFinish: {access: open, request: always(api.ServiceUpdateFinishRequest{}), fails: "already ended"},
	api.CommandBalancerAnswer:      {access: open, request: always(api.BalancerAnswer{}), fails: "no load balancer"},
}
