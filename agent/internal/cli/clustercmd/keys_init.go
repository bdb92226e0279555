package clustercmd

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"strings"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/textfile"
)

func keysInitCommand() *cli.Command {
	return &cli.Command{
		Name:     "keys init",
		Args:     "[options] FILE",
		Synopsis: "Create a keyring file",
		Help: `Create a keyring file with one key, for 'gossip agent -keyring-file'. An existing file is not
changed.

All members need the same key. Create the file once and copy it to every host, or use the same
-key on each host. Only the user who runs this command can read the file. The agent must be able
to read and write it, because it saves later changes of the keys there.

If the members already have a key (-encrypt, encrypt_key), use it as -key. Then restart each agent
with -keyring-file instead of -encrypt.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			key := fs.String("key", "", "`KEY`: key for the file, or - to read it from standard input (default: a new key)")
			return func(_ context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return cli.Usagef("name one file")
				}
				return initKeyring(c, args[0], *key)
			}
		},
	}
}

// initKeyring creates a keyring file with one key, unless the file exists. If key is "", it
// generates one; if it is "-", it reads it from standard input.
func initKeyring(c *cli.Env, path, key string) error {
	switch key {
	case "":
		key = newKey()
	case "-":
		text, err := textfile.Read(c.Stdin, textfile.MaxSize)
		if err != nil {
			return cli.Failed("Error reading the key", err)
		}
		key = strings.TrimSpace(string(text))
	}

	if key == "" {
		return cli.Failed("Error creating keyring file", errors.New("the key on standard input is empty"))
	}
	// Validate the key as an agent would.
	cfg := config.Config{EncryptKey: config.Secret(key)}
	if _, err := cfg.SecretKey(); err != nil {
		return cli.Failed("Error creating keyring file", err)
	}

	text, err := json.MarshalIndent([]string{key}, "", "  ")
	if err != nil {
		return err
	}
	safefile.RemoveLeftovers(path)
	err = safefile.Create(path, text, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return cli.Failed("Error creating keyring file", fmt.Errorf("%s exists already, and was not changed", path))
	}
	if err != nil {
		return cli.Failed("Error creating keyring file", err)
	}
	return c.Printf("==> Created %s. Copy it to every host and start all agents with -keyring-file.\n", path)
}
