// Package sshkey creates keys in the formats of OpenSSH.
package sshkey

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"strings"
)

// kind is the type of all keys. OpenSSH accepts it since 2011, also in FIPS mode.
const kind = "ecdsa-sha2-nistp256"

// New returns a new private key in PEM, without a passphrase, and its public key as in authorized_keys,
// without a comment and a line break.
func New() (private []byte, public string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", fmt.Errorf("create an SSH key: %w", err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, "", fmt.Errorf("encode an SSH key: %w", err)
	}
	point, err := key.PublicKey.Bytes()
	if err != nil {
		return nil, "", fmt.Errorf("encode an SSH key: %w", err)
	}
	var blob []byte
	for _, field := range [][]byte{[]byte(kind), []byte("nistp256"), point} {
		blob = append(binary.BigEndian.AppendUint32(blob, uint32(len(field))), field...)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), kind + " " + base64.StdEncoding.EncodeToString(blob), nil
}

// Valid reports whether a text can be a public key that New has returned, and thus nothing else in a file
// with authorized keys.
func Valid(public string) bool {
	text, ok := strings.CutPrefix(public, kind+" ")
	blob, err := base64.StdEncoding.Strict().DecodeString(text)
	return ok && err == nil && len(blob) > 0 && !strings.ContainsAny(text, "\r\n")
}
