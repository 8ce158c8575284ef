package box

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"rcd/internal/testing/tiers"
)

var seeds = flag.Int("box.seeds", 100, "the number that TestSeeds prints")

func TestMain(m *testing.M) { os.Exit(tiers.Run(m)) }

func TestHeavyOnlyByName(*testing.T) {
	fmt.Println("<quick>")
	if exec.Command("docker").Run() == nil {
		fmt.Println("<engine>")
	}
}

func TestSeeds(*testing.T) { fmt.Printf("<%d>\n", *seeds) }

func TestHeavy(*testing.T) { fmt.Println("<heavy>") }

func BenchmarkBox(*testing.B) { fmt.Println("<bench>") }

func FuzzHeavy(f *testing.F) {
	fmt.Println("<fuzz>")
	f.Fuzz(func(*testing.T, int) {})
}
