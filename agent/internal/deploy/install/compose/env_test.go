package compose

import "testing"

func TestWithRelease(t *testing.T) {
	t.Parallel()
	for env, want := range map[string]string{
		"":                                    "RELEASE=v2\n",
		"TAG=${RELEASE}":                      "RELEASE=v2\nTAG=${RELEASE}",
		"A=1":                                 "A=1\nRELEASE=v2\n",
		"A=\xff\r\nRELEASE=\"v1\"\r\nB=2\r\n": "A=\xff\r\nRELEASE=v2\r\nB=2\r\n",
		"\uFEFFRELEASE=v1":                    "\uFEFFRELEASE=v2",
		"export RELEASE=v0\nRELEASE =v1\n":    "export RELEASE=v2\nRELEASE =v2\n",
		"#RELEASE=v1\nMY_RELEASE=v1\n":        "#RELEASE=v1\nMY_RELEASE=v1\nRELEASE=v2\n",
	} {
		if got := WithRelease(env, "v2"); got != want {
			t.Errorf("%q: got %q, want %q", env, got, want)
		}
	}
}
