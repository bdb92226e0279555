package dnssec

import (
	"crypto"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/miekg/dns"
)

// Algorithm is a DNSSEC algorithm number.
type Algorithm uint8

// The supported algorithms.
const (
	ECDSAP256 Algorithm = Algorithm(dns.ECDSAP256SHA256)
	Ed25519   Algorithm = Algorithm(dns.ED25519)
)

// String returns the name in BIND's spelling.
func (a Algorithm) String() string { return dns.AlgorithmToString[uint8(a)] }

// ParseAlgorithm returns the algorithm with this name.
func ParseAlgorithm(text string) (Algorithm, error) {
	for _, a := range []Algorithm{ECDSAP256, Ed25519} {
		if strings.EqualFold(text, a.String()) {
			return a, nil
		}
	}
	return 0, fmt.Errorf("algorithm %q is not known: want %s or %s",
		text, strings.ToLower(ECDSAP256.String()), strings.ToLower(Ed25519.String()))
}

// Key is a key pair of a zone. Printing it does not show the private key.
type Key struct {
	dnskey *dns.DNSKEY
	signer crypto.Signer // nil without the private key
	tag    uint16
}

// flags of a combined signing key: zone key and secure entry point.
const (
	flags    = dns.ZONE | dns.SEP
	protocol = 3
	keyTTL   = 3600 // seconds; also for CDS and CDNSKEY
)

// Generate creates a key for a zone.
func Generate(zone string, a Algorithm) (*Key, error) {
	if _, ok := dns.IsDomainName(zone); !ok || strings.Trim(zone, ".") == "" {
		return nil, fmt.Errorf("%q is not the name of a zone", zone)
	}

	k := &dns.DNSKEY{
		Hdr: dns.RR_Header{
			Name:   dns.CanonicalName(zone),
			Rrtype: dns.TypeDNSKEY,
			Class:  dns.ClassINET,
			Ttl:    keyTTL,
		},
		Flags:     flags,
		Protocol:  protocol,
		Algorithm: uint8(a),
	}
	private, err := k.Generate(256) // bits, for both algorithms
	if err != nil {
		return nil, fmt.Errorf("a key for %s: %w", zone, err)
	}
	signer, ok := private.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key for %s: algorithm %v is not supported", zone, a)
	}
	return &Key{dnskey: k, signer: signer, tag: k.KeyTag()}, nil
}

// Zone returns the name of the zone in lower case with the last dot.
func (k *Key) Zone() string { return k.dnskey.Hdr.Name }

// Tag returns the key tag.
func (k *Key) Tag() uint16 { return k.tag }

// Algorithm returns the algorithm of the key.
func (k *Key) Algorithm() Algorithm { return Algorithm(k.dnskey.Algorithm) }

// String returns zone, tag and algorithm.
func (k *Key) String() string { return fmt.Sprintf("%s/%d (%v)", k.Zone(), k.tag, k.Algorithm()) }

// DNSKEY returns the DNSKEY record as a line of a zone file.
func (k *Key) DNSKEY() string { return k.dnskey.String() }

// DS returns the DS record for the parent zone as a line of a zone file.
func (k *Key) DS() string { return k.ds().String() }

// Anchor returns the data of the DS record, as a trust anchor for validating resolvers.
func (k *Key) Anchor() string {
	ds := k.ds()
	return fmt.Sprintf("%d %d %d %s", ds.KeyTag, ds.Algorithm, ds.DigestType, strings.ToUpper(ds.Digest))
}

func (k *Key) ds() *dns.DS { return k.dnskey.ToDS(dns.SHA256) }

// File name extensions of keys.
const (
	publicExt  = ".key"
	privateExt = ".private"
)

// base returns the file name without extension, as in BIND.
func (k *Key) base() string { return fmt.Sprintf("K%s+%03d+%05d", k.Zone(), k.dnskey.Algorithm, k.tag) }

// Save writes both files of the key into a directory and returns their path without extension. Only
// the owner can read the private key. Existing files are never replaced.
func (k *Key) Save(dir string) (base string, err error) {
	base = filepath.Join(dir, k.base())
	public := fmt.Sprintf("; public key of %s\n%s\n", k.Zone(), k.dnskey)
	private := k.dnskey.PrivateKeyString(k.signer)
	if err := create(base+privateExt, private, 0o600); err != nil {
		return "", err
	}
	if err := create(base+publicExt, public, 0o644); err != nil {
		_ = os.Remove(base + privateExt) // do not leave half a key
		return "", err
	}
	return base, nil
}

