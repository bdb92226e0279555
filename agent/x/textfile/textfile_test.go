package textfile_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/gossip/gossip/agent/x/textfile"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return string(out)
}

func TestSameText(t *testing.T) {
	t.Parallel()
	for _, want := range []string{"", "a\n", "# é 😀 \uFFFD\n\nb \uFEFF\nc", strings.Repeat("long\n", 3000)} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			text := strings.ReplaceAll(want, "\n", end)
			marked := "\uFEFF" + text
			for _, input := range []string{text, marked, inUTF16(binary.LittleEndian, marked), inUTF16(binary.BigEndian, marked)} {
				// An empty text is not nil, which callers use for a missing file.
				got, err := textfile.Read(iotest.HalfReader(strings.NewReader(input)), len(input))
				if err != nil || got == nil || string(got) != want {
					t.Errorf("%.40q: got %.40q, %v", input, got, err)
				}
			}
		}
	}
}

func TestOtherEncodingsNameTheRemedy(t *testing.T) {
	t.Parallel()
	for name, input := range map[string]string{
		"UTF-16LE without a mark": inUTF16(binary.LittleEndian, "a = 1\n"),
		"UTF-16BE without a mark": inUTF16(binary.BigEndian, "a = 1\n"),
		"UTF-32LE":                "\xff\xfe\x00\x00a\x00\x00\x00",
		"UTF-32BE":                "\x00\x00\xfe\xff\x00\x00\x00a",
	} {
		got, err := textfile.Read(strings.NewReader(input), len(input))
		if err == nil || !strings.HasSuffix(err.Error(), "save the file as UTF-8") {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestOtherInput(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]string{
		"a\r\nb\rc\n":           "a\nb\nc\n",
		"# caf\xe9\n":           "# caf\xe9\n",
		"[\x00\x00\x00\x00":     "[\x00\x00\x00\x00",
		"ab\rc\x00d\x00":        "line 2: there is a zero byte",
		"\uFEFF# caf\xe9\n":     "# caf\xe9\n",
		"\xff\xfe\x3d\xd8a\x00": "\uFFFDa",
		strings.Repeat("x", 21): "it is larger than the limit of 20 bytes",
	} {
		got, err := textfile.Read(strings.NewReader(input), 20)
		if err == nil && string(got) != want || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %q, %v, want %q", input, got, err, want)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestLimit(t *testing.T) {
	t.Parallel()
	if _, err := textfile.Read(endless{}, 2<<20); err == nil || err.Error() != "it is larger than the limit of 2 MiB" {
		t.Errorf("endless input: %v", err)
	}
	path := filepath.Join(t.TempDir(), "large")
	if _, err := textfile.ReadFile(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: %v", err)
	}
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, textfile.MaxSize+1)); err != nil {
		t.Fatal(err)
	}
	if _, err := textfile.ReadFile(path); err == nil || err.Error() != "read "+path+": it is larger than the limit of 16 MiB" {
		t.Errorf("large file: %v", err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00\r\x00\x3d\xd8\x00\xde"))
	f.Add([]byte("\xef\xbb\xbfa\r\r\nb"))
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := textfile.Read(bytes.NewReader(data), len(data))
		if err != nil && !strings.HasPrefix(err.Error(), "line ") || bytes.Contains(text, []byte("\r")) {
			t.Errorf("got %q, %v", text, err)
		}
	})
}
