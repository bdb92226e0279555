package safetext

import (
	"encoding/json"
	"testing"
)

func TestLine(t *testing.T) {
	t.Parallel()
	const harmless = "a\tb \"c\" \\ größe 日本 שלום 👩\u200d💻 \ufffd"
	for text, want := range map[string]string{
		"":                         "",
		harmless:                   harmless,
		"\x1b[2Ja\r\nb\x7f":        `\x1b[2Ja\r\nb\x7f`,
		"\u009b\x9bé":              `\u009b\x9bé`,
		"a\u202eb\u2066c":          `a\u202eb\u2066c`,
		"\u200f\u061c\u2028\u2029": `\u200f\u061c\u2028\u2029`,
	} {
		if got := Line(text); got != want {
			t.Errorf("Line(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestJSON(t *testing.T) {
	t.Parallel()
	const value = "\\\u202e\x1b\x7f\u009b"
	encoded, _ := json.Marshal(value)
	got := JSON(string(encoded) + "\n")

	var decoded string
	if err := json.Unmarshal([]byte(got), &decoded); err != nil || decoded != value {
		t.Errorf("%s decodes to %q, %v", got, decoded, err)
	}
	if want := `"\\\u202e\u001b` + "\x7f" + `\u009b"` + "\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
