package cli

// This file has only the advice that differs between systems. rpc.go has that for a failed
// connection or a refused token.

// Hints are the parts of messages that depend on the operating system.
type Hints struct {
	init, Join       string // commands, without their argument
	JoinAfterNoStart string // replaces Join in the output of 'init -no-start'
	Input            string // between Join and the invitation
	start            string // how to start an agent that is set up
	// Sudo and adminGroup precede the advice to use a token.
	Sudo, adminGroup string
}

// HintsFor returns the hints for a value of runtime.GOOS. Only on Linux does the agent recognize root
// and admin_group. On Windows and macOS, administrators can read the local token of the service.
func HintsFor(goos string) Hints {
	const joinWithFiles = "gossip join -no-start -config-dir DIR"
	switch goos {
	case "linux":
		return Hints{
			init:             "sudo gossip init",
			Join:             "sudo gossip join",
			JoinAfterNoStart: "sudo gossip join",
			Input:            " - <<< ",
			start:            "start the service gossip",
			Sudo:             "sudo, or ",
			adminGroup:       "try sudo, or join the admin_group of the agent and log in again; otherwise ",
		}
	case "darwin":
		return Hints{
			init:             "sudo gossip init -service",
			Join:             "sudo gossip join -service",
			JoinAfterNoStart: joinWithFiles,
			Input:            " - <<< ",
			start:            "start its agent or the launchd job gossip",
			Sudo:             "sudo, or ",
			adminGroup:       "if this host was set up with -service, use sudo; otherwise ",
		}
	case "windows":
		return Hints{
			init:             "gossip init -service",
			Join:             "gossip join -service",
			JoinAfterNoStart: joinWithFiles,
			Input:            " ", // its shells have no <<<
			start:            "start its agent or the service gossip",
			Sudo:             "an administrator's terminal, or ",
			adminGroup:       "if this host was set up with -service, run the command as administrator; otherwise ",
		}
	}
	return Hints{
		init:             "gossip init -no-start -config-dir DIR",
		Join:             joinWithFiles,
		JoinAfterNoStart: joinWithFiles,
		Input:            " - <<< ",
		start:            "run 'gossip agent -config-dir DIR'",
	}
}

// SudoPrefix returns "sudo " if the user has run this command with sudo. A command that it suggests
// then needs sudo, too. A user with a token does not, and sudo would drop the variable with the token.
func (c *Env) SudoPrefix() string {
	if c.Getenv("SUDO_USER") == "" {
		return ""
	}
	return "sudo "
}

// NoAgent returns the advice for a host on which no agent answers.
func (h Hints) NoAgent() string {
	return "\nTo start a new cluster on this host:  " + h.init + " NAME\n" +
		"To join a cluster:                    " + h.Join + h.Input +
		"INVITATION  ('gossip invite' on a member prints it)\n" +
		"If this host is set up already, " + h.start + ", and read its log if that fails.\n"
}
