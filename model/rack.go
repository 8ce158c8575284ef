package model

import (
	"iter"
	"strings"
	"unicode"

	"rcd/internal/text/typed"
)

// RackLabel is the device label that names the host's rack. Compare its values with RackKey.
const RackLabel = "rack"

// RackOf returns a host's rack, or "", given its devices in ID order. If their rack labels differ,
// the first device with a rack wins. Devices that the host's agent no longer reports
// (Device.Absent) are ignored, because they keep their old labels when the host moves to another
// rack.
func RackOf(devices iter.Seq[*Device]) string {
	for d := range devices {
		if rack, _ := d.Label(RackLabel); rack != "" && !d.Absent {
			return rack
		}
	}
	return ""
}

// RackKey normalizes a rack name, so that equivalent names such as 1 and 01 are equal. Selectors
// compare racks in the same way. In a cluster below feature level 4, the state machine compares
// names without normalizing them.
func RackKey(name string) string { return typed.NameKey(name) }

// SameRack reports whether two names mean one rack.
func SameRack(a, b string) bool { return RackKey(a) == RackKey(b) }

// RoughRackKey is a looser RackKey that matches names probably meant to be the same, such as r1,
// R01 and r-1. It ignores letter case, punctuation, leading zeros and the prefix "rack".
func RoughRackKey(name string) string {
	var words []string
	rest := strings.TrimPrefix(strings.ToLower(name), "rack")
	for {
		start := strings.IndexFunc(rest, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
		if start < 0 {
			break
		}
		rest = rest[start:]
		after := strings.TrimLeftFunc(rest, unicode.IsDigit)
		if after == rest {
			after = strings.TrimLeftFunc(rest, unicode.IsLetter)
		}
		words, rest = append(words, RackKey(rest[:len(rest)-len(after)])), after
	}
	if words == nil {
		return name
	}
	return strings.Join(words, " ")
}

// CompareRacks orders racks for display: by RackKey, and "" last.
func CompareRacks(a, b string) int {
	if a == "" || b == "" {
		return strings.Compare(b, a)
	}
	return strings.Compare(RackKey(a), RackKey(b))
}

// RackTitle returns the heading under which a rack's hosts are listed. rack is "" for hosts without
// a rack.
func RackTitle(rack string) string {
	if rack == "" {
		return "no rack"
	}
	return "rack " + rack
}
