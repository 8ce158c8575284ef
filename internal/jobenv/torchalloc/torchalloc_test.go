package torchalloc

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
)

type env = map[string]string

const (
	cudaEnv, hipEnv = "PYTORCH_CUDA_ALLOC_CONF", "PYTORCH_HIP_ALLOC_CONF"
	expandable      = "expandable_segments:True"
	capped          = capOption + "0.2"
)

func TestOneVariableContainsTheOptionsAndTheCap(t *testing.T) {
	const list = "roundup_power2_divisions:[256:1,>:4]"
	for name, c := range map[string]struct{ host, own, want env }{
		"no options":          {nil, nil, env{Env: capped}},
		"empty":               {env{Env: "a:1"}, env{Env: ""}, env{Env: capped}},
		"the newest name":     {nil, env{Env: list}, env{Env: list + "," + capped}},
		"CUDA's name":         {nil, env{cudaEnv: expandable}, env{Env: expandable + "," + capped, MovedEnv: cudaEnv + "=" + expandable}},
		"HIP's name":          {nil, env{hipEnv: "a:1,"}, env{Env: "a:1," + capped, MovedEnv: hipEnv + "=a:1,"}},
		"two names":           {nil, env{cudaEnv: "a:1", Env: "b:2"}, env{Env: "a:1," + capped, MovedEnv: cudaEnv + "=a:1"}},
		"the job's cap":       {nil, env{Env: "a:1, " + capOption + " 0.1"}, env{Env: "a:1," + capOption + "0.1"}},
		"the host's options":  {env{cudaEnv: expandable}, nil, env{Env: expandable + "," + capped, MovedEnv: cudaEnv + "=" + expandable}},
		"the host's cap":      {env{Env: capOption + "0.9,a:1"}, nil, env{Env: "a:1," + capped}},
		"the job's over both": {env{cudaEnv: "a:1"}, env{Env: "b:2"}, env{Env: "b:2," + capped}},
	} {
		got := env{}
		maps.Copy(got, c.host)
		maps.Copy(got, c.own)
		Cap(got, func(name string) bool { _, own := c.own[name]; return own }, "0.2")
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyPyTorchWithoutTheCapGetsTheOlderVariable(t *testing.T) {
	for record, want := range map[string]bool{
		"torch-1.13.1.dist-info": true, "torch-2.9.1+cu128.dist-info": true, "torch-2.5.1-py3.12.egg-info": true,
		"torch-2.10.0.dist-info": false, "torch-3.0.0.dist-info": false, "torchvision-0.20.0.dist-info": false,
	} {
		venv := t.TempDir()
		if err := os.MkdirAll(filepath.Join(venv, "lib/python3.12/site-packages", record), 0o755); err != nil {
			t.Fatal(err)
		}
		name, value, ok := Restore(cudaEnv+"=a=1", func() string { return Installed(t.TempDir(), filepath.Join(venv, "bin")) })
		if ok != want || name != cudaEnv || value != "a=1" {
			t.Errorf("%s: got %s=%s, %v; want %v", record, name, value, ok, want)
		}
	}
	if _, _, ok := Restore("LD_PRELOAD=x", func() string { return "2.0.0" }); ok {
		t.Error("another variable was restored")
	}
}
