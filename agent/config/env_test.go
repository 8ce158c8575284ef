package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

const anyHost = "controllers: [a:1]\ndevices: auto\n"

func TestValuesOfEnvAreExpandedForTheAccount(t *testing.T) {
	for _, c := range []struct {
		written, want string
		notice        bool
	}{
		{"$HOME/hf:/scratch/${USER}_x", "/home/ann/hf:/scratch/ann_x", false},
		{"/opt/bin:$PATH", "/opt/bin:/bin", false},
		{"007", "007", false},
		{"no", "no", false},
		{`""`, "", false},
		{"^lo,docker0", "^lo,docker0", false},
		{"http://a:1$$@proxy", "http://a:1$$@proxy", false},
		{"$HOMES/$USER", "$HOMES/ann", true},
		{"~/hf", "~/hf", true},
	} {
		config, err := load(t, anyHost+"env:\n  A: "+c.written+"\n")
		got, set := config.JobEnv(Account{Name: "ann", Home: "/home/ann"}, "/bin")["A"]
		if !set || got != c.want || strings.Contains(fmt.Sprint(config.Notices), ":4: env") != c.notice {
			t.Errorf("%+v: %q, %v, notices %q", c, got, err, config.Notices)
		}
	}
}

func TestInvalidKeysOfTheHostAreRefusedWithTheirLine(t *testing.T) {
	cases := map[string]string{
		"env: {A=hunter2}":         ":3: env: \"A=\" is not",
		"env: {A: \"hunter2\\n\"}": ":3: env: the value of A",
		"env: {PATH: \"\"}":        ":3: env: PATH is empty",
		"max_runtime: -1h":         ":3: max_runtime is -1h",
		"max_runtime: 5ms":         "use 1s to 3650d",
	}
	cases["env:\n  A: "+strings.Repeat("x", maxEnvBytes)] = "the limit is"
	for name := range strings.FieldsSeq("RC_JOB_ID RC_GPU_UUIDS RCD_X CUDA_VISIBLE_DEVICES NVIDIA_VISIBLE_DEVICES CUDA_DEVICE_ORDER MASTER_PORT PET_NODE_RANK SLURM_JOB_ID USER") {
		cases["env:\n  CUDA_DEVICE_MAX_CONNECTIONS: 1\n  "+name+": 1"] = ":5: env: " + name + " is reserved"
	}
	for text, want := range cases {
		_, err := load(t, anyHost+text+"\n")
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.80q: %v, want %q and no value", text, err, want)
		}
	}
}

func TestTheMaxRuntimeOfADeviceWinsAndSlotsKeepTheirs(t *testing.T) {
	c, err := load(t, "controllers: [a:1]\nmax_runtime: 2h\ndevices: [auto, a, {name: b}, {name: c, max_runtime: 9h}, {name: d, max_runtime: 0s}]\n")
	got := c.SlotMaxRuntime.String()
	for _, d := range c.Devices {
		got += " " + d.MaxRuntime.String()
	}
	if want := "0s 2h0m0s 2h0m0s 9h0m0s 0s"; err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}