func create(path, text string, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return fmt.Errorf("key file: %w", err) // err names the file
	}
	_, err = f.WriteString(text)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		_ = os.Remove(path) // do not leave a partial file
		return fmt.Errorf("key file %s: %w", path, err)
	}
	return nil
}

// Load reads a key pair with the function read, and verifies that both keys form a pair. path is one
// of the files, or both without extension. It refuses a private key that other users can read.
func Load(read func(path string) ([]byte, error), path string) (*Key, error) {
	k, base, err := loadPublic(read, path)
	if err != nil {
		return nil, err
	}

	file := base + privateExt
	info, err := os.Stat(file)
	if err != nil {
		return nil, fmt.Errorf("key file: %w", err)
	}
	mode := info.Mode().Perm()
	tooOpen := mode&0o027 != 0 // the group may write, or other users have any access
	if runtime.GOOS != "windows" && tooOpen {
		return nil, fmt.Errorf("key file %s has mode %04o: others could sign as this zone; set it with chmod 600",
			file, mode)
	}
	text, err := read(file)
	if err != nil {
		return nil, fmt.Errorf("key file: %w", err)
	}

	var fields strings.Builder // the library accepts no spaces around a line
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line != "" {
			fields.WriteString(line + "\n")
		}
	}
	private, err := k.dnskey.NewPrivateKey(fields.String())
	if err != nil {
		// The library's error may contain part of the file.
		return nil, fmt.Errorf("key file %s is not a private key in BIND's format", file)
	}

	signer, ok := private.(crypto.Signer)
	if !ok || !matches(signer, k.dnskey) {
		return nil, fmt.Errorf("key file %s does not belong to %s", file, base+publicExt)
	}
	k.signer = signer
	return k, nil
}

// LoadPublic reads only the public key. The arguments are those of Load.
func LoadPublic(read func(path string) ([]byte, error), path string) (*Key, error) {
	k, _, err := loadPublic(read, path)
	return k, err
}

func loadPublic(read func(string) ([]byte, error), path string) (k *Key, base string, err error) {
	base = strings.TrimSuffix(strings.TrimSuffix(path, publicExt), privateExt)
	text, err := read(base + publicExt)
	if err != nil {
		return nil, "", fmt.Errorf("key file: %w", err)
	}
	k, err = parsePublic(string(text))
	if err != nil {
		return nil, "", fmt.Errorf("key file %s: %w", base+publicExt, err)
	}
	return k, base, nil
}

// parsePublic reads the DNSKEY record of a file.
func parsePublic(text string) (*Key, error) {
	zp := dns.NewZoneParser(strings.NewReader(text), ".", "")
	zp.SetDefaultTTL(keyTTL)
	rr, _ := zp.Next()
	k, ok := rr.(*dns.DNSKEY)
	switch {
	case zp.Err() != nil:
		return nil, fmt.Errorf("no DNSKEY record found: %w", zp.Err())
	case !ok:
		return nil, errors.New("no DNSKEY record found")
	case k.Protocol != protocol || k.Flags&dns.ZONE == 0 || k.Flags&dns.REVOKE != 0:
		return nil, errors.New("the key is not a zone key, or was revoked")
	}

	if a := Algorithm(k.Algorithm); a != ECDSAP256 && a != Ed25519 {
		return nil, fmt.Errorf("algorithm %d is not supported; create a key with 'gossip dns keygen'", k.Algorithm)
	}

	k.Hdr.Name = dns.CanonicalName(k.Hdr.Name)
	if k.Hdr.Name == "." {
		return nil, errors.New("the key is for the root")
	}
	k.Hdr.Ttl = keyTTL
	return &Key{dnskey: k, tag: k.KeyTag()}, nil
}

// matches reports whether the keys are a pair, by signing and verifying.
func matches(private crypto.Signer, public *dns.DNSKEY) bool {
	set := []dns.RR{public}
	sig := &dns.RRSIG{Algorithm: public.Algorithm, KeyTag: public.KeyTag(), SignerName: public.Hdr.Name}
	return sig.Sign(private, set) == nil && sig.Verify(public, set) == nil
}
