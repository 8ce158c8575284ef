//go:build cgo && linux

package probe

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// checkTimeout ends a check that hangs. A check may load the kernel module and initialize the GPUs.
const checkTimeout = StartWithin

// freshInit returns the result of nvmlInit in a new process.
func (*upgrades) freshInit() (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	check := exec.CommandContext(ctx, "/proc/self/exe", CheckCommand)
	check.Args[0] = os.Args[0]
	// Jobs of the same user could read the tokens in its environment.
	check.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "RC_TOKEN") || strings.HasPrefix(v, "RCD_")
	})
	check.WaitDelay = time.Second
	text, err := check.Output()
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(text)))
}
