//go:build unix

package room

import (
	"fmt"
	"os"
	"strings"
)

// ID returns a name of the file system that is the same for all processes of a machine until its next boot, and
// differs between machines; "" if there is none.
func (d Disk) ID() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%s/%d", strings.TrimSpace(string(boot)), d.Device)
}
