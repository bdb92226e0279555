package access

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/certificate"
)

func TestTokenWithAShortLifeIsNeverDue(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	path, now := filepath.Join(t.TempDir(), "tokens"), time.Now()
	for name, life := range map[string]time.Duration{"hour": time.Hour, "week": 7 * day, "month": 30 * day} {
		if _, err := AddToken(path, Token{Name: name, Level: Read, Expires: now.Add(life)}); err != nil {
			t.Fatal(err)
		}
	}
	list, err := readExpiring(path, now)
	if err != nil || len(list) != 3 {
		t.Fatal(list, err)
	}
	for _, c := range list {
		if c.Due(now) || c.Due(c.Expires.Add(-time.Minute)) != (c.Name == `the token "month"`) {
			t.Errorf("%s: due now: %v; at its end: %v", c.Name, c.Due(now), c.Due(c.Expires.Add(-time.Minute)))
		}
	}
}

func TestDue(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	now := time.Unix(2e9, 0)
	for _, c := range []struct {
		lifetime, left time.Duration
		want           bool
	}{
		{0, 8 * day, false}, {0, 6 * day, true}, {90 * day, 8 * day, false}, {90 * day, 6 * day, true},
		{day, 8 * time.Hour, false}, {day, 5 * time.Hour, true}, {day, -time.Hour, true},
		{90 * day, 7 * day, false}, {90 * day, 7*day - 1, true},
		{day, 6 * time.Hour, false}, {day, 6*time.Hour - 1, true},
	} {
		credential := Credential{Expires: now.Add(c.left)}
		if c.lifetime > 0 {
			credential.Issued = credential.Expires.Add(-c.lifetime)
		}
		if got := credential.Due(now); got != c.want {
			t.Errorf("%v of %v left: %v", c.left, c.lifetime, got)
		}
	}
}

func TestOnlyATokenOfAtMostAWeekIsTemporary(t *testing.T) {
	t.Parallel()
	const week = 7 * 24 * time.Hour
	start := time.Unix(2e9, 0)
	for c, want := range map[Credential]bool{
		{Token: true, Issued: start, Expires: start.Add(week)}:     true,
		{Token: true, Issued: start, Expires: start.Add(week + 1)}: false,
		{Token: true, Expires: start}:                              false,
		{Issued: start, Expires: start.Add(time.Hour)}:             false,
	} {
		if c.Temporary() != want {
			t.Errorf("%+v: got %t", c, !want)
		}
	}
}

func TestOnlyTokensThatWillExpireAreListed(t *testing.T) {
	t.Parallel()
	now := time.Unix(2e9, 0)
	soon := now.Add(time.Second)
	got := Expiring([]Token{{Name: "never"}, {Name: "past", Expires: now}, {Expires: soon}}, now)
	if len(got) != 1 || !got[0].Expires.Equal(soon) {
		t.Errorf("got %+v", got)
	}
}

func TestChainExpiresWithItsFirstCertificateToEnd(t *testing.T) {
	t.Parallel()
	early := &x509.Certificate{NotBefore: time.Unix(2, 0), NotAfter: time.Unix(3, 0)}
	late := &x509.Certificate{NotBefore: time.Unix(1, 0), NotAfter: time.Unix(4, 0)}
	for _, chain := range [][]*x509.Certificate{{early, late}, {late, early}} {
		got := OfChain("leaf", chain)
		if !got.Issued.Equal(early.NotBefore) || !got.Expires.Equal(early.NotAfter) {
			t.Errorf("got %+v", got)
		}
		if (got.Name == "leaf") != (chain[0] == early) {
			t.Errorf("the wrong certificate is named: %+v", got)
		}
	}
}

// authorities writes a PEM file with a certificate that expires at each Unix time. It also has a
// block that is no certificate.
func authorities(t *testing.T, ends ...int64) (path string) {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	text := pem.EncodeToMemory(&pem.Block{Type: "COMMENT"})
	for _, end := range ends {
		template := &x509.Certificate{NotAfter: time.Unix(end, 0)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}

	path = filepath.Join(t.TempDir(), "ca.pem")
	writeFile(t, path, string(text))
	return path
}

func TestExpiredAuthorityIsListedOnlyIfNoneIsValid(t *testing.T) {
	t.Parallel()
	files := Files{ClientCA: authorities(t, 10, 30, 20)}
	for now, want := range map[int64][]int64{5: {10, 30, 20}, 15: {30, 20}, 35: {30}} {
		found, errs := files.Credentials(time.Unix(now, 0))
		var got []int64
		for _, c := range found["tls_client_ca"] {
			got = append(got, c.Expires.Unix())
		}
		if len(errs) > 0 || !slices.Equal(got, want) {
			t.Errorf("at %d: got %v, %v; want %v", now, got, errs, want)
		}
	}
}

func TestCredentialsOfEachSetting(t *testing.T) {
	t.Parallel()
	now := time.Now()
	cert, key, _ := certificate.Files(t)
	_, otherKey, _ := certificate.Files(t)
	expiring, _ := tokensFile(t, Token{Name: "a", Level: Read, Expires: now.Add(time.Hour)})
	lasting, _ := tokensFile(t, Token{Name: "a", Level: Read})
	missing := filepath.Join(t.TempDir(), "missing")

	for _, tt := range []struct {
		files    Files
		settings []string
		errors   int
	}{
		{Files{}, nil, 0},
		{Files{Tokens: lasting}, nil, 0},
		{Files{Tokens: expiring, ClientCA: cert}, []string{"tls_client_ca", "tokens_file"}, 0},
		{Files{Cert: cert, Key: key}, []string{"tls_cert"}, 0},
		{Files{Cert: cert, Key: otherKey, DNSCert: cert, DNSKey: key}, []string{"dns_tls_cert"}, 1},
		{Files{Cert: missing, Key: key, Tokens: missing, ClientCA: missing}, nil, 3},
		{Files{ClientCA: key}, nil, 1},
	} {
		found, errs := tt.files.Credentials(now)
		if !slices.Equal(slices.Sorted(maps.Keys(found)), tt.settings) || len(errs) != tt.errors {
			t.Errorf("%+v: got %+v, %v", tt, found, errs)
		}
	}
}
