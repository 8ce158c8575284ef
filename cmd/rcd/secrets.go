package main

import (
	"crypto/rand"
	"fmt"

	"rcd/internal/net/pki"
)

type secretsCmd struct{}

// Help is shown by rcd secrets --help.
func (secretsCmd) Help() string {
	return `Prints environment variables for installations without join codes, such as deploy/compose.yaml:
  RCD_CLUSTER_KEY   for all controllers
  RC_AGENT_TOKEN    for all controllers, as RC_TOKENS=TOKEN:agent, and for
                    agents, as RC_TOKEN=TOKEN
  RC_CA_PIN         for agents and rc; it is not secret

Each run generates new secrets. Nothing is stored.

Example:
  (umask 077; rcd secrets > .env)`
}

func (secretsCmd) Run(s *session) error {
	key, token := rand.Text()+rand.Text(), rand.Text()
	authority, err := pki.NewAuthority(key)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(s.stdout, "RCD_CLUSTER_KEY=%s\nRC_AGENT_TOKEN=%s\nRC_CA_PIN=%s\n", key, token, authority.Pin())
	return err
}
