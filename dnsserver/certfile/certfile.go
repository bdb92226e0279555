// Package certfile loads a TLS certificate and loads it again when its files change, for example by
// an ACME client.
package certfile

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"sync"
	"time"
)

// checkInterval is the minimum time between two reads of the files. They are read when a client
// connects.
const checkInterval = time.Second

// Pair is a certificate with its key. It is safe for concurrent use.
type Pair struct {
	read   func(path string) ([]byte, error)
	report func(error)

	mu      sync.Mutex
	files   [2]string // certificate and key
	cert    *tls.Certificate
	failure string // last reported error; "" if the files are valid
	checked time.Time
}

// Load reads the PEM files with the function read. The certificate file also holds the intermediate
// certificates. If the files become invalid, report is called once for each error, and the last valid
// certificate stays in use.
func Load(read func(path string) ([]byte, error), certFile, keyFile string, report func(error)) (*Pair, error) {
	p := &Pair{read: read, report: report}
	commit, err := p.Prepare(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	commit()
	return p, nil
}

// Prepare reads other files, or the same again, and returns a function that puts them into use. If
// there is an error, nothing changes.
func (p *Pair) Prepare(certFile, keyFile string) (commit func(), err error) {
	files := [2]string{certFile, keyFile}
	cert, err := p.load(files)
	if err != nil {
		return nil, err
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.files = files
		p.cert = cert
		p.failure = ""
	}, nil
}

// Certificate returns the current certificate, for tls.Config.GetCertificate.
func (p *Pair) Certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.Sub(p.checked) >= checkInterval {
		p.checked = now
		if cert, err := p.load(p.files); err == nil {
			p.cert = cert
			p.failure = ""
		} else if err.Error() != p.failure {
			p.failure = err.Error()
			p.report(err)
		}
	}
	return p.cert, nil
}

func (p *Pair) load(files [2]string) (*tls.Certificate, error) {
	read := p.read
	if read == nil { // the zero Pair
		read = os.ReadFile
	}

	chain, errChain := read(files[0])
	key, errKey := read(files[1])
	if err := cmp.Or(errChain, errKey); err != nil {
		// Do not add the paths: a user may have set the key itself instead of its path.
		return nil, fmt.Errorf("certificate: %w", err)
	}
	cert, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %w", files[0], files[1], err)
	}
	return &cert, nil
}
