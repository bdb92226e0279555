package httpserver

import (
	"crypto/tls"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/agenttest/certificate"
)

func TestClientsNeedNoCertificateWithoutAnAuthority(t *testing.T) {
	t.Parallel()
	cert, key, _ := certificate.Files(t)
	cfg, err := LoadTLS(cert, key, "", nil)
	if err != nil || cfg.ClientAuth != tls.NoClientCert || cfg.MinVersion != tls.VersionTLS12 {
		t.Errorf("got %+v, %v", cfg, err)
	}
}

func TestMissingFileOfTLSIsAnError(t *testing.T) {
	t.Parallel()
	cert, key, _ := certificate.Files(t)
	missing := cert + ".missing"
	for _, files := range [][3]string{{missing, key, ""}, {cert, missing, ""}, {cert, key, missing}} {
		if _, err := LoadTLS(files[0], files[1], files[2], nil); err == nil {
			t.Errorf("%q: got no error", files)
		}
	}
}

// Each error is reported once while it lasts.
func TestDamagedAuthoritiesKeepThePreviousOnes(t *testing.T) {
	t.Parallel()
	cert, key, _ := certificate.Files(t)
	ca, _, client := certificate.Files(t)
	good, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		reports := 0
		cfg, err := LoadTLS(cert, key, ca, func(error) { reports++ })
		if err != nil {
			t.Fatal(err)
		}
		for i, step := range []struct {
			text    []byte
			reports int // so far
		}{{nil, 1}, {nil, 1}, {good, 1}, {nil, 2}} {
			if err := os.WriteFile(ca, step.text, 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			got, err := cfg.GetConfigForClient(nil)
			if err != nil || !got.ClientCAs.Equal(client.RootCAs) || reports != step.reports {
				t.Fatalf("step %d: other authorities, or %d reports; %v", i, reports, err)
			}

			// A resumed session would not be verified with the current authorities.
			if got.ClientAuth != tls.RequireAndVerifyClientCert || !got.SessionTicketsDisabled {
				t.Errorf("step %d: not each connection is verified", i)
			}
		}
	})
}
