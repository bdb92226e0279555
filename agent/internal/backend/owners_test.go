package backend

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

func TestAWriteConcernsOnlyTheOwnerOfItsKeys(t *testing.T) {
	t.Parallel()
	deletion := func(prefix string) api.KVWrite { return api.KVWrite{Key: prefix, Delete: true, Prefix: true} }
	session := new(Backend).As(access.Caller{Level: access.Write})
	for _, tt := range []struct {
		write       api.KVWrite
		owners, err string
	}{
		{api.KVWrite{Key: "external/a"}, "", "<nil>"},
		{api.KVWrite{Key: "_external/a/node"}, "_external/", "not a valid entry of an external service"},
		{api.KVWrite{Key: "_failover/web"}, "_failover/", "not a failover rule"},
		{api.KVWrite{Key: "_failover/web", Value: []byte(`{"service":"web","sites":["us"]}`)}, "_failover/", "<nil>"},
		{api.KVWrite{Key: "_failover/web", Delete: true}, "_failover/", "<nil>"},
		{deletion(""), "", "<nil>"},
		{deletion("_fail"), "_failover/", "includes all failover rules"},
		{deletion("_"), "_external/_failover/", "includes all external services; to delete these, name the prefix _external/"},
		{deletion("_external/"), "_external/", "<nil>"},
		{deletion("_external/rds/"), "_external/", "<nil>"},
	} {
		concerned := ""
		for _, o := range owners {
			if o.concerns(tt.write) {
				concerned += o.prefix
			}
		}
		if err := session.askOwners(tt.write); concerned != tt.owners || !strings.Contains(fmt.Sprint(err), tt.err) {
			t.Errorf("%q: concerns %q with %v, want %q with %s", tt.write.Key, concerned, err, tt.owners, tt.err)
		}
	}
}
