package peruser

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"rcd/model"
)

// The IDs of accounts. Their range is above the defaults of SSSD, FreeIPA and subordinate IDs, and those of systemd's
// containers. It is below 2^31, from which on many programs fail.
const (
	FirstID = 2_010_000_000
	idCount = 1 << 27
)

const (
	prefix     = "rc-"
	markPrefix = "jobs of rc "
	// tokenStem names the account of a token without a user name.
	tokenStem = "token"
	// maxName is the limit of useradd.
	maxName = 32
	// maxStem leaves room for the prefix, an underscore and seven digits.
	maxStem = maxName - len(prefix) - 8
)

// A name with an underscore always ends with digits of its ID, so it cannot be that of another user's token.
var notPlain = regexp.MustCompile(`[^a-z0-9.-]+`)

// account is what an identity determines. Hosts keep their accounts, so the result for an identity must never change.
type account struct {
	name string
	id   uint32 // of the user and of the group
	// mark starts the comment in /etc/passwd. Only root can set it, and it is written together with the account. A list
	// in the data directory of the agent could be lost, or lack the last account after a crash.
	mark string
}

// accountOf returns the account of a model.Job.Identity.
func accountOf(identity string) account {
	name, named := strings.CutPrefix(identity, model.UserScope(""))
	sum := sha256.Sum256([]byte("account of " + identity))
	if !named {
		sum = slowHash(identity)
	}
	offset := binary.BigEndian.Uint32(sum[:]) % idCount
	a := account{id: FirstID + offset, mark: fmt.Sprintf("%s%x", markPrefix, sum[4:20])}
	if a.name = prefix + name; named && len(a.name) <= maxName && !notPlain.MatchString(name) {
		return a
	}
	stem := tokenStem
	if named {
		stem = strings.Trim(notPlain.ReplaceAllString(strings.ToLower(name), "-"), "-")
	}
	a.name = fmt.Sprintf("%s%.*s_%07x", prefix, maxStem, stem, offset)
	return a
}

// HasPrefix reports whether an account's name could be a result of NameOf.
func HasPrefix(account string) bool { return strings.HasPrefix(account, prefix) }

// UserOf returns the rc user who owns an account whose name came from NameOf. It returns claimed if
// that user's jobs can run in the account. Otherwise it derives the user from the account name, or
// returns the account name itself if that is impossible.
func UserOf(account, claimed string) string {
	name := strings.TrimPrefix(account, prefix)
	switch {
	case NameOf(model.UserScope(claimed)) == account, strings.HasPrefix(name, tokenStem+"_"):
		return claimed
	case NameOf(model.UserScope(name)) == account:
		return name
	}
	return account
}

// slowRounds is the number of rounds that OWASP recommends for passwords. They take about 0.1 s.
const slowRounds = 600_000

// slowHashes has the results of slowHash, one for each account.
var slowHashes sync.Map

// slowHash returns the hash of an identity that is a fast hash of a token from RC_TOKENS. A person may have chosen that
// token, and each job can read /etc/passwd and test guesses against it.
func slowHash(identity string) [sha256.Size]byte {
	if sum, ok := slowHashes.Load(identity); ok {
		return sum.([sha256.Size]byte)
	}
	key, err := pbkdf2.Key(sha256.New, identity, []byte("account of a token"), slowRounds, sha256.Size)
	if err != nil {
		panic("the parameters of PBKDF2 are valid: " + err.Error())
	}
	sum := [sha256.Size]byte(key)
	slowHashes.Store(identity, sum)
	return sum
}
