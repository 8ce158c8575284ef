package slurm

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"rcd/internal/text/typed"
)

const (
	// maxListedHosts limits the names of a host list. Slurm has this limit for each range.
	maxListedHosts = 65536
	// maxListedName limits each of the names, in bytes. It is the limit of DNS.
	maxListedName = 253
)

// expandHosts returns the names in a host list such as "gpu[01-03,7],big", in its order and with its duplicates.
func expandHosts(list string) (hosts []string, err error) {
	for _, pattern := range splitOutsideBrackets(list) {
		names, err := expandHostPattern(pattern, maxListedHosts-len(hosts))
		if err != nil {
			return nil, fmt.Errorf("invalid host list %.200q: %w", list, err)
		}
		hosts = append(hosts, names...)
	}
	return hosts, nil
}

// expandHostPattern returns the names of one element of a host list, or an error if there are more than limit.
func expandHostPattern(pattern string, limit int) ([]string, error) {
	names, length := []string{""}, 0
	tooLong := fmt.Errorf("a name is longer than %d bytes; shorten it, or remove leading zeros", maxListedName)
	for pattern != "" {
		text, rest, hasRanges := strings.Cut(pattern, "[")
		ranges, rest, closed := strings.Cut(rest, "]")
		if hasRanges != closed || strings.Contains(text, "]") {
			return nil, errors.New("its brackets do not match; write it like gpu[1-3,7],big")
		}
		if length += len(text); length > maxListedName {
			return nil, tooLong
		}
		endings, width := []string{text}, 0
		if hasRanges {
			endings = nil
			for part := range strings.SplitSeq(ranges, ",") {
				s, ok := typed.ParseSpan(part)
				if !ok {
					return nil, fmt.Errorf("%.40q is not a number or an ascending range; write it like gpu[1-3,7]", part)
				}
				first, _, _ := strings.Cut(part, "-") // its zeros give the width
				if width = max(width, len(first), len(strconv.FormatUint(s.Last, 10))); length+width > maxListedName {
					return nil, tooLong
				}
				for n := s.First; n <= s.Last && len(endings) <= limit; n++ {
					endings = append(endings, fmt.Sprintf("%s%0*d", text, len(first), n))
				}
			}
		}
		if len(endings) > limit/len(names) {
			return nil, fmt.Errorf("it has more than %d names; use smaller ranges", maxListedHosts)
		}
		longer := make([]string, 0, len(names)*len(endings))
		for _, name := range names {
			for _, ending := range endings {
				longer = append(longer, name+ending)
			}
		}
		names, pattern = longer, rest
		length += width
	}
	return names, nil
}

// splitOutsideBrackets splits a list at the commas and spaces that are not in brackets. It leaves out empty elements.
func splitOutsideBrackets(list string) (elements []string) {
	start, inside := 0, false
	for i, r := range list {
		isSpace := r <= unicode.MaxASCII && unicode.IsSpace(r)
		switch {
		case r == '[' || r == ']':
			inside = r == '['
		case !inside && (r == ',' || isSpace):
			if i > start {
				elements = append(elements, list[start:i])
			}
			start = i + 1
		}
	}
	if start < len(list) {
		elements = append(elements, list[start:])
	}
	return elements
}
