package reconcile

import (
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
)

// PasswordRemedy repairs a file of twemproxy in which all users can read a password.
const PasswordRemedy = "run `sudo chgrp nutcracker` and `sudo chmod 640` on that file; gossip-lbsync keeps both"

// Leak is a part of a load balancer's files that gives clients or local users more access than
// intended. The cluster sees only a warning, because the load balancer works, and an upgrade must
// not stop the scripts that wait for 'gossip status'.
type Leak struct {
	Target string `json:"target"`
	Text   string `json:"text"` // continues a sentence that begins with the name of the target
	Remedy string `json:"remedy"`
}

// String returns the leak and its remedy as one line.
func (l Leak) String() string { return l.Target + " " + l.Text + "; " + l.Remedy }

// leakWarning describes the first leak, because the agent keeps one warning for each target.
func leakWarning(leaks []Leak) api.BalancerProblem {
	p := api.BalancerProblem{Level: api.LevelWarn, Code: codeLeak, Text: leaks[0].Text, Remedy: leaks[0].Remedy}
	if len(leaks) > 1 {
		p.Text += fmt.Sprintf(" (`%s` lists all %d leaks)",
			suggest.Command("gossip-lbsync status"), len(leaks))
	}
	return p
}
