package setup

import (
	"cmp"
	"fmt"
	"strings"

	"rcd/cmd/rcd/internal/doctor"
)

// reportCUDA prints the result of the CUDA test. It returns a failure instead, to be printed last.
func (s *setup) reportCUDA() error {
	switch s.cuda.Verdict {
	case doctor.Failed:
		return fmt.Errorf("CUDA test: failed: %s\nrcd: fix: %s\nrcd: rc is set up, but jobs cannot use CUDA there; after the fix, test again with: sudo rcd agent doctor",
			s.cuda.Text, s.cuda.Fix)
	case doctor.Passed:
		s.printf("CUDA test: passed (%s)", s.cuda.Text)
	default:
		s.printf("CUDA test: skipped (%s)", s.whyUntested())
	}
	return nil
}

func (s *setup) whyUntested() string {
	switch {
	case s.DryRun:
		return "this is a dry run"
	case !s.NVIDIA:
		return "this rcd was built without support for NVIDIA GPUs"
	case !s.hasDevices:
		return "no GPU was found"
	}
	return cmp.Or(strings.TrimPrefix(s.cuda.Text, "not needed: "), "the check did not run; run: sudo rcd agent doctor")
}
