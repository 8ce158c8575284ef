package main

import (
	"flag"
	"os"
	"os/exec"
	"testing"
)

var distantLaptop = flag.Bool("bench.distant", false, "try each row of the distant command with small sizes; it needs root")

// TestADistantLaptop runs the distant command, whose namespaces need a separate process. The command
// fails if the link does not delay packets, or if a download is wrong or has the wrong source.
func TestADistantLaptop(t *testing.T) {
	if !*distantLaptop || os.Geteuid() != 0 {
		t.Skip("measures only with -bench.distant, as root")
	}
	out, err := exec.CommandContext(t.Context(), "go", "run", ".", "distant", "-small", "-runs", "1").CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}
