package login

import (
	"sync"

	"rcd/internal/pki"
)

// Updater stores the changes of a cluster in its logins. Its methods may be called concurrently.
type Updater struct {
	env func(string) string

	mu  sync.Mutex // guards pin, and is held while the file is changed
	pin pki.Pin
}

// NewUpdater returns the updater of the logins with a pin.
func NewUpdater(env func(string) string, pin pki.Pin) *Updater { return &Updater{env: env, pin: pin} }

// SetPin replaces the pin after the cluster has replaced its CA. With the old pin, a client would accept
// controllers that were removed before.
func (u *Updater) SetPin(pin pki.Pin) {
	u.mu.Lock()
	defer u.mu.Unlock()
	Update(u.env, u.pin, func(c *Cluster) { c.CAPin = pin.String() })
	u.pin = pin
}

// SetControllers replaces the addresses of the controllers.
func (u *Updater) SetControllers(addresses []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.pin != (pki.Pin{}) { // each login has one
		Update(u.env, u.pin, func(c *Cluster) { c.Controllers = addresses })
	}
}
