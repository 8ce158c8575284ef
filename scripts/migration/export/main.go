//go:build firstformat

// Command export prints data of version 0.1.0 as JSON, and writes no file. scripts/migrate copies
// the files of this directory into its commit and builds them there.
package main

import (
	"encoding/json"
	"fmt"
	"os"

	"rcd/agent"
	"rcd/fsm"
)

func main() {
	export := map[string]func(string) (any, error){"agent": agent.Export, "table": fsm.Export}[os.Args[1]]
	data, err := export(os.Args[2])
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(data)
	}
	if err != nil {
		fmt.Fprint(os.Stderr, err)
		os.Exit(1)
	}
}
