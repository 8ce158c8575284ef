package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"slices"
	"sync"
	"time"
)

// MinSecret is the minimum length of a cluster secret in bytes. The public key of the CA is known
// to everybody who can connect, so a shorter secret could be guessed from it.
const MinSecret = 32

// ErrShortSecret means that a cluster secret has less than MinSecret bytes.
var ErrShortSecret = fmt.Errorf("the cluster secret is too short; use at least %d characters", MinSecret)

// iterations makes each guess of a weak secret cost 0.15 s of a processor (OWASP, 2023).
const iterations = 600_000

// The validity of all certificates. GeneralizedTime cannot express a later end (RFC 5280, 4.1.2.5).
var (
	notBefore = time.Unix(0, 0)
	notAfter  = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

// Authority is the CA of a cluster. It is immutable and safe for concurrent use.
type Authority struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

// derived contains the authorities of this process by the hash of their secrets, because a
// derivation is slow.
var derived sync.Map

// NewAuthority derives the CA from a cluster secret. The same secret always gives the same key. It
// returns ErrShortSecret for a short one, and may take 0.2 s.
func NewAuthority(secret string) (*Authority, error) {
	if len(secret) < MinSecret {
		return nil, ErrShortSecret
	}
	derive, _ := derived.LoadOrStore(sha256.Sum256([]byte(secret)), sync.OnceValues(func() (*Authority, error) { return derive(secret) }))
	return derive.(func() (*Authority, error))()
}

func derive(secret string) (*Authority, error) {
	for try := byte(0); ; try++ {
		raw, err := pbkdf2.Key(sha256.New, secret, append([]byte("rc cluster CA "), try), iterations, 32)
		if err != nil {
			return nil, fmt.Errorf("derive the key of the cluster CA: %w", err)
		}
		key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), raw)
		if err != nil {
			continue // 0 or above the order of the curve: 1 of 2^32 values
		}
		return authorityOf(key)
	}
}

func authorityOf(key *ecdsa.PrivateKey) (*Authority, error) {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "rc cluster CA"}, NotBefore: notBefore, NotAfter: notAfter,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	cert, err := sign(template, template, &key.PublicKey, key)
	return &Authority{key: key, cert: cert}, err
}

// sign returns the certificate of a public key.
func sign(template, parent *x509.Certificate, public *ecdsa.PublicKey, key crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		return nil, fmt.Errorf("sign certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// Pin returns the pin of the CA.
func (a *Authority) Pin() Pin { return pinOf(a.cert) }

// PEM returns the certificate of the CA, for clients that need a file with trusted certificates.
func (a *Authority) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
}

// organization marks the certificates of controllers.
const organization = "rc controller"

// Issue returns a new certificate with which a controller can connect to the others.
func (a *Authority) Issue(node string) (*tls.Certificate, error) { return a.issue(node, nil) }

// issue returns a new certificate of a controller with a new key. names are host names and IP
// addresses.
func (a *Authority) issue(node string, names []string) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("create the key of a certificate: %w", err)
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: node, Organization: []string{organization}}, NotBefore: notBefore, NotAfter: notAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	cert, err := sign(template, a.cert, &key.PublicKey, a.key)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{cert.Raw, a.cert.Raw}, PrivateKey: key, Leaf: cert}, nil
}

// ErrNotMember means that the other side has no certificate of the expected cluster.
var ErrNotMember = errors.New("the certificate belongs to another cluster")

// maxChecks limits the number of signatures that are checked for one connection.
const maxChecks = 2 * maxLinks

// check returns the ID of a controller from its certificates, and the CA that has issued the first one. It
// returns ErrNotMember if this CA has none of the pins and has not replaced one that has, in any number of
// steps. Certificate.Verify would give up after a few steps, because all CAs have the same name.
func check(certs []*x509.Certificate, pins ...Pin) (node string, issuer Pin, err error) {
	if len(certs) == 0 {
		return "", issuer, fmt.Errorf("%w: it has none", ErrNotMember)
	}
	leaf := certs[0]
	checks := 0
	signer := func(at int) (pin Pin, ok bool) { // usually the next certificate has signed this one
		for i := range certs[1:] {
			other := certs[1+(at+i)%(len(certs)-1)]
			if checks++; checks <= maxChecks && certs[at].CheckSignatureFrom(other) == nil {
				return pinOf(other), true
			}
		}
		return pin, false
	}
	issuer, known := signer(0)
	for next, seen := []Pin{issuer}, map[Pin]bool{issuer: true}; known && !slices.Contains(pins, next[0]); {
		for at := range certs {
			if pinOf(certs[at]) != next[0] {
				continue
			}
			if earlier, ok := signer(at); ok && !seen[earlier] {
				seen[earlier] = true
				next = append(next, earlier)
			}
		}
		next = next[1:]
		known = len(next) > 0
	}
	if !known {
		return "", issuer, fmt.Errorf("%w (%s)", ErrNotMember, pinOf(certs[min(1, len(certs)-1)]))
	}
	if leaf.IsCA || len(leaf.Subject.Organization) != 1 || leaf.Subject.Organization[0] != organization {
		return "", issuer, fmt.Errorf("%w: it is not the certificate of a controller", ErrNotMember)
	}
	return leaf.Subject.CommonName, issuer, nil
}
