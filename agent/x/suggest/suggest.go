// Package suggest builds each command of gossip and gossip-lbsync that a message suggests, so that
// users can copy it as it is.
//
// A command gets sudo if a local user without a token may not run it. There are two exceptions:
// Windows has no sudo, and a user who has just made a change without sudo needs none.
package suggest

import (
	"runtime"
	"slices"
	"strings"
)

// User is the user who reads a suggestion. The zero value is any user of Linux or macOS.
type User struct{ withoutSudo bool }

// On returns any user of a system, by its value of runtime.GOOS.
func On(goos string) User { return User{withoutSudo: goos == "windows"} }

// After returns the user who has just run a command that requires privileges. sudoUser is the variable
// SUDO_USER of that command. Without it, the user is root, is in admin_group, or has a token. sudo
// would drop the variable with the token.
func After(sudoUser string) User { return User{withoutSudo: sudoUser == ""} }

// Command returns a command for any user of this system: see [User.Command].
func Command(start string, args ...string) string { return On(runtime.GOOS).Command(start, args...) }

// Command returns a command line, without quotes around it. start must be a literal with the program
// and its command, such as "gossip kv thaw", so that tests can parse it. The caller quotes the other
// arguments for the shell.
func (u User) Command(start string, args ...string) string {
	line := strings.Join(append([]string{start}, args...), " ")
	if u.withoutSudo || !requiresPrivileges(line) {
		return line
	}
	return "sudo " + line
}

// unprivileged are the commands that work with default_level = "discover", or without an agent.
// "deploy NAME" and "kv status" are not listed, because they then hide the output of handlers.
var unprivileged = []string{
	"gossip agent", "gossip dns", "gossip doctor", "gossip failover check", "gossip failover list",
	"gossip help", "gossip info", "gossip keygen", "gossip keys init", "gossip kv ls", "gossip kv verify",
	"gossip members", "gossip rollout ls", "gossip rollout status", "gossip service keygen",
	"gossip service ls", "gossip sites", "gossip status", "gossip why", "gossip-lbsync help",
}

// privilegedForms are the exceptions among the commands in unprivileged.
var privilegedForms = []string{
	"gossip dns follow", "gossip doctor -report", "gossip members rm", "gossip sites accept", "gossip sites rm",
}

func requiresPrivileges(line string) bool {
	// With -no-start, init and join only write files, into a folder that the user chooses.
	words := strings.Fields(line)
	if slices.Contains(words, "-h") || slices.Contains(words, "-no-start") {
		return false
	}

	startsWith := func(command string) bool { return strings.HasPrefix(line+" ", command+" ") }
	return slices.ContainsFunc(privilegedForms, startsWith) || !slices.ContainsFunc(unprivileged, startsWith)
}
