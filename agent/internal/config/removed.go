package config

// RemovedSettings has the remedy for each setting of the last release that no longer exists. Such a
// setting is an error, which the package's check finds before it restarts the agent.
var RemovedSettings = map[string]string{
	"handler_concurrency": "remove it, and add 'parallel' to the filter of each handler that may run beside others",
}
