//go:build !defect

package main

// dumpable is the value of PR_SET_DUMPABLE for daemons; see hideSecrets.
const dumpable = 0
