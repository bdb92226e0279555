package setup

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
)

const maxPEMSize = 1 << 20

// keyPair is the paths of a chain of certificates and of its key, which may be the same.
type keyPair struct{ chain, key string }

// readCertificate returns the files of -cert and -cert-key, and the parsed chain. It returns an
// error if the load balancer could not use them, or if clients would not accept them for the host
// names.
func (f facts) readCertificate(now time.Time) (keyPair, []*x509.Certificate, error) {
	pair := keyPair{f.Cert, cmp.Or(f.CertKey, f.Cert)}
	if f.isDir(f.Cert) { // a folder of certbot
		pair = keyPair{filepath.Join(f.Cert, "fullchain.pem"), cmp.Or(f.CertKey, filepath.Join(f.Cert, "privkey.pem"))}
	}

	chain, chainErr := f.readPEM(pair.chain, "CERTIFICATE")
	keys, keyErr := f.readPEM(pair.key, "PRIVATE KEY")
	switch {
	case chainErr != nil:
		return pair, nil, chainErr
	case keyErr != nil:
		return pair, nil, keyErr
	case len(chain) == 0:
		return pair, nil, fmt.Errorf("%s has no certificate; "+
			"-cert requires the PEM format in UTF-8, with a line -----BEGIN CERTIFICATE-----", pair.chain)
	case len(keys) == 0:
		return pair, nil, fmt.Errorf("%s has no private key in the PEM format; set -cert-key to the file of the key", pair.key)
	case strings.Contains(keys[0].Type+keys[0].Headers["Proc-Type"], "ENCRYPTED"):
		return pair, nil, fmt.Errorf("the key in %s has a passphrase, so %s could not start by itself; "+
			"remove it with `openssl pkey`", pair.key, f.Kind)
	}

	var certs []*x509.Certificate
	for i, block := range chain { // HAProxy 2.2 silently drops a damaged issuer
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return pair, nil, fmt.Errorf("certificate %d in %s is invalid: %w", i+1, pair.chain, err)
		}
		certs = append(certs, cert)
	}

	leaf := certs[0]
	if _, err := tls.X509KeyPair(pem.EncodeToMemory(chain[0]), pem.EncodeToMemory(keys[0])); err != nil {
		return pair, nil, fmt.Errorf("the key in %s does not fit the first certificate in %s (%w); "+
			"use its key, and put the certificates of the issuers last", pair.key, pair.chain, err)
	}
	switch {
	case now.After(leaf.NotAfter):
		return pair, nil, fmt.Errorf("the certificate in %s expired at %s; renew it",
			pair.chain, leaf.NotAfter.Format(time.RFC3339))
	case now.Before(leaf.NotBefore):
		return pair, nil, fmt.Errorf("the certificate in %s is not valid before %s; check the clock of this host",
			pair.chain, leaf.NotBefore.Format(time.RFC3339))
	}
	for _, host := range f.Hosts {
		if !covers(leaf, host) {
			return pair, nil, fmt.Errorf("the certificate in %s is not valid for %s; its subject alternative names are %q",
				pair.chain, host, leaf.DNSNames)
		}
	}
	return pair, certs, nil
}

// readPEM returns the blocks whose type ends with kind. The load balancer reads the same file, also
// after a renewal, so forms that OpenSSL does not accept cannot be converted here.
func (f facts) readPEM(path, kind string) (blocks []*pem.Block, err error) {
	if info, err := fs.Stat(f.files, inFS(path)); err == nil && (!info.Mode().IsRegular() || info.Size() > maxPEMSize) {
		return nil, fmt.Errorf("%s is not a regular file of at most %d MiB", path, maxPEMSize>>20)
	}
	text, err := fs.ReadFile(f.files, inFS(path))
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", path, errors.Unwrap(err))
	}

	// pem.Decode silently skips damaged blocks, so count those that it does not return.
	unread := bytes.Count(text, []byte("-----BEGIN "))
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		unread--
		if strings.HasSuffix(block.Type, kind) {
			blocks = append(blocks, block)
		}
	}
	if unread > 0 {
		return nil, fmt.Errorf("%s has a damaged PEM block; each BEGIN and END must be alone on its line, "+
			"without indentation, and lines must end with LF or CRLF", path)
	}
	return blocks, nil
}

// certbotDir returns the folder of certbot that has a certificate, or "".
func (f facts) certbotDir(cert keyPair) string {
	live := filepath.Dir(filepath.Dir(cert.chain))
	if filepath.Base(live) != "live" || !f.isDir(filepath.Join(live, "../renewal")) {
		return ""
	}
	return filepath.Dir(live)
}

// noteRenewal warns if certbot would wait for its next challenge where the load balancer does not send it.
func (p *plan) noteRenewal(f facts) {
	dir := f.certbotDir(f.cert)
	if dir == "" {
		return
	}
	certName := filepath.Base(filepath.Dir(f.cert.chain))
	file, _ := readForEdit(f.files, filepath.Join(dir, "renewal", certName+".conf"))
	has := func(line string) bool {
		_, ok := file.find(line)
		return ok
	}

	port := fmt.Sprint("http01_port = ", f.certbotPort)
	usesOtherPort := has("authenticator = standalone") && !has(port)
	if has("authenticator = webroot") || usesOtherPort {
		p.note("Renewals may fail, because %s passes challenges to port %d. In [renewalparams] of %s, set:\n"+
			"  authenticator = standalone\n  http01_address = 127.0.0.1\n  %s", f.Kind, f.certbotPort, file.path, port)
	}
}

// renewalHook returns the script with which certbot reloads the load balancer. It is zero unless the
// certificate is in a folder of certbot. An existing script stays as it is.
// lbsync/internal/served/certificate_expiry.go notices if a renewal has failed.
func (f facts) renewalHook(cert keyPair) (change, error) {
	dir := f.certbotDir(cert)
	if dir == "" {
		return change{}, nil
	}
	c, err := readForEdit(f.files, filepath.Join(dir, "renewal-hooks/deploy", "gossip-lbsync-"+f.Unit))
	if c.old == nil {
		c.next = f.reloadScript()
		c.mode = 0o755
	}
	return c, err
}

func (f facts) reloadScript() []byte {
	quote := func(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
	command := "systemctl try-reload-or-restart " + quote(f.Unit)
	if f.PIDFile != "" {
		var signal string
		switch f.Kind {
		case config.KindHAProxy:
			signal = "USR2"
		case config.KindNginx:
			signal = "HUP"
		}
		command = fmt.Sprintf(`kill -%s "$(cat %s)"`, signal, quote(f.PIDFile))
	}
	return fmt.Appendf(nil, "#!/bin/sh\n%s It loads renewed certificates.\n%s\n", mark, command)
}

// dropHooks plans to delete the renewal hooks for the certificates of the routes, unless they were
// edited. It is for when the last certificate has gone.
func (p *plan) dropHooks(f facts, routes []route) {
	seen := map[string]bool{}
	for _, r := range routes {
		if c, err := f.renewalHook(r.cert); err == nil && !seen[c.path] && bytes.Equal(c.old, f.reloadScript()) {
			c.next = nil
			seen[c.path] = true
			p.obsolete = append(p.obsolete, c)
		}
	}
}
