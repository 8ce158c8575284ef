package main

import (
	"log"
	"os"

	"rcd/bench/internal/fleet"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: simhosts SOCKET")
	}
	if err := fleet.Serve(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}
