package model

import (
	"fmt"
	"strconv"
)

// Umask is a file mode creation mask as three octal digits, such as "027". It is empty if it is
// unknown, as on Windows.
type Umask string

// UmaskOf returns the Umask with these permission bits.
func UmaskOf(bits int) Umask { return Umask(fmt.Sprintf("%03o", bits&0o777)) }

// Bits returns the permission bits that u removes from new files. ok is false if u is empty or
// invalid.
func (u Umask) Bits() (bits int, ok bool) {
	n, err := strconv.ParseUint(string(u), 8, 9)
	return int(n), err == nil && len(u) == 3
}

// InAccount returns the umask for a job in the submitter's own account. It never lets others write.
// Systems such as Ubuntu allow group write only because each user has a private group, so that is
// dropped if the submitter's primary group is private and the account's is shared.
func (u Umask) InAccount(privateGroup, sharedGroup bool) Umask {
	bits, ok := u.Bits()
	if !ok {
		return ""
	}
	if privateGroup && sharedGroup {
		bits |= 0o020
	}
	return UmaskOf(bits | 0o002)
}

// Check returns an error for a umask that is neither empty nor valid.
func (u Umask) Check() error {
	if _, ok := u.Bits(); u != "" && !ok {
		return fmt.Errorf("invalid umask %.10q; use three octal digits, such as 027", string(u))
	}
	return nil
}
