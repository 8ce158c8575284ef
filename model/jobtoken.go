package model

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// JobTokenEnv has the JobToken of a job. Only its host sets it.
const JobTokenEnv = "RC_JOB_TOKEN"

const (
	// jobTokenPrefix does not repeat its first letter, so a search for it never has to go back.
	jobTokenPrefix = "rcjob1_"
	// jobSecretLength is that of crypto/rand.Text: 128 bits in base32.
	jobSecretLength = 26
)

// JobToken is the credential of one attempt of a job, and the way to its cluster.
type JobToken struct {
	JobRef
	Secret    string   // a result of crypto/rand.Text
	Pin       string   // of the CA of the cluster, in hexadecimal digits
	Addresses []string // of the controllers, HOST:PORT
}

// Text returns the value of JobTokenEnv, which is also a bearer token. It needs no quotes in a shell.
func (t JobToken) Text() string {
	addresses := base64.RawURLEncoding.EncodeToString([]byte(strings.Join(t.Addresses, ",")))
	return fmt.Sprintf("%s%s_%d_%d_%s_%s", jobTokenPrefix, t.Secret[:jobSecretLength], t.Job, t.Lease, t.Pin, addresses)
}

// Hash returns the SHA-256 of the secret, as in Job.CredentialHash.
func (t JobToken) Hash() []byte {
	sum := sha256.Sum256([]byte(t.Secret))
	return sum[:]
}

// ParseJobToken parses the result of Text.
func ParseJobToken(text string) (JobToken, bool) {
	rest, ok := strings.CutPrefix(text, jobTokenPrefix)
	parts := strings.SplitN(rest, "_", 5)
	if !ok || len(parts) != 5 || len(parts[0]) != jobSecretLength {
		return JobToken{}, false
	}
	job, errJob := strconv.ParseUint(parts[1], 10, 64)
	lease, errLease := strconv.ParseUint(parts[2], 10, 64)
	addresses, errAddresses := base64.RawURLEncoding.DecodeString(parts[4])
	if errors.Join(errJob, errLease, errAddresses) != nil || job == 0 {
		return JobToken{}, false
	}
	return JobToken{JobRef: JobRef{Job: job, Lease: lease}, Secret: parts[0], Pin: parts[3], Addresses: strings.Split(string(addresses), ",")}, true
}

func inJobSecret(c byte) bool { return 'A' <= c && c <= 'Z' || '2' <= c && c <= '7' }

// ContainsJobToken reports whether data has the secret of a JobToken as Text writes it.
func ContainsJobToken(data []byte) bool {
	for {
		_, rest, found := bytes.Cut(data, []byte(jobTokenPrefix))
		if !found || len(rest) < jobSecretLength {
			return false
		}
		if !bytes.ContainsFunc(rest[:jobSecretLength], func(r rune) bool { return r > 'Z' || !inJobSecret(byte(r)) }) {
			return true
		}
		data = rest
	}
}

// JobTokenMask replaces the secrets of job tokens in a stream by asterisks. It delays no byte and keeps
// all offsets. The zero value is at the start of a stream.
type JobTokenMask struct {
	matched int // bytes of the prefix and the secret at the end of the stream
}

// Apply masks the next part of the stream in place.
func (m *JobTokenMask) Apply(part []byte) {
	const prefix = len(jobTokenPrefix)
	for i := 0; i < len(part); i++ {
		if m.matched == 0 && len(part)-i >= prefix {
			skip := bytes.Index(part[i:], []byte(jobTokenPrefix))
			if skip < 0 {
				skip = len(part) - i - prefix // the next part may complete a prefix
			}
			i += skip
		}
		switch c := part[i]; {
		case m.matched >= prefix && inJobSecret(c):
			part[i], m.matched = '*', (m.matched+1)%(prefix+jobSecretLength)
		case m.matched < prefix && c == jobTokenPrefix[m.matched]:
			m.matched++
		case c == jobTokenPrefix[0]:
			m.matched = 1
		default:
			m.matched = 0
		}
	}
}

// MaskJobTokens returns a text with asterisks in place of the secrets of job tokens.
func MaskJobTokens(text string) string {
	masked := []byte(text)
	new(JobTokenMask).Apply(masked)
	return string(masked)
}

// checkJobTokenEnv refuses a submit that sets JobTokenEnv. ValidateProcess must accept it, because the host adds it.
func (s *JobSpec) checkJobTokenEnv() error {
	if _, set := s.Env[JobTokenEnv]; set {
		return fmt.Errorf("environment sets the reserved variable %s; submit the job without it, and it gets a token of its own", JobTokenEnv)
	}
	return nil
}

// commandOptions are those of a command that a job starts with its token. It excludes new options by default.
const commandOptions = optsOfAll | optName | optsOfProcess | optStdio | optMaxRuntime | optImage | optMounts | optsOfHost | optHold | optOf

// CheckCommandOfJob returns an error if no job can submit s with its token.
func (s *JobSpec) CheckCommandOfJob() error {
	inside := JobSpec{Hold: max(s.Hold, s.Of), Command: s.Command}
	switch {
	case s.Kind != KindJob || inside.Hold == 0:
		return errors.New("the token of a job can only start commands inside that job; use rc exec $RC_JOB_ID, or a login")
	case inside.OwnProgram(): // they run outside of a container
		return errors.New("the token of a job cannot be used for rc ssh and rc forward; use a login")
	case len(s.Command) == 0:
		return errors.New("the token of a job cannot start the default command of an image; name a command")
	case s.options()&^commandOptions != 0:
		return errors.New("a command that a job starts has the files and the container of that job, and notifies no one; omit the options for these, or use a login")
	}
	return nil
}

// FirstRank returns the number of the job of rank 0, which is that of j itself on one host.
func (j *Job) FirstRank() uint64 { return j.Number - uint64(j.Rank) }
