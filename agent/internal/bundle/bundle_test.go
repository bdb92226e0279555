package bundle

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
)

var sample = []File{{".env", false, []byte("PASSWORD=a$b\r\n")}, {"bin/start", true, []byte("#!/bin/sh\n")}, {"empty", false, []byte{}}}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// vector reads a file that was made with the cryptography of Node.js. These files never change.
func vector(name string) string { return string(must(os.ReadFile(filepath.Join("testdata", name)))) }

func fixedKey() DeployKey {
	return must(ReadDeployKey(strings.NewReader(vector("deploy-key.txt")), "shop"))
}

func fixedValue() []byte { return must(hex.DecodeString(strings.TrimSpace(vector("value.hex")))) }

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestVectors(t *testing.T) {
	t.Parallel()
	key, host := fixedKey(), must(ReadHostKey(strings.NewReader(vector("host-key.txt")), "shop"))
	if key.Text() != vector("deploy-key.txt") || key.Host().Text() != vector("host-key.txt") {
		t.Errorf("the keys are %q and %q", key.Text(), key.Host().Text())
	}
	h, files, err := Open(fixedValue(), "shop", must(NewKey("shop")).Host(), host)
	if err != nil || !reflect.DeepEqual(files, sample) {
		t.Fatalf("got %+v, %v", files, err)
	}
	slices.Reverse(files)
	value, again, err := key.Seal("v2", files)
	if _, files, _ = Open(value, "shop", host); err != nil || again != h || !reflect.DeepEqual(files, sample) || bytes.Contains(value, []byte("PASSWORD")) {
		t.Errorf("the same files give %v, %v; want %v", again, err, h)
	}
	for _, sealed := range []string{strings.TrimSpace(vector("output.txt")), host.SealOutput("a log")} {
		if text, err := host.OpenOutput(sealed); text != "a log" {
			t.Errorf("the output is %q, %v", text, err)
		}
		_, err = must(NewKey("shop")).Host().OpenOutput(sealed)
		refused(t, err, "another key")
	}
}

func TestEachChangeIsAnotherRelease(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, key := range []DeployKey{fixedKey(), must(NewKey("shop"))} {
		for _, f := range []File{{"a", false, []byte("bc")}, {"ab", false, []byte("c")}, {"a", true, []byte("bc")}, {"a", false, []byte("bd")}} {
			_, h, err := key.Seal("v1", []File{f})
			if err != nil || seen[h.Content] {
				t.Errorf("%+v gives %v, %v", f, h, err)
			}
			seen[h.Content] = true
		}
	}
}

func TestOnlyTheDeployKeySigns(t *testing.T) {
	t.Parallel()
	value, host := fixedValue(), fixedKey().Host()
	for i := range value {
		changed := slices.Clone(value)
		changed[i] ^= 1
		for _, bad := range [][]byte{changed, value[:i], slices.Insert(slices.Clone(value), i, '\n')} {
			if _, files, err := Open(bad, "shop", host); err == nil || files != nil {
				t.Fatalf("a change at byte %d passes", i)
			}
		}
	}
	line := []byte(must(ParseHeader(value)).String() + "\n")
	forged := slices.Concat(line, gcm(host.files).Seal(nil, nil, deflate(pack(sample[:1])), line))
	for _, seed := range [][keySize]byte{host.public, host.files, host.output} {
		if _, _, err := Open(slices.Concat(forged, ed25519.Sign(ed25519.NewKeyFromSeed(seed[:]), forged)), "shop", host); !errors.Is(err, ErrSignature) {
			t.Errorf("a value that was made with the host key: %v", err)
		}
	}
	_, _, err := Open(value, "api", host)
	refused(t, err, "one of shop, not of api")
	if _, _, err = Open(value, "shop", must(NewKey("shop")).Host()); !errors.Is(err, ErrUnknownKey) {
		t.Errorf("with another key: %v", err)
	}
}

