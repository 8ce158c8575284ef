//go:build firstformat

// Command export prints data of commit e8ce90ec as JSON, and writes no file. scripts/migrate copies
// the files of this directory into that commit and builds them there.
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
