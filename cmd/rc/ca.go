package main

import (
	"fmt"

	"rcd/client"
	"rcd/wire"
)

type caCmd struct {
	Show   caShowCmd   `cmd:"" default:"withargs" help:"Print the certificate of the cluster, or its pin (the default)."`
	Rotate caRotateCmd `cmd:"" help:"Replace the secret and the certificate of the cluster (admin)."`
}

type caShowCmd struct {
	Pin bool `help:"Print the pin for RC_CA_PIN instead of the certificate."`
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

type caRotateCmd struct{ format }

func (v *caRotateCmd) Run(a *app, c *client.Client) error {
	ca, err := c.RotateCA(a.ctx)
	if err != nil {
		return err
	}
	a.logf("agents would reject a cluster that is restored from an earlier backup; controllers with backup_dir write a new one now, otherwise run: rc raft snapshot save FILE")
	return v.printCA(a, ca, "the cluster has a new CA with the pin "+ca.Pin+"\n")
}
