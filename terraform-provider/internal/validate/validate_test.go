package validate

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

func check(t *testing.T, v validator.String, value types.String) string {
	t.Helper()
	var resp validator.StringResponse
	v.ValidateString(t.Context(), validator.StringRequest{Path: path.Root("x"), ConfigValue: value}, &resp)
	var texts []string
	for _, d := range resp.Diagnostics {
		texts = append(texts, d.Summary()+": "+d.Detail())
	}
	return strings.Join(texts, "; ")
}

func TestRules(t *testing.T) {
	t.Parallel()
	tests := []struct {
		what  string
		rule  validator.String
		value string
		want  string // in the error; "" means none
	}{
		{"address", Address(), "127.0.0.1:7373", ""},
		{"address", Address(), "127.0.0.1", "is not host:port"},
		{"duration", Duration(0), "1m30s", ""},
		{"duration", Duration(0), "0s", ""},
		{"duration", Duration(0), "10", "write a number and a unit"},
		{"duration", Duration(0), "-1s", "too short; the minimum is 0s"},
		{"duration", Duration(time.Second), "999ms", "too short; the minimum is 1s"},
		{"name_regex", NameRegex(), "web-[0-9]+", ""},
		{"name_regex", NameRegex(), "web-[", "missing closing ]"},
		{"base64", Base64(), "AP8=", ""},
		{"base64", Base64(), "", ""},
		{"base64", Base64(), "AP8", "base64encode"},
		{"event", EventName(), "deploy the app", ""},
		{"event", EventName(), "", "the name is empty"},
		{"event", EventName(), " deploy", "begins or ends with a space"},
		{"event", EventName(), "a,b", "no handler user:NAME can subscribe"},
		{"event", EventName(), "a=b", "no handler user:NAME can subscribe"},
		{"event", EventName(), "a\nb", "control character"},
		{"peer", Peer(), "10.0.0.1", ""},
		{"peer", Peer(), "10.0.0.1:7946", ""},
		{"peer", Peer(), "::1", ""},
		{"peer", Peer(), "[::1]:7946", ""},
		{"peer", Peer(), "node.internal", ""},
		{"peer", Peer(), "web-1/10.0.0.1:7946", ""},
		{"peer", Peer(), "10.0.0.1/10.0.0.1", ""},
		{"peer", Peer(), "web-1/[fe80::1%eth0]", ""},
		{"peer", Peer(), "1st.example.com.", ""},
		{"peer", Peer(), "10.9.0.2/24", "write only the address, 10.9.0.2"},
		{"peer", Peer(), "fd00::2/64", "write only the address, fd00::2"},
		{"peer", Peer(), "web-1/10.9.0.2/24", "write host or host:port"},
		{"peer", Peer(), "10.9.0.2/24:7946", "write host or host:port"},
		{"peer", Peer(), "10.9.0.256", "write host or host:port"},
		{"peer", Peer(), "10.9.0.2,10.9.0.3", "write host or host:port"},
		{"peer", Peer(), "web-1/", "write host or host:port"},
		{"peer", Peer(), ":7946", "write host or host:port"},
		{"seed", Seed(), "10.9.0.2/24", "write only the address"},
		{"peer", Peer(), "", "write host or host:port"},
		{"peer", Peer(), "tcp://10.0.0.1:7946", "write host or host:port"},
		{"peer", Peer(), "10.0.0.1:0", "is not a number from 1 to 65535"},
		{"seed", Seed(), "exec=list --tag=prod", ""},
		{"seed", Seed(), "srv=_gossip._tcp.example.com", ""},
		{"seed", Seed(), "srv=example.com:53", "without a port"},
		{"seed", Seed(), "exec= ", "exec=COMMAND"},
		{"seed", Seed(), "provider=aws", "exec=COMMAND"},
		{"seed", Seed(), "10.0.0.1, 10.0.0.2", "write host or host:port"},
	}
	for _, tt := range tests {
		t.Run(tt.what+" "+tt.value, func(t *testing.T) {
			t.Parallel()
			got := check(t, tt.rule, types.StringValue(tt.value))
			if tt.want == "" && got != "" || tt.want != "" && !strings.Contains(got, tt.want) {
				t.Errorf("%q gives %q, want %q", tt.value, got, tt.want)
			}
			for _, absent := range []types.String{types.StringNull(), types.StringUnknown()} {
				if got := check(t, tt.rule, absent); got != "" {
					t.Errorf("%s gives %q, want nothing", absent, got)
				}
			}
		})
	}
}

func TestBase64ShowsNothingOfTheValue(t *testing.T) {
	t.Parallel()
	if got := check(t, Base64(), types.StringValue("secret!secret!")); strings.Contains(got, "secret") {
		t.Errorf("the message shows the value: %s", got)
	}
}
