package systemd

import (
	"math"
	"strconv"
	"strings"
)

// LockedMemory returns the soft memlock limit with which a unit starts, in bytes; math.MaxUint64 is no
// limit. It returns false if the unit is not installed.
func LockedMemory(unit string) (uint64, bool) {
	property := func(name string) string {
		return strings.TrimSpace(query("systemctl", "show", "--value", "--property", name, unit))
	}
	if property("LoadState") != "loaded" { // systemd shows its defaults for any name
		return 0, false
	}
	value := property("LimitMEMLOCKSoft")
	if value == "infinity" {
		return math.MaxUint64, true
	}
	limit, err := strconv.ParseUint(value, 10, 64)
	return limit, err == nil
}
