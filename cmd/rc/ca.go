package main

import (
	"fmt"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/text/textfile"
	"rcd/wire"
)

type caCmd struct {
	Show   caShowCmd   `cmd:"" default:"withargs" help:"Print the cluster certificate or its pin (the default)."`
	Rotate caRotateCmd `cmd:"" help:"Replace the cluster secret and certificate (admin)."`
}

type caShowCmd struct {
	Pin bool `help:"Print only the certificate's pin (fingerprint), for RC_CA_PIN."`
	format
}

func (v *caShowCmd) Run(a *app, c *client.Client) error {
	ca, err := c.CA(a.ctx)
	if err != nil {
		return err
	}
	text := ca.Certificate
	if v.Pin {
		text = ca.Pin + "\n"
	}
	return v.printCA(a, ca, text)
}

func (f format) printCA(a *app, ca *wire.CA, text string) error {
	return f.show(a.stdout, ca, ca.Pin, func() error {
		_, err := fmt.Fprint(a.stdout, text)
		return err
	})
}

type caRotateCmd struct {
	KeyFile string `placeholder:"FILE" help:"Read the new cluster secret from this file. Default: a random secret."`
	format
}

func (v *caRotateCmd) Run(a *app, c *client.Client) error {
	if a.given("key-file") {
		return v.toKey(a, c)
	}
	ca, err := c.RotateCA(a.ctx)
	if err != nil {
		return err
	}
	if ca.KeyStale {
		a.logf("the cluster_key (RCD_CLUSTER_KEY) in your configuration is now stale, and cannot add a controller; to set a new key, run: rc ca rotate --key-file FILE")
	}
	return v.report(a, ca)
}

// toKey rotates to the key in KeyFile.
func (v *caRotateCmd) toKey(a *app, c *client.Client) error {
	data, err := textfile.ReadFile(v.KeyFile, textfile.MaxSize)
	if err != nil {
		return &failure.Usage{Text: "--key-file: " + err.Error()}
	}
	key := textfile.UTF8(data)
	if err := textfile.Check(key, 1); err != nil {
		return &failure.Usage{Text: fmt.Sprintf("--key-file: %s: %v", v.KeyFile, err)}
	}
	key = strings.TrimSpace(key)
	if strings.ContainsFunc(key, textfile.Blank) || strings.HasPrefix(key, "RCD_CLUSTER_KEY=") {
		return &failure.Usage{Text: fmt.Sprintf("%q contains more than a key; write only the key into it", v.KeyFile)}
	}
	before, err := c.CA(a.ctx)
	if err != nil {
		return err
	}
	ca, err := c.RotateCATo(a.ctx, key)
	if err != nil {
		return err
	}
	if ca.Pin == before.Pin {
		return v.printCA(a, ca, "the cluster already has this key, and keeps the CA with the pin "+ca.Pin+"\n")
	}
	a.logf("before you add a controller, update cluster_key (RCD_CLUSTER_KEY) and ca_pin (RC_CA_PIN) in your configuration")
	return v.report(a, ca)
}

func (v *caRotateCmd) report(a *app, ca *wire.CA) error {
	a.logf("callers of services and other programs that trust the old certificate need the new one; get it with: rc ca show")
	a.logf("agents would reject a cluster that is restored from an earlier backup; controllers with backup_dir write a new one now, otherwise run: rc raft snapshot save FILE")
	return v.printCA(a, ca, "the cluster has a new CA with the pin "+ca.Pin+"\n")
}
