package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"flag"
)

// keySize is the length of a new key in bytes, for AES-256.
const keySize = 32

func keygenCommand() *command {
	return &command{
		name:     "keygen",
		args:     onlyOptions,
		synopsis: "Generate an encryption key",
		help:     `Generate an encryption key for 'gossip keys -install' or 'gossip agent -encrypt'.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			form := formatFlag(fs)
			return func(context.Context, []string) error {
				text := newKey()
				if *form == formatJSON {
					return c.printJSON(map[string]string{"key": text})
				}
				return c.printf("%s\n", text)
			}
		},
	}
}

func newKey() string {
	key := make([]byte, keySize)
	_, _ = rand.Read(key) // never fails (crypto/rand)
	return base64.StdEncoding.EncodeToString(key)
}
