package e2e

import "testing"

func TestOverlappingRunsRestoreTheTerminal(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 2})
	d := c.desk(t)
	for _, second := range []string{"--interactive", "--tty"} {
		s := d.atPrompt(`(rc run --name first --interactive sleep 600; echo first ended) </dev/tty &
			until stty -a | grep -q -e -icanon; do sleep 0.02; done
			rc run --name second ` + second + ` sh -c 'echo ready; until [ "$(stty size)" = "24 100" ]; do sleep 0.02; done; echo resized; read line'`)
		s.waitFor(t, c, "ready")
		s.Resize(t, 100, 24)
		s.waitFor(t, c, "resized") // the second rc has the keyboard too
		d.rc(0, "", "kill", d.rc(0, "", "jobs", "--name", "first", "-n", "1", "-o", "name"))
		d.answer(s, "first ended", "ls\r")
		d.endsRestored(s, "0")
		if second == "--interactive" {
			s.waitFor(t, c, "received what you typed")
		}
	}
	d.rc(127, "python3 train.py", "run", "train.py")
}
