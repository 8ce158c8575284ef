package api

import (
	"strings"
	"testing"

	"rcd/controller/api/auth"
	"rcd/wire"
)

func TestALauncherThatWouldNotConnectTheHostsIsRefused(t *testing.T) {
	for _, test := range []struct {
		command      string
		hosts, count int
		refused      bool
	}{
		{"deepspeed train.py", 2, 8, true},
		{".venv/bin/deepspeed --num_gpus 8 train.py", 2, 8, true},
		{"env A=1 uv run deepspeed train.py", 2, 8, true},
		{"accelerate launch --mixed_precision bf16 train.py", 2, 1, true},
		{"accelerate launch --num_processes 2 train.py", 2, 1, true},
		{"deepspeed train.py", 1, 8, false},
		{"deepspeed --hostfile=hosts --no_ssh train.py", 2, 8, false},
		{"uv run --with deepspeed torchrun train.py --deepspeed ds.json", 2, 8, false},
		{"uv run", 2, 8, false},
		{"accelerate launch train.py", 2, 8, false},
		{"accelerate launch --num-machines=2 train.py", 2, 1, false},
		{"accelerate env", 2, 1, false},
	} {
		c := &call{who: auth.Identity{Name: "ann"}}
		_, err := c.jobSpec(wire.SubmitRequest{
			Submitter: "ann", Selector: "vram", Command: strings.Fields(test.command), Hosts: test.hosts, Count: test.count,
		})
		if (err != nil) != test.refused || (test.refused && !strings.Contains(err.Error(), "torchrun")) {
			t.Errorf("%s on %d hosts with %d GPUs: %v; want a refusal: %t", test.command, test.hosts, test.count, err, test.refused)
		}
	}
}
