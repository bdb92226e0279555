// Package entrykey decides which keys the command line and the Terraform provider refuse to create,
// although the store accepts them.
package entrykey

import (
	"fmt"
	"strings"
)

// CheckNew returns an error if a key should not be created. The error names the key to use.
//
// Consul's clients, such as consul-template, drop the leading slash of a key. They ask for shop/x,
// and never find /shop/x. The caller ignores the error for a key that exists or is imported, because
// other programs may read that key as it is.
func CheckNew(key string) error {
	right := strings.TrimLeft(key, "/")
	if right == key {
		return nil
	}

	remedy := fmt.Sprintf("use the key %q", right)
	if right == "" {
		remedy = `use a key such as "app/workers"`
	}
	return fmt.Errorf("the new key %q begins with a slash, so Consul's clients would not find it; %s", key, remedy)
}