func TestSenderAndHostRefuse(t *testing.T) {
	t.Parallel()
	key, many := fixedKey(), []File{}
	for i := range MaxFiles + 1 {
		many = append(many, File{Name: fmt.Sprintf("%03d", i)})
	}
	for want, list := range map[string][][]File{
		"no file":         {nil},
		"invalid name":    {{{Name: "../a"}}, {{Name: "/a"}}, {{Name: "a/../b"}}, {{Name: "."}}, {{}}, {{Name: `a\b`}}, {{Name: "a\nb"}}, {{Name: "\xff"}}},
		"repository":      {{{Name: "a/.git/config"}}},
		"200 bytes":       {{{Name: strings.Repeat("a", 201)}}},
		"used twice":      {{{Name: "a"}, {Name: "a"}}, {{Name: "a"}, {Name: "a.b"}, {Name: "a/b/c"}}},
		"200 files":       {many},
		"1 MiB":           {{{Name: "a", Data: make([]byte, MaxUnpacked+1)}}, {{Name: "a", Data: make([]byte, 4*MaxUnpacked)}}},
		"a key of gossip": {{{Name: "a", Data: []byte("KEY=" + key.Text())}}, {{Name: "a", Data: []byte(utf16(key.Host().Text()))}}},
	} {
		for _, files := range list {
			_, _, err := key.Seal("v1", files)
			refused(t, err, want)
			value, _ := key.seal("v1", pack(files))
			_, _, err = Open(value, "shop", key.Host())
			refused(t, err, want)
		}
	}
	random := make([]byte, MaxValue)
	must(rand.Read(random))
	_, _, err := key.Seal("v1", []File{{Name: "a", Data: random}})
	refused(t, err, "the limit is 64 KiB")
	many[0].Data = make([]byte, MaxUnpacked)
	value, _, _ := key.Seal("v1", many[:MaxFiles])
	if _, files, err := Open(value, "shop", key.Host()); len(files) != MaxFiles {
		t.Errorf("at the limits: %v", err)
	}
}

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

func TestReadFolder(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("requires modes and links")
	}
	for want, spoil := range map[string]func(path string) error{
		"":           func(path string) error { return os.Mkdir(path, 0o700) },
		"is a link":  func(path string) error { return os.Symlink("empty", path) },
		"repository": func(path string) error { return os.MkdirAll(path+"/.git", 0o700) },
		"1 MiB":      func(path string) error { return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 8<<30)) },
		"200 files": func(path string) (err error) {
			for i := range MaxFiles {
				err = errors.Join(err, os.WriteFile(fmt.Sprint(path, i), nil, 0o600))
			}
			return err
		},
	} {
		dir := t.TempDir()
		must(0, os.Mkdir(filepath.Join(dir, "bin"), 0o700))
		_, err := ReadFolder(dir)
		refused(t, err, "has no file")
		for _, f := range sample {
			must(0, os.WriteFile(filepath.Join(dir, f.Name), f.Data, map[bool]os.FileMode{false: 0o666, true: 0o700}[f.Executable]))
		}
		must(0, spoil(filepath.Join(dir, "other")))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		files, err := ReadFolder(dir)
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 16<<20 {
			t.Errorf("%s: it has allocated %d bytes", want, after.TotalAlloc-before.TotalAlloc)
		}
		if want != "" {
			refused(t, err, want)
		} else if _, h, _ := fixedKey().Seal("v2", files); h != must(ParseHeader(fixedValue())) {
			t.Errorf("got %+v, %v", files, err)
		}
	}
}

// FuzzOpen takes its input as a value, and as the archive of a value with a valid signature.
func FuzzOpen(f *testing.F) {
	key, good := fixedKey(), fixedValue()
	host := key.Host()
	f.Add(good)
	f.Add(pack(sample))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, _, err := Open(data, "shop", host); (err == nil) != bytes.Equal(data, good) {
			t.Fatalf("got %v", err)
		}
		value, _ := key.seal("v1", data)
		_, files, err := Open(value, "shop", host)
		if err == nil && (!bytes.Equal(pack(files), data) || slices.ContainsFunc(files, func(f File) bool { return strings.Contains("/"+f.Name+"/", "/../") })) {
			t.Fatalf("got %+v", files)
		}
	})
}
