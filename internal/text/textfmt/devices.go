package textfmt

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// DeviceRanges returns IDs of devices for a person to read, with each host once and with ranges of
// numbers: "a:gpu0-7", "a:gpu0-2,gpu5" or "a:gpu0-1, b:gpu0-1". Hosts keep their order, and their devices
// are sorted. It also accepts names without a host. The result is not an ID: never use it in a command,
// in JSON or in stored data.
func DeviceRanges(ids []string) string {
	var hosts []string // with the colon
	names := map[string][]numbered{}
	for _, id := range ids {
		if id == "" {
			continue
		}
		at := strings.LastIndex(id, ":") + 1
		if names[id[:at]] == nil {
			hosts = append(hosts, id[:at])
		}
		names[id[:at]] = append(names[id[:at]], splitNumber(id[at:]))
	}
	for i, host := range hosts {
		hosts[i] += ranges(names[host])
	}
	return strings.Join(hosts, ", ")
}

// numbered is a name that is split before the number at its end. Without one, digits is "".
type numbered struct {
	stem, digits string
	n            int
}

func splitNumber(name string) numbered {
	stem := strings.TrimRight(name, "0123456789")
	n, err := strconv.Atoi(name[len(stem):])
	// A range of names such as mig0-1 could not be read.
	before, dash := strings.CutSuffix(stem, "-")
	looksLikeRange := dash && strings.TrimRight(before, "0123456789") != before
	if err != nil || looksLikeRange {
		return numbered{stem: name}
	}
	return numbered{stem, name[len(stem):], n}
}

// follows reports whether b is the next name after a, with the same leading zeros.
func (b numbered) follows(a numbered) bool {
	next := strconv.Itoa(a.n + 1)
	return a.digits != "" && a.stem == b.stem && b.digits == strings.Repeat("0", max(len(a.digits)-len(next), 0))+next
}

// ranges sorts names, and returns them as "gpu0-2,gpu5".
func ranges(names []numbered) string {
	slices.SortFunc(names, func(a, b numbered) int {
		return cmp.Or(strings.Compare(a.stem, b.stem), cmp.Compare(a.n, b.n), strings.Compare(a.digits, b.digits))
	})
	names = slices.Compact(names)
	var parts []string
	for len(names) > 0 {
		last := 0
		for last+1 < len(names) && names[last+1].follows(names[last]) {
			last++
		}
		part := names[0].stem + names[0].digits
		if last > 0 {
			part += "-" + names[last].digits
		}
		parts, names = append(parts, part), names[last+1:]
	}
	return strings.Join(parts, ",")
}

// OnFirstHosts returns the ranges of the devices on the first hosts, and counts those on other hosts.
func OnFirstHosts(ids []string, hosts int) (ranges string, more int) {
	var first, shown []string
	for _, id := range ids {
		host := id[:strings.LastIndex(id, ":")+1]
		if len(first) < hosts && !slices.Contains(first, host) {
			first = append(first, host)
		}
		if slices.Contains(first, host) {
			shown = append(shown, id)
		}
	}
	return DeviceRanges(shown), len(ids) - len(shown)
}
