package peruser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// expiredNote follows the mark in the comment of an account that rc has expired. The expiry date
// cannot record that, because chage -E -1 leaves an account that looks as if it never had one.
// os/user cuts a comment at its first comma, so the note does not change the mark that find sees.
const expiredNote = "expired once"

// expiring is held while an account is expired. It is separate from creating, which can be held for
// as long as a file server hangs.
var expiring sync.Mutex

// ExpireAll expires each account that Ensure has created and that rc has never expired, and returns
// their names, even with an error. It needs root. When ctx ends, it finishes the current account.
func ExpireAll(ctx context.Context) (expired []string, err error) {
	pending, err := neverExpired()
	for _, e := range pending {
		if ctx.Err() != nil {
			return expired, ctx.Err()
		}
		if failure := e.expireOnce(); failure != nil {
			err = errors.Join(err, failure)
			continue
		}
		expired = append(expired, e.name)
	}
	return expired, err
}

// expireOnce expires the account, unless rc has done so before. Otherwise a job could add a key to
// ~/.ssh/authorized_keys, and its user could log in without a lease or a token. Jobs and the sshd
// of rc ssh are not affected: they use no PAM, and cannot read /etc/shadow.
//
// useradd ignores --expiredate for a system account, so new accounts need this step too.
func (a account) expireOnce() error {
	if _, pending, err := a.pendingExpiry(); err != nil || !pending {
		return err
	}
	expiring.Lock()
	defer expiring.Unlock()
	e, pending, err := a.pendingExpiry() // another job may have been faster
	if err != nil || !pending {
		return err
	}
	if lacksShadow() {
		return fmt.Errorf("expire the account %q: the host has no /etc/shadow; ask its administrator to run: pwconv", a.name)
	}
	// Day 0 can mean "never". A single usermod would write the note first, and a crash could then
	// leave the account open for good.
	if err := a.run("expire", "usermod", "--expiredate", "1", a.name); err != nil {
		return err
	}
	return a.run("expire", "usermod", "--comment", e.comment+","+expiredNote, a.name)
}

// lacksShadow reports whether the host lacks the file that stores expiry dates.
func lacksShadow() bool {
	_, err := os.Stat("/etc/shadow")
	return errors.Is(err, os.ErrNotExist)
}

// passwdEntry is an account with its whole comment, which os/user does not provide.
type passwdEntry struct {
	account
	comment string
}

// pendingExpiry returns the account's entry if rc has never expired the account.
func (a account) pendingExpiry() (e passwdEntry, pending bool, err error) {
	entries, err := neverExpired()
	for _, e := range entries {
		if e.account == a {
			return e, true, nil
		}
	}
	return passwdEntry{}, false, err
}

// neverExpired returns the accounts that Ensure has created and that lack expiredNote.
func neverExpired() ([]passwdEntry, error) {
	passwd, err := os.ReadFile("/etc/passwd")
	if err != nil && !errors.Is(err, os.ErrNotExist) { // a host without the file has no local accounts
		return nil, fmt.Errorf("list the accounts of the host: %w", err)
	}
	return neverExpiredIn(string(passwd)), nil
}

func neverExpiredIn(passwd string) (entries []passwdEntry) {
	for line := range strings.Lines(passwd) {
		fields := strings.Split(line, ":")
		if len(fields) < 7 {
			continue
		}
		name, uid, gid, comment := fields[0], fields[2], fields[3], fields[4]
		id, err := strconv.ParseUint(uid, 10, 32)
		hasOurIDs := err == nil && id >= FirstID && id < FirstID+idCount && gid == uid
		parts := strings.Split(comment, ",")
		created := hasOurIDs && HasPrefix(name) && IsMark(parts[0])
		if created && !slices.Contains(parts, expiredNote) {
			entries = append(entries, passwdEntry{account{name: name, id: uint32(id), mark: parts[0]}, comment})
		}
	}
	return entries
}
