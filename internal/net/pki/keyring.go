package pki

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"time"
)

// renewal is the age at which a controller replaces its certificate, because the addresses of its
// machine may have changed.
const renewal = time.Hour

// maxLinks limits the number of certificates that connect a CA to those that it has replaced: two for each.
// All are sent at the start of each connection.
const maxLinks = 100

// Keyring contains what a controller needs for its connections: its own certificate and the
// authorities that it accepts. It is safe for concurrent use.
type Keyring struct {
	node  string
	names func() []string

	mu       sync.Mutex // guards the next fields
	current  *Authority // issues the own certificate
	accepted []*Authority
	links    []*x509.Certificate // connect the current authority to those that it has replaced
	cert     *tls.Certificate
	issued   time.Time
}

// NewKeyring returns the keyring of a controller. names returns the host names and IP addresses of
// its machine; nil means none.
func NewKeyring(node string, authority *Authority, names func() []string) *Keyring {
	if names == nil {
		names = func() []string { return nil }
	}
	return &Keyring{node: node, names: names, current: authority, accepted: []*Authority{authority}}
}

// Authority returns the current CA.
func (k *Keyring) Authority() *Authority {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.current
}

// Server returns the configuration of a listener. It requests no certificates.
func (k *Keyring) Server() *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		GetCertificate:         func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return k.certificate() },
		SessionTicketsDisabled: true, // a ticket would outlive a change of the authority
	}
}

// Client returns the configuration for connections to other controllers.
func (k *Keyring) Client() *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return k.certificate() },
		InsecureSkipVerify:   true, // VerifyConnection replaces the check of names and dates
		VerifyConnection: func(state tls.ConnectionState) error {
			_, err := k.Controller(state)
			return err
		},
	}
}

// Controller returns the ID of the controller on the other side of a connection, or ErrNotMember.
func (k *Keyring) Controller(state tls.ConnectionState) (node string, err error) {
	k.mu.Lock()
	var pins []Pin
	for _, a := range k.accepted {
		pins = append(pins, a.Pin())
	}
	k.mu.Unlock()
	node, _, err = check(state.PeerCertificates, pins...)
	return node, err
}

// Accept makes the keyring accept the certificates of another authority, too.
func (k *Keyring) Accept(a *Authority) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.Contains(k.accepted, a) {
		k.accepted = append(k.accepted, a)
	}
}

// Replace makes a the current authority. The previous one is accepted until Revoke. Clients that
// know its pin can connect until the CA has been replaced 50 times, if the links are kept; they are public.
func (k *Keyring) Replace(a *Authority) error {
	k.Accept(a)
	k.mu.Lock()
	defer k.mu.Unlock()
	if a == k.current {
		return nil
	}
	link, err := sign(a.cert, k.current.cert, &a.key.PublicKey, k.current.key)
	if err != nil {
		return fmt.Errorf("replace the cluster CA: %w", err)
	}
	k.links = append([]*x509.Certificate{link, k.current.cert}, k.links...)
	k.links = k.links[:min(len(k.links), maxLinks)]
	k.current, k.cert = a, nil
	return nil
}

// Revoke stops accepting every authority but the current one.
func (k *Keyring) Revoke() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.accepted = []*Authority{k.current}
}

// Links returns the certificates that Replace has created, in DER.
func (k *Keyring) Links() (links [][]byte) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, link := range k.links {
		links = append(links, link.Raw)
	}
	return links
}

// SetLinks sets the result of Links of an earlier process.
func (k *Keyring) SetLinks(links [][]byte) error {
	var certs []*x509.Certificate
	for _, der := range links {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return fmt.Errorf("read the certificates of replaced CAs: %w", err)
		}
		certs = append(certs, cert)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.links, k.cert = certs[:min(len(certs), maxLinks)], nil
	return nil
}

// certificate returns the certificate of the controller. It issues a new one if necessary.
func (k *Keyring) certificate() (*tls.Certificate, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.cert != nil && time.Since(k.issued) < renewal {
		return k.cert, nil
	}
	cert, err := k.current.issue(k.node, k.names())
	if err != nil {
		return nil, err
	}
	for _, link := range k.links {
		cert.Certificate = append(cert.Certificate, link.Raw)
	}
	k.cert, k.issued = cert, time.Now()
	return cert, nil
}

// InLinks reports whether a is one of the authorities in the result of Keyring.Links.
func (a *Authority) InLinks(links [][]byte) bool {
	return slices.ContainsFunc(links, func(link []byte) bool {
		cert, err := x509.ParseCertificate(link)
		return err == nil && pinOf(cert) == a.Pin()
	})
}
