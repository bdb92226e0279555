package entrykey

import (
	"strings"
	"testing"
)

func TestCheckNew(t *testing.T) {
	for key, advice := range map[string]string{
		"shop/x":   "",
		"shop/":    "",
		"shop//x":  "",
		"/shop/x":  `"shop/x"`,
		"//shop/x": `"shop/x"`,
		"/":        `"app/workers"`,
	} {
		err := CheckNew(key)
		if refused := err != nil; refused != (advice != "") {
			t.Errorf("CheckNew(%q) = %v", key, err)
		} else if refused && !strings.HasSuffix(err.Error(), advice) {
			t.Errorf("CheckNew(%q) = %v, want the advice %s", key, err, advice)
		}
	}
}
