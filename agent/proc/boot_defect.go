//go:build defect

package proc

import "os"

// simulatedBoot replaces the boot ID of the kernel, for tests in which real processes lose their power.
var simulatedBoot = os.Getenv("BOOT_ID")
