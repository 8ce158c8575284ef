//go:build !defect

package proc

const simulatedBoot = ""
