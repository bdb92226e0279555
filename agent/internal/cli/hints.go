package cli

import "github.com/gossip/gossip/agent/x/suggest"

// This file has only the advice that differs between systems. rpc.go has that for a failed
// connection or a refused token.

// Hints are the parts of messages that depend on the operating system.
type Hints struct {
	user             suggest.User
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
	user := suggest.On(goos)
	joinWithFiles := user.Command("gossip join -no-start -config-dir DIR")
	switch goos {
	case "linux":
		return Hints{
			user:             user,
			init:             user.Command("gossip init"),
			Join:             user.Command("gossip join"),
			JoinAfterNoStart: user.Command("gossip join"),
			Input:            " - <<< ",
			start:            "start the service gossip",
			Sudo:             "sudo, or ",
			adminGroup:       "try sudo, or join the admin_group of the agent and log in again; otherwise ",
		}
	case "darwin":
		return Hints{
			user:             user,
			init:             user.Command("gossip init -service"),
			Join:             user.Command("gossip join -service"),
			JoinAfterNoStart: joinWithFiles,
			Input:            " - <<< ",
			start:            "start its agent or the launchd job gossip",
			Sudo:             "sudo, or ",
			adminGroup:       "if this host was set up with -service, use sudo; otherwise ",
		}
	case "windows":
		return Hints{
			user:             user,
			init:             user.Command("gossip init -service"),
			Join:             user.Command("gossip join -service"),
			JoinAfterNoStart: joinWithFiles,
			Input:            " ", // its shells have no <<<
			start:            "start its agent or the service gossip",
			Sudo:             "an administrator's terminal, or ",
			adminGroup:       "if this host was set up with -service, run the command as administrator; otherwise ",
		}
	}

	// Other systems have no service, and their agents give root no rights.
	return Hints{
		user:             suggest.After(""),
		init:             user.Command("gossip init -no-start -config-dir DIR"),
		Join:             joinWithFiles,
		JoinAfterNoStart: joinWithFiles,
		Input:            " - <<< ",
		start:            "run '" + user.Command("gossip agent -config-dir DIR") + "'",
	}
}

// User returns the user for suggestions that follow a change which this command has made.
func (c *Env) User() suggest.User { return suggest.After(c.Getenv("SUDO_USER")) }

// NoAgent returns the advice for a host on which no agent answers.
func (h Hints) NoAgent() string {
	return "\nTo start a new cluster on this host:  " + h.init + " NAME\n" +
		"To join a cluster:                    " + h.Join + h.Input +
		"INVITATION  ('" + h.user.Command("gossip invite") + "' on a member prints it)\n" +
		"If this host is set up already, " + h.start + ", and read its log if that fails.\n"
}
