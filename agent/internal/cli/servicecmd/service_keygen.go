package servicecmd

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/x/safefile"
)

func serviceKeygenCommand() *cli.Command {
	return &cli.Command{
		Name:     "service keygen",
		Args:     "[options] NAME",
		Synopsis: "Create the keys for releases with files",
		Help: `Write NAME.deploy-key and NAME.host-key into the current directory. The command needs no agent,
and overwrites no file.

The deploy key signs and encrypts the files of 'gossip deploy -files', so it gives root access to the
hosts of the service. The host key can only verify and read them. Give it to 'gossip service init'.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			form := cli.FormatFlag(fs)
			return func(_ context.Context, args []string) error {
				if len(args) != 1 {
					return cli.Usagef("name one service, such as web")
				}

				name := args[0]
				deploy := name + ".deploy-key"
				host := name + ".host-key"
				id, err := createKeys(name, deploy, host)
				if err != nil {
					return cli.Failed("Error creating the keys", err)
				}

				value := map[string]string{
					"service":         name,
					"key":             id,
					"deploy_key_file": deploy,
					"host_key_file":   host,
				}
				text := fmt.Sprintf("Created the key %s. Keep both files secret.\n"+
					"%s is for 'gossip deploy -key-file'.\n"+
					"%s is for 'gossip service init -key-file' on each host.\n", id, deploy, host)
				return c.Print(*form, value, text)
			}
		},
	}
}

// createKeys generates a key for a service, and writes its two forms to the paths deploy and host.
// It writes both files or none.
func createKeys(service, deploy, host string) (id string, err error) {
	if err := setup.CheckServiceName(service); err != nil {
		return "", err
	}
	key, err := bundle.NewKey(service)
	if err != nil {
		return "", err
	}

	if err = safefile.Create(deploy, []byte(key.Text()), 0o600); err == nil {
		if err = safefile.Create(host, []byte(key.Host().Text()), 0o600); err != nil {
			_ = os.Remove(deploy)
		}
	}
	if errors.Is(err, os.ErrExist) {
		err = fmt.Errorf("%w; for a further key, use another directory", err)
	}
	return key.Host().ID(), err
}

// readHostKey reads the host key of a service from a file. It returns nil if path is empty.
func readHostKey(c *cli.Env, path, service string) (*bundle.HostKey, error) {
	if path == "" {
		return nil, nil
	}
	data, err := c.ReadKeyFile(path)
	if err != nil {
		return nil, err
	}
	key, err := bundle.ReadHostKey(bytes.NewReader(data), service)
	if err != nil {
		return nil, fmt.Errorf("cannot use the key in %s: %w", cli.InputName(path), err)
	}
	return &key, nil
}
