package config

import (
	"reflect"
	"slices"
)

// applyOutward copies the fields of Outward that changed since the last call to Replication. So a
// program can also clear a field and reload, for example to end zone transfers.
func (c *Config) applyOutward() {
	now := reflect.ValueOf(c.Outward.clone())
	before := reflect.ValueOf(c.appliedOutward)
	for i := range now.NumField() {
		if !reflect.DeepEqual(now.Field(i).Interface(), before.Field(i).Interface()) {
			reflect.ValueOf(&c.Replication).Elem().Field(i).Set(now.Field(i))
		}
	}
	c.appliedOutward = c.Outward.clone()
}

func (r Replication) clone() Replication {
	r.Transfer = slices.Clone(r.Transfer)
	r.Notify = slices.Clone(r.Notify)
	return r
}
