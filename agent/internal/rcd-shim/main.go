// Command rcd-shim is `rcd shim` without the rest of rcd, so it starts sooner and needs less memory.
// scripts/build embeds it in rcd, and the agent writes it to its data directory. It is never installed.
package main

import (
	"os"

	"rcd/agent/shim"
)

func main() { os.Exit(shim.Main()) }
