package adminkey

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"rcd/internal/disk/durable"
	"rcd/internal/net/dial"
	"rcd/internal/net/localsock"
	"rcd/internal/net/mux"
	"rcd/internal/net/pki"
)

// File is the name of the file in the data directory of a controller.
const File = localsock.KeyFile

// Key is the contents of the file. Fields can be added, but not changed.
type Key struct {
	Controller   mux.Identity `json:"controller"`
	Own          string       `json:"own"`    // address of the controller, for use on its machine
	Others       []string     `json:"others"` // addresses of the other controllers
	Pin          string       `json:"ca_pin"`
	Certificates [][]byte     `json:"certificates"` // DER
	Private      []byte       `json:"private_key"`  // PKCS #8
}

// Read returns the key in a data directory.
func Read(dir string) (Key, error) {
	var k Key
	data, err := os.ReadFile(filepath.Join(dir, File))
	if err == nil {
		err = json.Unmarshal(data, &k)
	}
	if err != nil {
		return Key{}, fmt.Errorf("read the key for other controllers: %w", err)
	}
	return k, nil
}

// Fits reports whether the key is that of a controller with this identity, CA and addresses.
func (k Key) Fits(self mux.Identity, ca *pki.Authority, own string, others []string) bool {
	return k.Controller == self && k.Own == own && slices.Equal(k.Others, others) && k.Pin == ca.Pin().String()
}

// Write stores a new key in a data directory and returns it. After an error, the former one remains.
func Write(dir string, self mux.Identity, ca *pki.Authority, own string, others []string) (Key, error) {
	cert, err := ca.Issue(self.NodeID)
	if err != nil {
		return Key{}, err
	}
	k := Key{Controller: self, Own: own, Others: others, Pin: ca.Pin().String(), Certificates: cert.Certificate}
	if k.Private, err = x509.MarshalPKCS8PrivateKey(cert.PrivateKey); err != nil {
		return Key{}, err
	}
	return k, durable.WriteJSON(filepath.Join(dir, File), k, 0o600)
}

// Dial connects to the API of the controller at an address, as an administrator with the name of the
// current user.
func (k Key) Dial(ctx context.Context, address string) (net.Conn, error) {
	pin, err := pki.ParsePin(k.Pin)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", File, err)
	}
	private, err := x509.ParsePKCS8PrivateKey(k.Private)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", File, err)
	}
	config := pin.Follow(func(pki.Pin) {})
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &tls.Certificate{Certificate: k.Certificates, PrivateKey: private}, nil
	}
	d := mux.Dialer{Self: func() mux.Identity { return k.Controller }, TLS: config, Token: UserName(), DialContext: new(dial.Dialer).DialContext}
	conn, err := d.Dial(ctx, address, mux.Admin)
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		return nil, failed // as for any other address
	}
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// UserName returns the name under which the user of this process is an administrator.
func UserName() string {
	if os.Geteuid() == 0 {
		return "root"
	}
	id := strconv.Itoa(os.Geteuid())
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}
