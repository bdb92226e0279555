package config

import (
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/textfile"
)

// InvitationVariable is the environment variable with the text of an invitation.
const InvitationVariable = "GOSSIP_INVITATION"

// KeyringName is the name of the keyring file of an invited agent in data_dir.
const KeyringName = "keyring"

// Invited reports whether the agent has an invitation.
func Invited(c Config) bool { return c.InvitationFile != "" || c.Invitation != "" }

// Accept reads the invitation, and returns it with the settings that follow from it: the cluster
// name, the seeds unless retry_join is set, and the keyring file for its key. It writes no file.
// Without an invitation, it returns c and nil.
func Accept(c Config) (Config, *invitation.Invitation, error) {
	if !Invited(c) {
		return c, nil, nil
	}

	inv, err := readInvitation(c)
	switch {
	case err != nil:
		return c, nil, err
	case c.Cluster != "" && c.Cluster != inv.Cluster:
		return c, nil, fmt.Errorf("the invitation is for the cluster %q, but the setting cluster is %q; remove that setting",
			inv.Cluster, c.Cluster)
	}

	c.Cluster = inv.Cluster
	if len(c.RetryJoin) == 0 {
		c.RetryJoin = slices.Clone(inv.Seeds)
	}

	switch {
	case c.KeyringFile != "": // the user has chosen the file
	case c.DataDir != "":
		c.KeyringFile = filepath.Join(c.DataDir, KeyringName)
	default: // there is no place for a file, so the key stays in memory
		c.EncryptKey = Secret(base64.StdEncoding.EncodeToString(inv.Key))
	}
	return c, &inv, nil
}

// readInvitation parses the invitation from invitation_file if that is set, and otherwise from the
// environment variable. Errors name the source.
func readInvitation(c Config) (invitation.Invitation, error) {
	text := string(c.Invitation)
	source := InvitationVariable
	if c.InvitationFile != "" {
		data, err := textfile.ReadFile(c.InvitationFile)
		if err != nil {
			return invitation.Invitation{}, fmt.Errorf("invitation_file: %w", err)
		}
		text = string(data)
		source = "invitation_file " + c.InvitationFile
	}

	inv, err := invitation.Parse(text)
	if err == nil {
		err = checkSeeds(inv.Seeds)
	}
	if err != nil {
		return inv, fmt.Errorf("%s: %w", source, err)
	}
	return inv, nil
}

func checkInvitationFile(value any) error {
	if invitation.Is(filepath.Base(value.(string))) {
		return errors.New("this is an invitation, not the name of a file; put it into a file, or into " + InvitationVariable)
	}
	return nil
}

func (c *Config) validateInvitation() error {
	switch {
	case c.InvitationFile != "" && c.Invitation != "":
		return errors.New("there are two invitations (drop invitation_file or " + InvitationVariable + ")")
	case Invited(*c) && c.EncryptKey != "":
		return errors.New("an invitation has the encryption key (drop encrypt_key)")
	}
	return nil
}
