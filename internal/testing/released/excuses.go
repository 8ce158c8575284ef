package released

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The files of excuses, relative to the root of the repository. They are separate, so that an excuse for
// a commit of base.InterfacesOnly hides no difference from a later one.
const (
	excusesFile          = "internal/testing/released/excuses.txt"
	interfaceExcusesFile = "internal/testing/released/excuses-interfaces.txt"
)

// parseExcuses returns the differences in a text in the format of excusesFile.
func parseExcuses(text string) (excuses []string, err error) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		difference, _, ok := strings.Cut(line, " # ")
		if !ok {
			return nil, fmt.Errorf("the excuse %q has no reason; add \" # \" and why it breaks no program", line)
		}
		excuses = append(excuses, strings.TrimSpace(difference))
	}
	return excuses, nil
}

// verdict returns an error if a difference has no excuse, or an excuse matches no difference. breaks
// contains the differences from each released commit, and file is that of the excuses.
func verdict(file string, breaks map[string][]string, excuses []string) error {
	var errs []error
	unused := excuses
	for _, commit := range slices.Sorted(maps.Keys(breaks)) {
		unused = without(unused, breaks[commit])
		if left := without(breaks[commit], excuses); len(left) > 0 {
			errs = append(errs, fmt.Errorf("programs that were written against %.8s can break:\n\n%s\n\n"+
				"keep the old name beside the new one, and add a second interface instead of a method; "+
				"if a line breaks no program, copy it to %s with a reason", commit, strings.Join(left, "\n"), file))
		}
	}
	for _, excuse := range unused {
		errs = append(errs, fmt.Errorf("the excuse %q matches no difference; remove it from %s", excuse, file))
	}
	return errors.Join(errs...)
}
