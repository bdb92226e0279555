package gateway

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/textfile"
)

// CheckFiles returns an error for each site whose token or certificates cannot be used. An agent starts
// nevertheless, because its own services must not depend on a link.
func CheckFiles(followed []config.Site) error {
	var errs []error
	for _, site := range followed {
		_, err := readToken(site)
		if err == nil {
			_, err = tlsFiles(site).Load(site.Addresses[0])
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("site %q: %w", site.Name, err))
		}
	}
	return errors.Join(errs...)
}

func tlsFiles(site config.Site) client.TLSFiles {
	return client.TLSFiles{CA: site.CAFile, Cert: site.ClientCertFile, Key: site.ClientKeyFile}
}

// readToken returns "" for a site without a token.
func readToken(site config.Site) (string, error) {
	if site.TokenFile == "" {
		return "", nil
	}
	text, err := textfile.ReadFile(site.TokenFile)
	token := strings.TrimSpace(string(text))
	if token == "" {
		if err == nil {
			err = fmt.Errorf("%s is empty", site.TokenFile)
		}
		return "", fmt.Errorf("cannot read token_file: %w", err)
	}
	return token, nil
}
