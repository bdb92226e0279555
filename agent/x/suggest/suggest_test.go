package suggest

import "testing"

func TestSudo(t *testing.T) {
	t.Parallel()
	for line, privileged := range map[string]bool{
		"gossip kv thaw":             true,
		"gossip leave":               true,
		"gossip kv put KEY -":        true,
		"gossip kv history":          true,
		"gossip kv status KEY":       true,
		"gossip deploy web":          true,
		"gossip doctor -report FILE": true,
		"gossip sites rm":            true,
		"gossip keys ls":             true,
		"gossip join":                true,
		"gossip-lbsync status":       true,
		"gossip statuses":            true, // only whole words match
		"gossip status":              false,
		"gossip doctor web-1":        false,
		"gossip sites":               false,
		"gossip keys init FILE":      false,
		"gossip kv put -h":           false,
		"gossip join -no-start":      false,
		"gossip-lbsync help init":    false,
	} {
		for name, tt := range map[string]struct {
			user User
			sudo bool
		}{
			"Linux":                {On("linux"), privileged},
			"macOS":                {On("darwin"), privileged},
			"Windows":              {On("windows"), false},
			"after sudo":           {After("admin"), privileged},
			"after a token's call": {After(""), false},
		} {
			want := line
			if tt.sudo {
				want = "sudo " + line
			}
			if got := tt.user.Command(line); got != want {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

func TestArguments(t *testing.T) {
	t.Parallel()
	const want = "sudo gossip deploy web -undo"
	if got := On("linux").Command("gossip deploy", "web", "-undo"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
