package access

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/x/textfile"
)

// ExpiryNotice is how long before its end a token or certificate is reported.
const ExpiryNotice = 7 * 24 * time.Hour

// Credential is a token or certificate that expires.
type Credential struct {
	Name    string    // for people, such as "the token"
	Issued  time.Time // zero if unknown
	Expires time.Time
	Token   bool
}

// Temporary reports whether it is a token that was created for at most ExpiryNotice. It is meant to end.
func (c Credential) Temporary() bool { return c.Token && c.Expires.Sub(c.Issued) <= ExpiryNotice }

// Due reports whether the credential must be renewed. Programs renew short-lived certificates when a
// third of their time is left, so these are due only in their last quarter.
func (c Credential) Due(now time.Time) bool {
	return !c.Temporary() && c.Expires.Sub(now) < min(ExpiryNotice, c.Expires.Sub(c.Issued)/4)
}

// Describe returns when the credential expires. The text changes only at that time.
func (c Credential) Describe(now time.Time) string {
	verb := "expires"
	if !now.Before(c.Expires) {
		verb = "has expired"
	}
	return fmt.Sprintf("%s %s at %s", c.Name, verb, c.Expires.UTC().Format(time.RFC3339))
}

// ByExpiry orders credentials by their end.
func ByExpiry(a, b Credential) int { return a.Expires.Compare(b.Expires) }

// OfChain returns the certificate of a chain that expires first. The chain must not be empty.
func OfChain(name string, chain []*x509.Certificate) Credential {
	first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	if first != chain[0] {
		name = "the authority of " + name
	}
	return Credential{Name: name, Issued: first.NotBefore, Expires: first.NotAfter}
}

// OfPair is OfChain for the files of a certificate and its key.
func OfPair(name, certFile, keyFile string) (Credential, error) {
	text, errCert := textfile.ReadFile(certFile)
	key, errKey := textfile.ReadFile(keyFile)
	pair, err := tls.X509KeyPair(text, key)
	err = cmp.Or(errCert, errKey, err)

	var chain []*x509.Certificate
	if err == nil {
		chain, err = x509.ParseCertificates(slices.Concat(pair.Certificate...))
	}
	if err != nil {
		return Credential{}, fmt.Errorf("%s cannot be used: %w", name, err)
	}
	return OfChain(name, chain), nil
}

// Files has the paths of the tokens and certificates of an agent. Each may be "".
type Files struct {
	Tokens, Cert, Key, ClientCA, DNSCert, DNSKey string
	// ClusterTokens means that the agent also accepts the tokens of its cluster.
	ClusterTokens bool
}

// Credentials reads the files, and returns the tokens and certificates that have an expiry date, by
// the name of their setting. The errors are about files that would stop the next start.
func (f Files) Credentials(now time.Time) (found map[string][]Credential, errs []error) {
	found = map[string][]Credential{}

	// The agent's own certificates.
	pairs := []struct{ setting, certFile, keyFile string }{
		{"tls_cert", f.Cert, f.Key},
		{"dns_tls_cert", f.DNSCert, f.DNSKey},
	}
	for _, pair := range pairs {
		if pair.certFile == "" {
			continue
		}
		c, err := OfPair("the certificate in "+pair.setting, pair.certFile, pair.keyFile)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		found[pair.setting] = []Credential{c}
	}

	// The files that can hold several credentials.
	add := func(setting, path string, read func(string, time.Time) ([]Credential, error)) {
		if path == "" {
			return
		}
		list, err := read(path, now)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s cannot be used: %w", setting, err))
		}
		if len(list) > 0 {
			found[setting] = list
		}
	}
	add("tls_client_ca", f.ClientCA, readAuthorities)
	add("tokens_file", f.Tokens, readExpiring)
	return found, errs
}

// readAuthorities returns the certificates in a PEM file. It leaves out expired ones. If all have
// expired, it returns the one that was valid last.
func readAuthorities(path string, now time.Time) (list []Credential, _ error) {
	text, err := textfile.ReadFile(path)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil { // as the listeners, which skip other blocks
			list = append(list, Credential{
				Name:    fmt.Sprintf("the authority %.64q in tls_client_ca", cert.Subject.CommonName),
				Issued:  cert.NotBefore,
				Expires: cert.NotAfter,
			})
		}
	}
	if len(list) == 0 {
		return nil, cmp.Or(err, fmt.Errorf("%s has no certificate in PEM format", path))
	}

	last := slices.MaxFunc(list, ByExpiry)
	return slices.DeleteFunc(list, func(c Credential) bool { return c.Expires.Before(now) && c != last }), nil
}

func readExpiring(path string, now time.Time) ([]Credential, error) {
	tokens, err := ReadFile(path)
	return Expiring(tokens, now), err
}

// Expiring returns the tokens that will expire. It leaves out expired ones, because many are meant to end.
func Expiring(tokens []Token, now time.Time) (list []Credential) {
	for _, t := range tokens {
		if !t.Expires.IsZero() && !t.Expired(now) {
			list = append(list, Credential{
				Name:    fmt.Sprintf("the token %q", t.Name),
				Issued:  t.Created,
				Expires: t.Expires,
				Token:   true,
			})
		}
	}
	return list
}
