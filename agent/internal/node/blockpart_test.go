package node

import (
	"reflect"
	"sync"

	"github.com/gossip/gossip/agent/internal/cluster/core"
	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// blockPart calls hold while a part can do nothing. The journey of hangs builds this file into a program.
func blockPart(a *Agent, part string, hold func()) {
	field := func(of any, name string) any {
		v := reflect.Indirect(reflect.ValueOf(of).Elem().FieldByName(name))
		return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface()
	}
	if part == "core" {
		field(a.cluster, "core").(*core.Core).Inspect(func(*state.State) { hold() })
		return
	}
	lock := map[string]any{
		"store": field(field(a.kv, "kv"), "mu"), "view": field(a.View(), "mu"), "catalog": field(a.catalog, "mu"),
		"registry": field(a.services, "mu"), "DNS zone": field(a.dns, "applying"),
	}[part].(sync.Locker)
	lock.Lock()
	defer lock.Unlock()
	hold()
}
