package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// harmlessTexts are the settings with free text that has no secret. Seeds can be commands.
var harmlessTexts = strings.Fields(`node_name cluster datacenter bind advertise interface data_dir log_level
	rpc_addr http_addr dns_addr dns_zone recursors`)

// Harmless returns a line for each setting that differs from its default. It shows only numbers,
// switches, choices from a list, and harmlessTexts.
func Harmless(c Config) string {
	var b strings.Builder
	defaults := Default()
	for _, s := range settings {
		value := reflect.ValueOf(s.field(&c)).Elem()
		hasNoSecret := value.CanInt() || value.Kind() == reflect.Bool ||
			s.values != nil || slices.Contains(harmlessTexts, s.key)
		switch {
		case s.key == "": // only a flag for another setting
		case reflect.DeepEqual(s.field(&c), s.field(&defaults)): // defaults are not listed
		case hasNoSecret:
			fmt.Fprintf(&b, "%s = %v\n", s.key, value)
		default:
			fmt.Fprintf(&b, "%s is set\n", s.key)
		}
	}
	return b.String()
}
