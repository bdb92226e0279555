package main

// hints are the parts of messages that depend on the operating system.
type hints struct {
	init, join string // commands, without their argument
	input      string // between join and the invitation
	start      string // how to start an agent that is set up
	// sudo and adminGroup precede the advice to use a token.
	sudo, adminGroup string
}

// hintsFor returns the hints for a value of runtime.GOOS. Only on Linux do init and join start the
// agent, and only there does the agent recognize root and admin_group.
func hintsFor(goos string) hints {
	if goos == "linux" {
		return hints{
			init:       "sudo gossip init",
			join:       "sudo gossip join",
			input:      " - <<< ",
			start:      "start the service gossip",
			sudo:       "sudo, or ",
			adminGroup: "if the agent has admin_group, use sudo, or join that group and log in again; otherwise ",
		}
	}

	h := hints{
		init:  "gossip init -no-start -config-dir DIR",
		join:  "gossip join -no-start -config-dir DIR",
		input: " - <<< ",
		start: "run 'gossip agent -config-dir DIR'",
	}
	if goos == "windows" {
		h.input = " " // its shells have no <<<
	}
	return h
}

func (h hints) noAgent() string {
	return "\nTo start a new cluster on this host:  " + h.init + " NAME\n" +
		"To join a cluster:                    " + h.join + h.input +
		"INVITATION  ('gossip invite' on a member prints it)\n" +
		"If this host is set up already, " + h.start + ", and read its log if that fails.\n"
}
