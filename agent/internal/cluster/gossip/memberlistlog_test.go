package gossip

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestMemberlistLog(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"[DEBUG] memberlist: Failed UDP ping: a b (timeout reached) (timeout reached)":                             "a b (timeout reached): probe-failed no answer",
		"[WARN] memberlist: Was able to connect to x over TCP but UDP probes failed, network may be misconfigured": "x: tcp-only",
		"[INFO] memberlist: Suspect x has failed, no acks received":                                                "x: suspect no answer to any probe",
		"[INFO] memberlist: Marking x as failed, suspect timeout reached (2 peer confirmations)":                   "x: declared-failed the member did not refute the suspicion; confirmed by other members: 2",
		"[WARN] memberlist: Refuting a suspect message (from: y (z))":                                              ": refuted suspected by y (z)",
		"[WARN] memberlist: Refuting a dead message (from: y)":                                                     ": refuted declared failed by y",
		"[WARN] memberlist: Refuting an alive message for 'me' (1.2.3.4:5) meta:([] VS []), vsn:([] VS [])":        ": refuted another agent",
		"[INFO] memberlist: Updating address for left or failed node x from 1.2.3.4:5 to 1.2.3.5:6":                "x: address from 1.2.3.4:5 to 1.2.3.5:6",
		"[ERR] memberlist: Conflicting address for x. Mine: 1.2.3.4:5 Theirs: 1.2.3.5:6 Old state: 0":              "x: conflict known at 1.2.3.4:5 Theirs: 1.2.3.5:6 Old state: 0",
		"[ERR] memberlist: Failed to send gossip to 1.2.3.4:5: no route":                                           "",
		"[INFO] memberlist: Suspect ":            "",
		"Suspect x has failed, no acks received": "",
		"":                                       "",
	} {
		var out bytes.Buffer
		var got, suspecting string
		l := memberlistLog{&out, func(e Evidence) { got = e.Member + ": " + e.Kind + " " + e.Text }, func(by string) { suspecting = by }, nil}
		if n, err := l.Write([]byte(line + "\n")); n != len(line)+1 || err != nil || out.String() != line+"\n" {
			t.Errorf("%q: passed on %q, %d, %v", line, out.String(), n, err)
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q\ngot  %q\nwant %q", line, got, want)
		}
		if by := map[bool]string{true: "y (z)"}[strings.Contains(line, "a suspect message")]; suspecting != by {
			t.Errorf("%q: suspected by %q, want %q", line, suspecting, by)
		}
	}
}

// TestMemberlistMessages: the messages are still in the source of memberlist.
func TestMemberlistMessages(t *testing.T) {
	t.Parallel()
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/hashicorp/memberlist").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatal("no source of memberlist", err)
	}
	var source []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	for _, m := range logMessages {
		if text := "memberlist: " + m.head + "%s" + m.tail; !bytes.Contains(source, []byte(text)) {
			t.Errorf("memberlist does not log %q", text)
		}
	}
	if !bytes.Contains(source, []byte("ignoring alive message for '%s'")) {
		t.Error("memberlist has another message about members that are ignored")
	}
}

func FuzzMemberlistLog(f *testing.F) {
	f.Add("Marking x as failed, suspect timeout reached (2 peer confirmations)")
	f.Add("Refuting a suspect message (from: )")
	f.Fuzz(func(_ *testing.T, text string) { parseMessage(text) })
}
