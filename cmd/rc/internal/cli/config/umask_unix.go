//go:build unix

package config

import (
	"os"
	"os/user"
	"strconv"
	"sync"
	"syscall"

	"rcd/model"
)

// Umask is the umask with which rc was started. Reading it changes it for a moment, so it is read
// before any goroutine can create a file.
var Umask = func() model.Umask {
	bits := syscall.Umask(0o077)
	syscall.Umask(bits)
	return model.UmaskOf(bits)
}()

// PrivateGroup reports whether Umask allows group write, and the user's primary group is private.
// As for pam_umask, that is a group with the user's name.
var PrivateGroup = sync.OnceValue(func() bool {
	if bits, _ := Umask.Bits(); bits&0o020 != 0 {
		return false
	}
	account, accountErr := user.Current()
	group, groupErr := user.LookupGroupId(strconv.Itoa(os.Getgid()))
	if accountErr != nil || groupErr != nil { // directory services give a private group its user's ID
		return os.Getgid() == os.Getuid()
	}
	return group.Name == account.Username
})
