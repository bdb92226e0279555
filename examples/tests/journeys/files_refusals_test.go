package journeys

import (
	"bytes"
	"compress/flate"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"
)

// refusedFolders gives each command 256 MiB, and far less time than it needs to read the largest file.
func (f *files) refusedFolders() {
	defer f.unchanged("sudo gossip kv export deploy/; gossip deploy web", edge)()
	for edit, cause := range map[string]string{
		"truncate -s 1T dump":               "at most 1 MiB",
		"head -c 100K /dev/urandom >photo":  "the limit is 64 KiB",
		"seq 5000 | xargs touch":            "at most 200 files",
		"ln -s settings.env link":           "link is a link",
		"ln -s .. parent":                   "parent is a link",
		`touch '..\settings.env'`:           "invalid name",
		"mkfifo pipe":                       "no regular file",
		"mkdir .git":                        "part of a repository",
		"rm -r ./*":                         "has no file",
		"cp ../web.deploy-key certs/ci.pem": "certs/ci.pem contains a gossip key",
		"cp ../web.host-key .":              "web.host-key contains a gossip key",
	} {
		f.ci.ends(1, "ulimit -d 262144; timeout 30 "+f.ci.branch(edit).command("v3"), cause)
	}
	f.ci.ends(1, f.ci.command("v3")+" -key-file web.host-key", "this is a host key")
	f.ci.ends(1, "gossip deploy web v3", "only signed releases")
}

// damagedEnvFiles have mistakes for which Compose prints the password.
func (f *files) damagedEnvFiles() {
	defer f.untouched(f.name, f.hosts...)()
	for edit, cause := range map[string]string{
		`printf 'PASSWORD="hunter2\nOTHER=1\n' >>settings.env`:  "/srv/web/settings.env, line 2: a quote is not closed",
		"echo PASSWORD=hunter2 | iconv -t UTF-16 >settings.env": "/srv/web/settings.env, line 1: the file is UTF-16",
	} {
		out := f.endsOn(outside, 1, f.ci.job(f.ci.branch(edit).commandWithLog("v3")), cause)
		if strings.Contains(strings.ReplaceAll(out, `\x00`, ""), "hunter2") {
			f.Error("the job has printed the password")
		}
	}
}

// keyFiles saves the keys as editors and CI systems do.
func (f *files) keyFiles() {
	defer f.untouched(f.name, f.hosts...)()
	for _, form := range []string{`%s\r\n`, `\xef\xbb\xbf%s\n`, `%s`} {
		save := "printf '" + form + "' "
		f.ci.ends(0, save+"$(cat web.deploy-key) >key; "+f.ci.command(f.tag)+" -key-file key", "Nothing to deploy")
		f.ci.run(save + "$(cat web.host-key) | ssh web-1 sudo gossip service init web -key-file -")
	}
	f.ci.ends(0, "cat key | "+f.ci.command(f.tag)+" -key-file -", "Nothing to deploy")
}

// unsignedValues lets a member write the key of the release. It needs the step with nginx.
func (f *files) unsignedValues() {
	const key, signature = " deploy/web/release ", "the signature of the release is wrong"
	defer f.untouched(f.name, f.hosts...)()
	kept, stable := f.ci.keeps(f.hosts...), f.valueOf(f.name)
	write := func(value []byte, cause string) {
		f.run(edge, "base64 -d >value <<<"+base64.StdEncoding.EncodeToString(value)+"; sudo gossip kv put -force"+key+"@value")
		f.await(edge, "sudo gossip deploy web | grep -c '^web-.*"+cause+"'", fmt.Sprint(len(f.hosts)))
		f.await(edge, "! gossip status", "the install of web fails")
		kept()
	}
	for _, bad := range []struct {
		value []byte
		cause string
	}{
		{[]byte("v3"), "only signed releases"},
		{bytes.Replace(stable, []byte(" "+f.tag+" "), []byte(" v3 "), 1), signature},
		{f.valueOf("site"), "one of site"},
	} {
		func() {
			defer f.run(edge, "sudo gossip kv rollback -force -wait=1m"+key)
			write(bad.value, bad.cause)
		}()
	}

	// This value has the name of the present release, so the job must not take it for deployed.
	write(f.sealWithHostKey(stable), signature)
	f.ci.deploy(f.tag, "")
}

func (f *files) valueOf(service string) []byte {
	f.Helper()
	value, err := base64.StdEncoding.DecodeString(f.run(edge, "curl -fsS http://127.0.0.1:8500/v1/kv/deploy/"+service+"/release?raw | base64"))
	check(f.T, err)
	return value
}

// sealWithHostKey returns a value with the clear line of another, and a further file. It follows
// formats.md, but the host key has only the public half of the signing key.
func (f *files) sealWithHostKey(other []byte) []byte {
	f.Helper()
	key, err := base64.RawURLEncoding.DecodeString(f.ci.run("cut -d: -f3 web.host-key"))
	check(f.T, err)
	block, err := aes.NewCipher(key[32:64])
	check(f.T, err)
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	check(f.T, err)
	line := other[:bytes.IndexByte(other, '\n')+1]
	compressed, err := gcm.Open(nil, nil, other[len(line):len(other)-ed25519.SignatureSize], line)
	check(f.T, err)

	var changed bytes.Buffer
	w, err := flate.NewWriter(&changed, flate.BestSpeed)
	check(f.T, err)
	const emptyFile = "\x00" + "\x00\x00\x00\x01z" + "\x00\x00\x00\x00"
	_, err = io.Copy(w, io.MultiReader(flate.NewReader(bytes.NewReader(compressed)), strings.NewReader(emptyFile)))
	check(f.T, err)
	check(f.T, w.Close())
	value := slices.Concat(line, gcm.Seal(nil, nil, changed.Bytes(), line))
	return append(value, ed25519.Sign(ed25519.NewKeyFromSeed(key[:32]), value)...)
}
