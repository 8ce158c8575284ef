package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
	"testing"
	"time"
)

const secret = "a cluster secret of 32 bytes, or more"

func authority(t *testing.T, secret string) *Authority {
	t.Helper()
	a, err := NewAuthority(secret)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// shake returns the errors of both sides of a handshake, and the ID in the server's certificate.
func shake(t *testing.T, server, client *tls.Config) (node string, err error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ended := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err == nil {
			err = tls.Server(c, server).Handshake()
			defer c.Close()
		}
		ended <- err
	}()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	conn := tls.Client(c, client)
	err = conn.Handshake()
	c.Close()
	if serverErr := <-ended; err == nil && serverErr != nil {
		err = serverErr
	}
	if certs := conn.ConnectionState().PeerCertificates; len(certs) > 0 {
		node = certs[0].Subject.CommonName
	}
	return node, err
}

// Persisted pins depend on the derivation, so it must never change.
func TestSecretAlwaysGivesTheSameCA(t *testing.T) {
	const want = "d2ad7a52af41edc83026936ce6aafccb1f8d2795ab588ba6c505daa78fdd69e2"
	if pin := authority(t, secret).Pin().String(); pin != want {
		t.Errorf("the pin is %s, want %s", pin, want)
	}
	if _, err := NewAuthority(strings.Repeat("x", MinSecret-1)); !errors.Is(err, ErrShortSecret) {
		t.Errorf("short secret: %v", err)
	}
}

func TestOnlyControllersOfTheClusterAreAccepted(t *testing.T) {
	ours, theirs := authority(t, secret), authority(t, strings.ToUpper(secret))
	server := NewKeyring("c1", ours, nil)
	if node, err := shake(t, server.Server(), ours.Pin().Config()); node != "c1" || err != nil {
		t.Errorf("with the pin: %q, %v", node, err)
	}
	if _, err := shake(t, server.Server(), theirs.Pin().Config()); !errors.Is(err, ErrNotMember) {
		t.Errorf("with the pin of another cluster: %v", err)
	}
	asks := server.Server()
	asks.ClientAuth = tls.RequireAnyClientCert
	asks.VerifyConnection = func(state tls.ConnectionState) error {
		node, err := server.Controller(state)
		if err == nil && node != "c2" {
			t.Errorf("the client is %q", node)
		}
		return err
	}
	if _, err := shake(t, asks, NewKeyring("c2", ours, nil).Client()); err != nil {
		t.Errorf("another controller: %v", err)
	}
	if _, err := shake(t, asks, NewKeyring("c2", theirs, nil).Client()); !errors.Is(err, ErrNotMember) {
		t.Errorf("a controller of another cluster: %v", err)
	}
	// An attacker can append the CA of the cluster, which is public, to certificates of his own.
	fake, err := theirs.issue("c1", nil)
	if err != nil {
		t.Fatal(err)
	}
	fake.Certificate = append(fake.Certificate, ours.cert.Raw)
	if _, err := shake(t, &tls.Config{Certificates: []tls.Certificate{*fake}}, ours.Pin().Config()); !errors.Is(err, ErrNotMember) {
		t.Errorf("a fake controller: %v", err)
	}
}

