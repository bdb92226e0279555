package observe

import "testing"

func TestImages(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		got, want, release string
		same               bool
	}{
		{"docker.io/library/shop:v2", "shop:v2", "v2", true},
		{"acme/shop:v2", "index.docker.io/acme/shop:v2", "v2", true},
		{"registry:5000/shop", "registry:5000/shop:latest", "latest", true},
		{"shop@sha256:aa", "shop:v2@sha256:aa", "sha256:aa", true},
		{"shop:v2@sha256:aa", "shop:v2", "v2@sha256:aa", true},
		{"shop:v2@sha256:bb", "shop:v2@sha256:aa", "v2@sha256:bb", false},
		{"shop:v2", "shop:v2@sha256:aa", "v2", false},
		{"registry:5000/shop:v2", "shop:v2", "v2", false},
	} {
		if r := parseReference(c.got); r.satisfies(parseReference(c.want)) != c.same || r.release() != c.release {
			t.Errorf("%+v: got %+v", c, r)
		}
	}
}
