package login

import (
	"slices"
	"sync"

	"rcd/internal/net/pki"
)

// Updater stores the changes of a cluster in its logins. Its methods may be called concurrently.
type Updater struct {
	env func(string) string

	mu        sync.Mutex // guards the fields below, and is held while the file is changed
	pin       pki.Pin
	addresses []string
}

// NewUpdater returns the updater for a client with a pin and these addresses.
func NewUpdater(env func(string) string, pin pki.Pin, addresses []string) *Updater {
	return &Updater{env: env, pin: pin, addresses: addresses}
}

// SetPin replaces the pin after the cluster has replaced its CA. With the old pin, a client would accept
// controllers that were removed before.
func (u *Updater) SetPin(pin pki.Pin) {
	u.mu.Lock()
	defer u.mu.Unlock()
	Update(u.env, u.pin, func(c *Cluster) { c.CAPin = pin.String() })
	u.pin = pin
}

// SetControllers replaces the addresses of the controllers, in the logins that have one of the previous
// addresses. The pin is not enough, because a copy that is restored from a backup has the same.
func (u *Updater) SetControllers(addresses []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pin == (pki.Pin{}) { // each login has one
		return
	}
	previous := func(address string) bool { return slices.Contains(u.addresses, address) }
	Update(u.env, u.pin, func(c *Cluster) {
		if slices.ContainsFunc(SplitAddresses(c.Addresses()), previous) {
			c.Controllers = addresses
		}
	})
	u.addresses = slices.Clone(addresses)
}
