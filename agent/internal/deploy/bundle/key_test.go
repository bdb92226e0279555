package bundle

import (
	"strings"
	"testing"
)

func utf16(ascii string) string {
	return "\xff\xfe" + strings.Join(strings.Split(ascii, ""), "\x00") + "\x00"
}

func TestKeyFiles(t *testing.T) {
	t.Parallel()
	key := fixedKey()
	line := strings.TrimSpace(key.Text())
	for _, text := range []string{line, line + "\r\n", "\ufeff" + line, "\n " + line + " \n\n", utf16(line + "\r\n"), line[:40] + "\n" + line[40:]} {
		if got, err := ReadDeployKey(strings.NewReader(text), "shop"); got != key {
			t.Errorf("%q: %v", text, err)
		}
	}
	for text, want := range map[string]string{
		"\n": "empty", "hunter2": "no deploy key", line[:len(line)-1]: "no deploy key", line + "\n" + line: "damaged",
		line[:len(line)-2] + "__": "damaged", key.Host().Text(): "use the file shop.deploy-key",
		must(NewKey("api")).Text(): "a key of api", strings.Replace(line, "-1:", "-2:", 1): "upgrade",
	} {
		_, err := ReadDeployKey(strings.NewReader(text), "shop")
		refused(t, err, want)
	}
}
