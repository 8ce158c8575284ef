package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// SetParts configures a simulated GPU of 80G on a host with a number of parts, from the agent's
// next start on. With 1, the GPU is whole. It adds the GPU if the host lacks it.
func (c *Cluster) SetParts(host *Proc, gpu string, parts int) {
	c.t.Helper()
	path := filepath.Join(c.Dir, host.ID+".yaml")
	config, err := os.ReadFile(path)
	if err != nil {
		c.t.Fatal(err)
	}
	config = regexp.MustCompile(`(?m)^  - \{name: `+gpu+`,.*\n`).ReplaceAll(config, nil)
	key := ""
	if parts > 1 {
		key = fmt.Sprintf(" parts: %d,", parts)
	}
	config = fmt.Appendf(config, "  - {name: %s, kind: simulated,%s labels: {vram: 80G}}\n", gpu, key)
	if err := os.WriteFile(path, config, 0o600); err != nil {
		c.t.Fatal(err)
	}
}
