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
		"no file":      {nil},
		"invalid name": {{{Name: "../a"}}, {{Name: "/a"}}, {{Name: "a/../b"}}, {{Name: "."}}, {{}}, {{Name: `a\b`}}, {{Name: "a\nb"}}, {{Name: "\xff"}}},
		"repository":   {{{Name: "a/.git/config"}}},
		"200 bytes":    {{{Name: strings.Repeat("a", 201)}}},
		"used twice":   {{{Name: "a"}, {Name: "a"}}, {{Name: "a"}, {Name: "a.b"}, {Name: "a/b/c"}}},
		"200 files":    {many},
		"1 MiB":        {{{Name: "a", Data: make([]byte, MaxUnpacked+1)}}, {{Name: "a", Data: make([]byte, 4*MaxUnpacked)}}},
		"a gossip key": {{{Name: "a", Data: []byte("KEY=" + key.Text())}}, {{Name: "a", Data: []byte(utf16(key.Host().Text()))}}},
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
