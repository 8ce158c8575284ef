package describe

import (
	"fmt"
	"slices"
	"strings"

	"rcd/wire"
)

// maxParents is the number of parents that a line of a table names.
const maxParents = 2

// AfterText returns "after j-1,a-2" for a job that waits for other jobs, else "".
func AfterText(job *wire.Job) string {
	if !slices.Contains(job.Gates, wire.WaitAfter) {
		return ""
	}
	ids := slices.Concat(job.After, job.AfterAny)
	if more := len(ids) - maxParents; more > 0 {
		return fmt.Sprintf("after %s +%d", strings.Join(ids[:maxParents], ","), more)
	}
	return "after " + strings.Join(ids, ",")
}
