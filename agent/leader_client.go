package agent

import (
	"errors"
	"slices"

	"rcd/agent/transfer"
	"rcd/client"
	"rcd/internal/files/bundle"
	"rcd/wire"
)

func (a *agent) dialControllers() (transfer.Controllers, error) { return a.newClient() }

// dataAddresses returns the addresses of the controllers in the order in which a host uses them after the leader.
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

// newClient returns a client for the controllers that are known now. It begins with the leader, which has each
// upload first, and without which a follower cannot respond.
func (a *agent) newClient() (*client.Client, error) {
	addresses := dataAddresses(a.config.Host, a.config.Controllers, a.state.Cluster().Controllers)
	if contact := a.contact(); contact != "" {
		addresses = slices.Insert(addresses, 0, contact)
	}
	return a.clientFor(addresses)
}

// dialFollower returns a client for the controllers that can take some work from the leader.
func (a *agent) dialFollower() (transfer.Controllers, error) {
	contact := a.contact()
	others := slices.DeleteFunc(slices.Clone(a.state.Cluster().Controllers), func(c wire.Controller) bool { return c.TieBreaker || c.Addr == contact })
	return a.clientFor(dataAddresses(a.config.Host, nil, others))
}

func (a *agent) contact() string {
	if link := a.attached.Load(); link != nil {
		return link.Contact()
	}
	return ""
}

func (a *agent) clientFor(addresses []string) (*client.Client, error) {
	if len(addresses) == 0 { // the client would use its default
		return nil, errors.New("no controller is known")
	}
	return client.New(client.Options{
		Controllers: addresses[:min(len(addresses), maxAddresses)], Pin: *a.pin.Load(), Token: a.config.Token, Dial: a.deps.Dial,
		RetryTimeout: fetchRetry, LongRetryTimeout: fetchRetry,
	})
}
