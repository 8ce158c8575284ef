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

// Help is shown by rc ca --help.
func (caCmd) Help() string {
	return `Controllers identify themselves with certificates that the certificate authority (CA) of the cluster has signed. Clients recognize the CA by its pin.

Examples:

    rc ca > ca.pem
    rc ca --pin
    rc ca rotate`
}

type caShowCmd struct {
	Pin bool `help:"Print the pin for RC_CA_PIN instead of the certificate."`
	format
}

// Help is shown by rc ca show --help.
func (caShowCmd) Help() string {
	return `Programs that do not support pins, such as curl, can use the certificate to check the controllers. Neither the certificate nor the pin is secret.

Examples:

    rc ca show > ca.pem
    SSL_CERT_FILE=ca.pem curl https://10.0.0.1:7400/readyz`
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

// Help is shown by rc ca rotate --help.
func (caRotateCmd) Help() string {
	return `Creates a new secret and a new certificate on all controllers, without a restart. Run it after you have removed a controller, because that one still knows the old secret. All controllers must respond. Agents and people stay connected, and the pin in a configuration stays valid until the CA has been replaced 50 times. The new secret replaces RCD_CLUSTER_KEY. Make a new backup afterwards, unless the controllers have a backup_dir.

Example:

    rc ca rotate`
}

func (v *caRotateCmd) Run(a *app, c *client.Client) error {
	ca, err := c.RotateCA(a.ctx)
	if err != nil {
		return err
	}
	a.logf("agents would reject a cluster that is restored from an earlier backup; controllers with backup_dir write a new one now, otherwise run: rc raft snapshot save FILE")
	return v.printCA(a, ca, "the cluster has a new CA with the pin "+ca.Pin+"\n")
}
