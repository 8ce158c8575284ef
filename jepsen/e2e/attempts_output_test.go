package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// Without copies, each attempt is only in the spool of its host. The first host also runs the third attempt.
func TestTheHostsOfEarlierAttemptsProvideTheirOutput(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Env: []string{"RCD_OUTPUT_COPIES=0"}})
	c.AddHost("far", 2)
	c.MustRC("drain", "far")
	job := strings.TrimSpace(c.MustRC("run", "--gpus", "1", "--detach", "--", "sh", "-c", `echo "$RC_ATTEMPT on $RC_DEVICE"; exec sleep 600`))
	await := func(line string) {
		c.Eventually(line, func() error {
			cmd, out, _ := c.RC(t.Context(), "logs", job)
			err := cmd.Run()
			if !strings.Contains(out.String(), line) {
				return fmt.Errorf("the output is %q (%v)", out, err)
			}
			return nil
		})
	}
	move := func(from, to string) {
		c.MustRC("undrain", to)
		c.MustRC("drain", "--detach", from)
		c.MustRC("requeue", job)
	}
	await("1 on box")
	move("box", "far")
	await("2 on far")
	move("far", "box")
	await("3 on box")
	if got, want := c.MustRC("logs", job), "1 on box:gpu0\n2 on far:gpu0\n3 on box:gpu0\n"; got != want {
		t.Errorf("the output is %q, want %q", got, want)
	}
	c.MustRC("kill", job)
}
