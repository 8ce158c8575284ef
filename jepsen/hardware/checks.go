package main

import (
	"regexp"
	"slices"
	"strings"
)

// check tests one promise of the manual. run returns what it has seen.
type check struct {
	name  string
	parts int // into which the GPU is divided; 0: it is whole
	run   func(*trial) string
}

// testParts keeps each part above the minimum of 2 GiB on an 8 GB GPU.
const testParts = 3

var checks = []check{
	{"detection", 0, checkDetection},
	{"account", 0, checkAccount},
	{"cpu-job", 0, checkCPUJob},
	{"device-filter", 0, checkDeviceFilter},
	{"no-filter", 0, checkNoFilter},
	{"kill", 0, checkKill},
	{"daemon", 0, checkDaemon},
	{"handover", 0, checkHandover},
	{"gpu-error", 0, checkGPUError},
	{"outside-use", 0, checkOutsideUse},
	{"measurements", 0, checkMeasurements},
	{"pytorch", 0, checkPyTorch},
	{"failover", 0, checkFailover},
	{"part-cap", testParts, checkPartCap},
	{"part-limit", testParts, checkPartLimit},
	{"part-orphan", testParts, checkPartOrphan},
	{"part-pytorch", testParts, checkPartPyTorch},
	{"part-jax", testParts, checkPartJAX},
}

func selectChecks(pattern *regexp.Regexp) []check {
	return slices.DeleteFunc(slices.Clone(checks), func(c check) bool { return !pattern.MatchString(c.name) })
}

func namesOf(list []check) string {
	var names []string
	for _, c := range list {
		names = append(names, c.name)
	}
	return strings.Join(names, ", ")
}
