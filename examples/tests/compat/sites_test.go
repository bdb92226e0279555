package compat

import "testing"

// TestMixedSites: a gateway follows a site of another build, and a member of that build uses the
// copy, the failover rule and the external service that the gateway has written.
func TestMixedSites(t *testing.T) {
	bothWays(t, func(t *testing.T, writer, reader *build) {
		hosts := newCluster(t, nil, writer, reader)
		remote := hosts[0].follow("us", reader)
		remote.register("api")
		hosts[0].cli("failover", "set", "api", "-to=us").ok(t)
		hosts[0].cli("service", "register", "-external=rds-1", "-name=sql", "-address=127.0.0.2", "-port=19007").ok(t)
		hosts[1].await("resolve -short api.query", remote.ip)
		hosts[1].await("resolve -short sql.service", "127.0.0.2")
		hosts[1].await("sites", "us", "n1*")
	})
}
