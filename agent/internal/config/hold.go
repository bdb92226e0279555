package config

import "time"

const defaultStaleLimit = 5 * time.Minute

// StoppedLimit returns how long the last instances of a service are held if only their agent has stopped.
// It is 0 if the user has set dns_stale_limit, which then applies to them, too.
func StoppedLimit(c Config) time.Duration {
	if c.staleLimitGiven || c.DNSStaleLimit != defaultStaleLimit {
		return 0
	}
	return c.ReconnectTimeout
}
