package invitation

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

var sample = Invitation{
	Cluster: "prod", Key: []byte("0123456789abcdef0123456789abcdef"), Store: "19b5f0c2a10-00112233aabbccdd",
	Seeds: []string{"10.0.0.11", "srv=_gossip._tcp.example.com"},
}

// released is the text of sample in format 1. It must stay readable.
const released = "gossip1-abvai4dsn5scambrgiztinjwg44dsylcmnsgkzrqgezdgnbvgy3tqolbmjrwizlgdqytsyrvmyyggmtbgeyc2mbqgeytemrtgnqwcytcmnrwizajgeyc4mbogaxdcmi4onzhmpk7m5xxg43joaxf65ddoaxgk6dbnvygyzjomnxw2ae2nupa"

func TestFormat(t *testing.T) {
	t.Parallel()
	if got, err := sample.Encode(); got != released || err != nil {
		t.Errorf("Encode = %s, %v", got, err)
	}
	for _, text := range []string{
		released, released + "\r\n", "\ufeff" + released, strings.ToUpper(released), "  " + released[:70] + "\n  " + released[70:],
		released[:30] + "\u200b" + released[30:] + "\u00a0",
	} {
		if got, err := Parse(text); err != nil || !reflect.DeepEqual(got, sample) || !Is(text) {
			t.Errorf("Parse(%q) = %v, %v", text, got, err)
		}
	}
}

func TestEveryCutAndTypoIsRefused(t *testing.T) {
	t.Parallel()
	refused := func(text, want string) {
		t.Helper()
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), released[12:20]) {
			t.Errorf("Parse(%q): got %v, want an error with %q", text, err, want)
		}
		if len(text) > 24 && !Is(text) {
			t.Errorf("%q would be taken for an address", text)
		}
	}
	for i := len(prefix); i < len(released); i++ {
		refused(released[:i], "cut off")
		refused(released[:i]+released[i+1:], "copy it again")
		refused(released[:i]+"a"+released[i:], "copy it again")
		for _, c := range "az70-.:/=" {
			if byte(c) != released[i] {
				refused(released[:i]+string(c)+released[i+1:], "copy it again")
			}
		}
	}
	refused(released[3:], "does not begin with")
	refused("gossip2-"+released[len(prefix):], "later version")
	refused("\n", "empty")
}

func TestAddressesAreNoInvitations(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"10.0.0.11", "[::1]:7946", "gossip1", "gossip1-a", "gossip1-production", "gossip1-aaaaaaaaaaaaaaaaaaaa.example.com",
		"gossip1-aaaaaaaaaaaaaaaaaaaa:7946", "web/10.0.0.1", "srv=_gossip._tcp.example.com", strings.Repeat("a", 63),
	} {
		if Is(text) {
			t.Errorf("%q is taken for an invitation", text)
		}
	}
}

func TestNew(t *testing.T) {
	t.Parallel()
	a, err := New("prod", nil)
	b, _ := New("prod", nil)
	if err != nil || len(a.Key) != 32 || string(a.Key) == string(b.Key) || a.Store == b.Store {
		t.Errorf("two new invitations share their key or store: %v", err)
	}
	for _, bad := range [][]string{{"a\nb"}, {strings.Repeat("n", 256)}, {"prod", " "}, append([]string{"prod"}, strings.Fields(strings.Repeat("a ", 33))...)} {
		if _, err := New(bad[0], bad[1:]); err == nil {
			t.Errorf("New(%q) succeeds", bad)
		}
	}
}

func TestPrintingShowsNoKey(t *testing.T) {
	t.Parallel()
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d"} {
		if got := fmt.Sprintf(verb, &sample); got != `(invitation to "prod")` {
			t.Errorf("%s prints %s", verb, got)
		}
	}
	if data, err := json.Marshal(sample); err != nil || strings.Contains(string(data), "Key") {
		t.Errorf("JSON: %s, %v", data, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(released)
	f.Fuzz(func(t *testing.T, text string) {
		if inv, err := Parse(text); err == nil {
			if _, err := inv.Encode(); err != nil {
				t.Error(err)
			}
		}
	})
}
