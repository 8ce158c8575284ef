// Command rcd-shim is a standalone build of `rcd shim`, the process that supervises a job. It
// starts faster and uses less memory than the full rcd binary. Users never install it:
// scripts/build embeds it in rcd, and the agent extracts it to its data directory.
package main

import (
	"os"

	"rcd/agent/shim"
)

func main() { os.Exit(shim.Main()) }
