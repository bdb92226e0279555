package provider

import (
	"crypto/tls"
	"crypto/x509"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework-validators/providervalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// tlsAttributes returns the attributes that apply only to addresses with tls://.
func tlsAttributes() map[string]schema.Attribute {
	notEmpty := stringvalidator.LengthAtLeast(1)
	key := optionalString("For `tls://`: private key of `client_cert_pem` in PEM format. Can be an ephemeral value.", notEmpty)
	key.Sensitive = true
	return map[string]schema.Attribute{
		"ca_pem": optionalString("For `tls://`: trusted CA certificates in PEM format, instead of those of the "+
			"system. Conflicts with `ca_file`.", notEmpty),
		"ca_file": optionalString("For `tls://`: path of a PEM file with trusted CA certificates, instead of those "+
			"of the system.", notEmpty),
		"client_cert_pem": optionalString("For `tls://`: client certificate in PEM format, followed by "+
			"intermediate certificates. Requires `client_key_pem`.", notEmpty),
		"client_cert_file": optionalString("For `tls://`: path of a PEM file with the client certificate. "+
			"Requires `client_key_file`; conflicts with `client_cert_pem`.", notEmpty),
		"client_key_pem": key,
		"client_key_file": optionalString("For `tls://`: path of a PEM file with the private key of "+
			"`client_cert_file`.", notEmpty),
		"tls_server_name": optionalString("For `tls://`: expected server name in the certificate. Defaults to the "+
			"host of the address.", notEmpty),
		"insecure_skip_verify": optionalBool("For `tls://`: whether to accept any server certificate. Anyone on " +
			"the network path can then read and change the traffic. Defaults to `false`."),
	}
}

func tlsValidators() []provider.ConfigValidator {
	return []provider.ConfigValidator{
		providervalidator.Conflicting(path.MatchRoot("ca_pem"), path.MatchRoot("ca_file")),
		providervalidator.Conflicting(path.MatchRoot("client_cert_pem"), path.MatchRoot("client_cert_file")),
		providervalidator.RequiredTogether(path.MatchRoot("client_cert_pem"), path.MatchRoot("client_key_pem")),
		providervalidator.RequiredTogether(path.MatchRoot("client_cert_file"), path.MatchRoot("client_key_file")),
	}
}

// tls returns the TLS settings, or nil if no address uses TLS. In that case, certificates and a
// server name are errors, because they would have no effect.
func (m providerModel) tls(addrs []string, diags *diag.Diagnostics) *tls.Config {
	if !slices.ContainsFunc(addrs, session.UsesTLS) {
		settings := map[string]types.String{
			"ca_pem":           m.CAPEM,
			"ca_file":          m.CAFile,
			"client_cert_pem":  m.CertPEM,
			"client_cert_file": m.CertFile,
			"tls_server_name":  m.ServerName,
		}
		for name, v := range settings {
			if !v.IsNull() {
				diags.AddAttributeError(path.Root(name), "No address uses TLS",
					"The connection would not use TLS: `"+name+"` applies only to "+
						"addresses that begin with tls://.")
			}
		}
		return nil
	}

	// read returns the text from NAME_pem or NAME_file, and that attribute. It is nil without both.
	read := func(name string, pem, file types.String) ([]byte, path.Path) {
		switch {
		case !pem.IsNull():
			return []byte(pem.ValueString()), path.Root(name + "_pem")
		case file.IsNull():
			return nil, path.Empty()
		}
		from := path.Root(name + "_file")
		text, err := textfile.ReadFile(file.ValueString())
		if err != nil {
			diags.AddAttributeError(from, "The TLS file cannot be read", err.Error()+".")
		}
		return text, from
	}

	cfg := &tls.Config{
		MinVersion:         tls.VersionTLS12,
		ServerName:         m.ServerName.ValueString(),
		InsecureSkipVerify: m.Insecure.ValueBool(), //nolint:gosec // with a warning
	}
	if cfg.InsecureSkipVerify {
		diags.AddAttributeWarning(path.Root("insecure_skip_verify"), "The server certificate is "+
			"not verified",
			"Anyone on the network path can read the token and impersonate the agent.")
	}

	if ca, from := read("ca", m.CAPEM, m.CAFile); ca != nil {
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(ca) {
			diags.AddAttributeError(from, "Invalid CA certificates", "no PEM certificate found.")
		}
	}

	cert, from := read("client_cert", m.CertPEM, m.CertFile)
	key, _ := read("client_key", m.KeyPEM, m.KeyFile)
	if cert != nil && key != nil {
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			diags.AddAttributeError(from, "Invalid client certificate", "the certificate does not match the key: "+err.Error()+".")
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg
}