// The ancestor's rc checks names and dates with the CA in SSL_CERT_FILE.
func TestClientsWithoutPinsCanCheckTheNames(t *testing.T) {
	a := authority(t, secret)
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(a.PEM()) {
		t.Fatal("no certificate in the PEM text")
	}
	server := NewKeyring("c1", a, func() []string { return []string{"rack1.example", "10.0.0.1"} }).Server()
	for name, valid := range map[string]bool{"rack1.example": true, "10.0.0.1": true, "rack2.example": false} {
		if _, err := shake(t, server, &tls.Config{RootCAs: pool, ServerName: name}); (err == nil) != valid {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A host without a battery starts in 1970.
func TestNoClockMakesACertificateInvalid(t *testing.T) {
	a := authority(t, secret)
	pool := x509.NewCertPool()
	pool.AddCert(a.cert)
	for _, now := range []time.Time{time.Unix(1, 0), time.Now().AddDate(100, 0, 0), notAfter.Add(-time.Second)} {
		clock := func() time.Time { return now }
		server := NewKeyring("c1", a, func() []string { return []string{"rack1.example"} })
		pinned, other := a.Pin().Config(), NewKeyring("c2", a, nil).Client()
		for client, config := range map[string]*tls.Config{"agent": pinned, "controller": other, "client without a pin": {RootCAs: pool, ServerName: "rack1.example"}} {
			config.Time = clock
			if _, err := shake(t, server.Server(), config); err != nil {
				t.Errorf("%s in %d: %v", client, now.Year(), err)
			}
		}
	}
}

func TestReplacedCAIsAcceptedUntilItIsRevoked(t *testing.T) {
	before, after := authority(t, secret), authority(t, "next "+secret)
	c1, c2 := NewKeyring("c1", before, nil), NewKeyring("c2", before, nil)
	both := func(when string) {
		t.Helper()
		for _, side := range [][2]*Keyring{{c1, c2}, {c2, c1}} {
			if _, err := shake(t, side[0].Server(), side[1].Client()); err != nil {
				t.Errorf("%s: %v", when, err)
			}
		}
		if _, err := shake(t, c1.Server(), before.Pin().Config()); err != nil {
			t.Errorf("%s, a client with the first pin: %v", when, err)
		}
	}
	c1.Accept(after)
	both("after one controller accepts the next CA")
	c2.Accept(after)
	for _, k := range []*Keyring{c1, c2} {
		if err := k.Replace(after); err != nil {
			t.Fatal(err)
		}
		both("while the CA is replaced")
	}
	c1.Revoke()
	c2.Revoke()
	both("afterwards")
	if _, err := shake(t, c1.Server(), after.Pin().Config()); err != nil {
		t.Errorf("a client with the next pin: %v", err)
	}
	// A client that stores its pin learns the next one, and then rejects the old CA.
	var learned Pin
	follows := before.Pin().Follow(func(p Pin) { learned = p })
	if _, err := shake(t, c1.Server(), follows); err != nil || learned != after.Pin() {
		t.Errorf("the client has learned %s, %v", learned, err)
	}
	if _, err := shake(t, NewKeyring("c3", before, nil).Server(), follows); !errors.Is(err, ErrNotMember) {
		t.Errorf("a controller with the old secret: %v", err)
	}
	// A controller that was removed before keeps the old secret.
	if _, err := shake(t, NewKeyring("c3", before, nil).Server(), c1.Client()); !errors.Is(err, ErrNotMember) {
		t.Errorf("a controller with the old secret: %v", err)
	}
	restarted := NewKeyring("c1", after, nil)
	if err := restarted.SetLinks(c1.Links()); err != nil {
		t.Fatal(err)
	}
	if _, err := shake(t, restarted.Server(), before.Pin().Config()); err != nil {
		t.Errorf("a client with the first pin after a restart: %v", err)
	}
}

// A host that was off for years, or whose configuration has the first pin, can connect again.
func TestAPinIsValidAfterFiftyReplacements(t *testing.T) {
	authorities := []*Authority{authority(t, secret)}
	k := NewKeyring("c1", authorities[0], nil)
	for range maxLinks/2 + 1 {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		next, err := authorityOf(key)
		if err = errors.Join(err, k.Replace(next)); err != nil {
			t.Fatal(err)
		}
		authorities = append(authorities, next)
	}
	k.Revoke()
	for i, a := range authorities {
		var learned Pin
		_, err := shake(t, k.Server(), a.Pin().Follow(func(p Pin) { learned = p }))
		switch replaced := len(authorities) - 1 - i; {
		case replaced > maxLinks/2:
			if !errors.Is(err, ErrNotMember) {
				t.Errorf("the pin of %d replacements ago: %v", replaced, err)
			}
		case err != nil || replaced > 0 && learned != k.Authority().Pin():
			t.Errorf("the pin of %d replacements ago: %v, learned %s", replaced, err, learned)
		}
	}
}

func TestDamagedInvitationsAreRejected(t *testing.T) {
	want := Invitation{Pin: authority(t, secret).Pin(), Addresses: []string{"10.0.0.1:7400", "[fe80::1%eth0]:7400"}, Code: "s3cret"}
	text := want.String()
	got, err := ParseInvitation(" " + text[:40] + "\r\n  " + text[40:] + "\n")
	if err != nil || got.String() != text || got.Code != want.Code || len(got.Addresses) != 2 {
		t.Errorf("parsed as %+v, %v", got, err)
	}
	for i := range text {
		damaged := []byte(text)
		damaged[i]++
		for _, text := range []string{text[:i], string(damaged)} {
			if _, err := ParseInvitation(text); !errors.Is(err, ErrBadInvitation) || bytes.Contains([]byte(err.Error()), []byte(want.Code)) {
				t.Errorf("%q: %v", text, err)
			}
		}
	}
}
