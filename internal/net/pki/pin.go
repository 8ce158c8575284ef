package pki

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"rcd/internal/text/textfile"
)

// Pin is the SHA-256 of the public key of a CA. It is not secret.
type Pin [sha256.Size]byte

func pinOf(cert *x509.Certificate) Pin { return sha256.Sum256(cert.RawSubjectPublicKeyInfo) }

// String returns the pin as 64 hexadecimal digits, the format of ParsePin.
func (p Pin) String() string { return hex.EncodeToString(p[:]) }

// MarshalText returns String, for JSON and YAML.
func (p Pin) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText is ParsePin, for JSON and YAML.
func (p *Pin) UnmarshalText(text []byte) (err error) {
	*p, err = ParsePin(string(text))
	return err
}

// ParsePin parses a pin.
func ParsePin(text string) (p Pin, err error) {
	raw, err := hex.DecodeString(textfile.Pasted(text))
	if err != nil || len(raw) != len(p) {
		return p, fmt.Errorf("invalid CA pin %q; it has 64 hexadecimal digits, see: rc ca --pin", text)
	}
	return Pin(raw), nil
}

// Config returns the configuration for connections to the controllers of the cluster with this pin.
// The handshake fails with ErrNotMember if the other side is not one. Names and dates are not
// checked.
func (p Pin) Config() *tls.Config { return p.Follow(func(Pin) {}) }

// Follow is Config for a client that stores its pin. After the cluster has replaced its CA, it calls
// changed with the new pin, and from then on accepts only that one.
func (p Pin) Follow(changed func(Pin)) *tls.Config {
	var mu sync.Mutex // guards p
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, // VerifyConnection replaces the check of names and dates
		VerifyConnection: func(state tls.ConnectionState) error {
			mu.Lock()
			defer mu.Unlock()
			_, issuer, err := check(state.PeerCertificates, p)
			if err == nil && issuer != p {
				p = issuer
				changed(p)
			}
			return err
		},
	}
}

// Invitation lets a person, a device host or a controller join a cluster. Its text is rcj1_ and
// base64.
type Invitation struct {
	Pin       Pin
	Addresses []string // of controllers, HOST:PORT
	Code      string   // secret, for one use
}

const (
	invitationPrefix = "rcj1_"
	checksumSize     = 4
)

// String returns the text for ParseInvitation. Addresses and code must not contain a comma.
func (v Invitation) String() string {
	body := append(v.Pin[:], strings.Join(append([]string{v.Code}, v.Addresses...), ",")...)
	sum := sha256.Sum256(body)
	return invitationPrefix + base64.RawURLEncoding.EncodeToString(append(sum[:checksumSize], body...))
}

// LoopbackOnly reports whether the invitation has only addresses that no other machine can use.
func (v Invitation) LoopbackOnly() bool {
	return len(v.Addresses) > 0 && !slices.ContainsFunc(v.Addresses, func(address string) bool {
		host, _, _ := net.SplitHostPort(address) // "" after an error
		return !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback()
	})
}

// Advice returns what to do if a machine cannot reach the addresses of the invitation.
func (v Invitation) Advice() string {
	const remedy = "start rcd serve with --advertise HOST:PORT, and create a new code"
	if v.LoopbackOnly() {
		return fmt.Sprintf("the join code has the loopback address %s, so it works only on the controller's machine; for other machines, %s", v.Addresses[0], remedy)
	}
	return "check that the controllers are running, and that no firewall blocks them; if the addresses in the join code are wrong, " + remedy
}

// ContainsInvitation reports whether a text has the beginning of an invitation, even of a damaged one.
func ContainsInvitation(text string) bool { return strings.Contains(text, invitationPrefix) }

// ErrBadInvitation means that a text is not an invitation. The message never contains the text.
var ErrBadInvitation = errors.New("the join code is incomplete or damaged; copy all of it, from rcj1_ to the end")

// ParseInvitation parses an invitation. Spaces and line breaks, which terminals and chat programs
// insert, are ignored, and so are quotes and punctuation around it. It returns
// ErrBadInvitation for any other text.
func ParseInvitation(text string) (v Invitation, err error) {
	encoded, ok := strings.CutPrefix(textfile.Pasted(strings.Join(strings.FieldsFunc(text, textfile.Blank), "")), invitationPrefix)
	raw, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if !ok || err != nil || len(raw) < checksumSize+len(v.Pin) {
		return v, ErrBadInvitation
	}
	sum, body := raw[:checksumSize], raw[checksumSize:]
	if want := sha256.Sum256(body); !bytes.Equal(sum, want[:checksumSize]) {
		return v, ErrBadInvitation
	}
	fields := strings.Split(string(body[len(v.Pin):]), ",")
	return Invitation{Pin: Pin(body[:len(v.Pin)]), Code: fields[0], Addresses: fields[1:]}, nil
}
