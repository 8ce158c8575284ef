package describe

import "strings"

// setupRows returns a row for each line of a set-up, because a comment would seem to hide the next
// line if they were joined.
func setupRows(setup string, rebuild bool) (rows [][2]string) {
	title := "setup"
	for line := range strings.SplitSeq(setup, "\n") {
		rows, title = append(rows, [2]string{title, line}), ""
	}
	if rebuild {
		rows = append(rows, [2]string{"rebuild", "yes"})
	}
	return rows
}
