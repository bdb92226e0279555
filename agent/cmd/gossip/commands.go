package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/flags"
)

// task is a heading of 'gossip help' with its commands.
type task struct {
	title    string
	commands []*command
}

// tasks returns all commands in the order of the help. The first three tasks have those of the guide.
func tasks() []task {
	return []task{
		{"Get started", []*command{initCommand(), joinCommand(), inviteCommand(), serviceCommand()}},
		{"Deploy and watch", []*command{deployCommand(), statusCommand(), whyCommand(), doctorCommand()}},
		{"Operate", []*command{tokenCommand(), kvCommand(), forceLeaveCommand(), keysCommand(), backupCommand(), restoreCommand()}},
		{"Find services", []*command{resolveCommand(), dnsCommand()}},
		{"Run handlers", []*command{rolloutCommand(), eventCommand(), queryCommand()}},
		{"Manage members", []*command{
			membersCommand(), tagsCommand(), agentCommand(), reloadCommand(), leaveCommand(), clusterCommand(), keygenCommand(),
		}},
		{"Examine an agent", []*command{monitorCommand(), infoCommand(), reachabilityCommand(), rttCommand()}},
		{"Connect sites", []*command{sitesCommand(), failoverCommand()}},
		{"About this program", []*command{helpCommand(), completionCommand(), versionCommand()}},
	}
}

// commands returns the commands of the first level.
func commands() (all []*command) {
	for _, t := range tasks() {
		all = append(all, t.commands...)
	}
	return all
}

// longNames work wherever the short ones do.
var longNames = map[string]string{"ls": "list", "rm": "delete"}

// lastName returns the name without that of the parent.
func (cmd *command) lastName() string { return cmd.name[strings.LastIndex(cmd.name, " ")+1:] }

// spellings returns the words that select the command. The help lists the first.
func (cmd *command) spellings() []string {
	words := []string{cmd.lastName(), longNames[cmd.lastName()], cmd.formerName}
	return slices.DeleteFunc(words, func(word string) bool { return word == "" })
}

// spelled returns the full name with another last word.
func (cmd *command) spelled(word string) string {
	return strings.TrimSuffix(cmd.name, cmd.lastName()) + word
}

// find returns the command that a word selects in a list, or nil. It is named by that word, so that
// messages repeat what the user has typed.
func find(list []*command, word string) *command {
	for _, cmd := range list {
		if slices.Contains(cmd.spellings(), word) {
			found := *cmd
			found.listedName = cmd.name
			found.name = cmd.spelled(word)
			return &found
		}
	}
	return nil
}

// suggestCommand returns the end of a message about a word that selects nothing in a list. It also
// finds a subcommand whose parent is missing, as in "gossip drain".
func suggestCommand(list []*command, word string) string {
	var names, below []string
	for _, cmd := range list {
		names = append(names, cmd.spellings()...)
		if sub := find(cmd.subs, word); sub != nil {
			below = append(below, fmt.Sprintf("%q", sub.name))
		}
	}
	if len(below) > 0 {
		return "; did you mean " + strings.Join(below, " or ") + "?"
	}
	return flags.Suggest(word, names)
}

// unknownCommandText describes a word that selects nothing in a list. parent is "" for the first
// level.
func unknownCommandText(parent string, list []*command, word string) string {
	return fmt.Sprintf("there is no command %q%s", strings.TrimSpace(parent+" "+word), suggestCommand(list, word))
}

// asList returns the subcommand ls for a command that lists by itself.
func asList(cmd *command, synopsis string) *command {
	list := *cmd
	list.name = cmd.name + " ls"
	list.synopsis = synopsis
	list.subs = nil
	return &list
}
