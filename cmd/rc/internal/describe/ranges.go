package describe

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"rcd/internal/text/textfmt"
)

// Ranges returns IDs of devices that are separated by commas as ranges, such as "box:gpu0-7".
func Ranges(ids string) string { return textfmt.DeviceRanges(strings.Split(ids, ",")) }

// ByText returns the ranges of the devices of each host that have the same text, with that text, in the
// order of the devices.
func ByText(ids []string, text func(i int) string) (rows [][2]string) {
	var keys [][2]string
	devices := map[[2]string][]string{}
	for i, id := range ids {
		host, _, _ := strings.Cut(id, ":")
		key := [2]string{host, text(i)}
		if devices[key] == nil {
			keys = append(keys, key)
		}
		devices[key] = append(devices[key], id)
	}
	for _, key := range keys {
		rows = append(rows, [2]string{textfmt.DeviceRanges(devices[key]), key[1]})
	}
	return rows
}

// rangeOfDevices matches a range as lists show it.
var rangeOfDevices = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^([^:,]+:[^:,]*?)([0-9]{1,3})-([0-9]{1,3})$`) })

// RangeAdvice returns the next step if an unknown device is a range from a list, and otherwise "".
func RangeAdvice(ids string) string {
	all := strings.Split(ids, ",")
	at := slices.IndexFunc(all, rangeOfDevices().MatchString)
	if at < 0 {
		return ""
	}
	m := rangeOfDevices().FindStringSubmatch(all[at])
	first, _ := strconv.Atoi(m[2]) // up to three digits
	next := fmt.Sprintf("%0*d", len(m[2]), first+1)
	return "a range is only for display, so name each device: " + m[1] + m[2] + ", " + m[1] + next + " and so on"
}
