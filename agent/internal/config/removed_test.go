package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRemovedSettingNamesItsRemedy(t *testing.T) {
	t.Parallel()
	for key, remedy := range RemovedSettings {
		for name, text := range map[string]string{"a.hcl": key + " = 2\n", "a.json": `{"` + strings.ToUpper(key) + `": 0}`} {
			path := filepath.Join(t.TempDir(), name)
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			c := Default()
			if err := Load(&c, path); err == nil || !strings.Contains(err.Error(), remedy) {
				t.Errorf("%s: got %v", text, err)
			}
		}
	}
}
