// Package jobtoken encodes and parses job tokens, the credentials that jobs use to call the
// cluster. It also detects and masks their secrets in data such as logs. It never authorizes a
// request; package fsm decides what a token permits.
//
// Start with Token.
package jobtoken

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Env has the Token of a job. Only its host sets it.
const Env = "RC_JOB_TOKEN"

// SharedAccountEnv is 1 if jobs of other users run in the Unix account of the job, so that they can read its token
// and its logins. Only its host sets it.
const SharedAccountEnv = "RC_SHARED_ACCOUNT"

const (
	// prefix does not repeat its first letter, so a search for it never has to go back.
	prefix = "rcjob1_"
	// rare is the index of a letter of prefix that is rare in text. The speed of bytes.Index depends on how
	// often its first letter occurs.
	rare = 2
	// secretLength is that of crypto/rand.Text: 128 bits in base32.
	secretLength = 26
)

// Token is the credential of one attempt of a job, and the way to its cluster.
type Token struct {
	Job, Lease uint64
	Secret     string   // a result of crypto/rand.Text
	Pin        string   // of the CA of the cluster, in hexadecimal digits
	Addresses  []string // of the controllers, HOST:PORT
}

// Text returns the value of Env, which is also a bearer token. It needs no quotes in a shell.
func (t Token) Text() string {
	addresses := base64.RawURLEncoding.EncodeToString([]byte(strings.Join(t.Addresses, ",")))
	return fmt.Sprintf("%s%s_%d_%d_%s_%s", prefix, t.Secret[:secretLength], t.Job, t.Lease, t.Pin, addresses)
}

// Hash returns the SHA-256 of the secret, which the lease table stores.
func (t Token) Hash() []byte {
	sum := sha256.Sum256([]byte(t.Secret))
	return sum[:]
}

// Parse parses the result of Text.
func Parse(text string) (Token, bool) {
	rest, ok := strings.CutPrefix(text, prefix)
	parts := strings.SplitN(rest, "_", 5)
	if !ok || len(parts) != 5 || len(parts[0]) != secretLength {
		return Token{}, false
	}
	job, errJob := strconv.ParseUint(parts[1], 10, 64)
	lease, errLease := strconv.ParseUint(parts[2], 10, 64)
	addresses, errAddresses := base64.RawURLEncoding.DecodeString(parts[4])
	if errors.Join(errJob, errLease, errAddresses) != nil || job == 0 {
		return Token{}, false
	}
	return Token{Job: job, Lease: lease, Secret: parts[0], Pin: parts[3], Addresses: strings.Split(string(addresses), ",")}, true
}

func inSecret(c byte) bool { return ('A' <= c && c <= 'Z') || ('2' <= c && c <= '7') }

// Contains reports whether data has the secret of a Token as Text writes it.
func Contains(data []byte) bool {
	for {
		_, rest, found := bytes.Cut(data, []byte(prefix))
		if !found || len(rest) < secretLength {
			return false
		}
		if !bytes.ContainsFunc(rest[:secretLength], func(r rune) bool { return r > 'Z' || !inSecret(byte(r)) }) {
			return true
		}
		data = rest
	}
}

// Mask replaces the secrets of job tokens in a stream by asterisks. It delays no byte and keeps
// all offsets. The zero value is at the start of a stream.
type Mask struct {
	matched int // bytes of the prefix and the secret at the end of the stream
}

// Apply masks the next part of the stream in place.
func (m *Mask) Apply(part []byte) {
	const head = len(prefix)
	for i := 0; i < len(part); i++ {
		if m.matched == 0 && len(part)-i >= head {
			skip := bytes.Index(part[i+rare:], []byte(prefix[rare:]))
			if skip < 0 {
				skip = len(part) - i - head // the next part may complete a prefix
			}
			i += skip
		}
		switch c := part[i]; {
		case m.matched >= head && inSecret(c):
			part[i], m.matched = '*', (m.matched+1)%(head+secretLength)
		case m.matched < head && c == prefix[m.matched]:
			m.matched++
		case c == prefix[0]:
			m.matched = 1
		default:
			m.matched = 0
		}
	}
}

// Masked returns a text with asterisks in place of the secrets of job tokens.
func Masked(text string) string {
	masked := []byte(text)
	new(Mask).Apply(masked)
	return string(masked)
}
