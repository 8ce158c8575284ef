package agent

import (
	"errors"
	"slices"

	"rcd/agent/internal/transfer"
	"rcd/client"
	"rcd/internal/bundle"
	"rcd/wire"
)

func (a *agent) dialControllers() (transfer.Controllers, error) { return a.newClient() }

// dataAddresses returns the addresses of the controllers in the order in which a host uses them for files.
func dataAddresses(host string, configured []string, known []wire.Controller) []string {
	addresses := slices.Clone(configured)
	var last []string
	for _, c := range known {
		if c.TieBreaker {
			last = append(last, c.Addr)
		} else if !slices.Contains(addresses, c.Addr) {
			addresses = append(addresses, c.Addr)
		}
	}
	addresses = slices.DeleteFunc(addresses, func(a string) bool { return slices.Contains(last, a) })
	// Hosts begin at different controllers, so that they share the work.
	first := int(bundle.SumOf([]byte(host))[0]) % max(len(addresses), 1)
	return slices.Concat(addresses[first:], addresses[:first], last)
}

// newClient returns a client for the controllers that are known now.
func (a *agent) newClient() (*client.Client, error) {
	addresses := dataAddresses(a.config.Host, a.config.Controllers, a.state.Cluster().Controllers)
	if len(addresses) == 0 { // the client would use its default
		return nil, errors.New("no controller is known")
	}
	return client.New(client.Options{
		Controllers: addresses[:min(len(addresses), maxAddresses)], Pin: *a.pin.Load(), Token: a.config.Token, Dial: a.deps.Dial,
		RetryTimeout: fetchRetry, LongRetryTimeout: fetchRetry,
	})
}
